package cli

import (
	"strings"
	"testing"
	"unicode/utf8"

	"cordwood/configs/textfile"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func FuzzJAASOptions(f *testing.F) {
	f.Add(`a "b" \ $1; username='c'`)
	f.Fuzz(func(t *testing.T, password string) {
		if !utf8.ValidString(password) {
			t.Skip("properties are decoded to UTF-8")
		}
		escaped := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(password)
		options, err := textfile.JAASOptions(`M required username=u password="` + escaped + `";`)
		require.NoError(t, err)
		require.Equal(t, map[string]string{"username": "u", "password": password}, options)
	})
}

func TestJAASOptionsMatchKafkaSyntax(t *testing.T) {
	for tail, password := range map[string]string{
		` password="a+b,c:d";`:                 "a+b,c:d",
		` password='a@b$HOME';`:                "a@b$HOME",
		` password="Endpoint=sb://h/;Key=k=";`: "Endpoint=sb://h/;Key=k=",
		` password="a\"b";`:                    `a"b`,
		` password=a-b:c;`:                     "a-b:c",
		` password = "/* p */" ;`:              "/* p */",
		`password="p";`:                        "p", // a continuation line without a space before the backslash
		` password="p"; // password="old"`:     "p",
		` password="p" /* password="old" */;`:  "p",
		` password="a\tb\101\q";`:              "a\tbAq",
	} {
		options, err := textfile.JAASOptions(`M required username="u"` + tail)
		if assert.NoError(t, err, tail) {
			assert.Equal(t, map[string]string{"username": "u", "password": password}, options, tail)
		}
	}
}
