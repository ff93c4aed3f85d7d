package textfile

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func FuzzJAASSections(f *testing.F) {
	f.Add(`a;b}; // c /* "d" \`)
	f.Fuzz(func(t *testing.T, password string) {
		if _, err := JAASSections(password); err != nil && !utf8.ValidString(password) {
			return
		}
		quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(password)
		sections, err := JAASSections("/* it's\nold */ S {\n A required;\n B required // first\n user_a=\"" + quoted + "\";\n};\nClient {};")
		require.NoError(t, err)
		require.Len(t, sections["S"], 2)
		options, err := JAASOptions(sections["S"][1])
		require.NoError(t, err)
		require.Equal(t, map[string]string{"user_a": password}, options)
	})
}
