package main

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/assert"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client/clienttest"
)

// savedForms returns a text file as various editors and shells save it.
func savedForms(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	var wide []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + crlf)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	return map[string]string{
		"plain": text, "CRLF": crlf, "CR": strings.ReplaceAll(text, "\n", "\r"), "BOM": "\ufeff" + text,
		"UTF-16": string(wide), "UTF-16 without BOM": string(wide[2:]),
		"blank lines": "\n" + text + "\n", "trailing spaces": strings.ReplaceAll(text, "\n", " \n"),
		"padded fields": strings.ReplaceAll(text, "\t", "\t "),
	}
}

func TestVerifyReadsEverySavedForm(t *testing.T) {
	t.Parallel()
	f := clienttest.Start(t, "127.0.0.1:0")
	f.Topic("t", 1)
	cordwood(t, f.Addr, "", "produce", "t", "--count", "2", "--tag", "run").succeeded(t)
	for form, text := range savedForms("0\t0\trun-0\n0\t1\trun-1\n") {
		r := cordwood(t, f.Addr, "", "verify", "t", clitest.FileWith(t, "acked", []byte(text)))
		assert.Contains(t, r.out, "acknowledged 2   found 2", "%s: %s", form, r.err)
	}
}

func TestProfilesAreReadInEverySavedForm(t *testing.T) {
	const text = "profile:\n  a:\n    brokers: [localhost:1, localhost:2]\n"
	forms := savedForms(text)
	forms["brokers as one string"] = strings.NewReplacer("[", "", "]", "").Replace(text)
	for form, text := range forms {
		withProfiles(t, text)
		assert.Empty(t, cordwood(t, "", "", "profile", "use", "a").err, form)
		assert.Contains(t, cordwood(t, "", "", "profile", "list").out, "yes      localhost:1,localhost:2", form)
	}
	withProfiles(t, "profile:\n\ta: {}\n")
	assert.Contains(t, cordwood(t, "", "", "profile", "list").err, "not tabs")
}

func TestClientVariablesTolerateWhitespace(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	withProfiles(t, "profile: { a: {} }\n")
	list := func() result { return cordwood(t, "", "", "topic", "list", "-o", "name", "-q") }
	for _, form := range []string{"%s\r", " %s , %[1]s", "%s,", "PLAINTEXT://%s"} {
		t.Setenv(cli.BrokersVariable, fmt.Sprintf(form, f.Addr))
		assert.Equal(t, result{out: "orders\n"}, list(), "%q", form)
	}
	t.Setenv(cli.ProfileVariable, "a\r")
	t.Setenv(cli.UserVariable, "\r")
	assert.Equal(t, result{out: "orders\n"}, list())
}

func TestProduceDistinguishesEmptyValuesFromTombstones(t *testing.T) {
	t.Parallel()
	f := clienttest.Start(t, "127.0.0.1:0")
	for i, c := range []struct{ in, flags, lengths string }{
		{"{\"a\":1}\n\n", "", "7 0 "},
		{"a\r\n\r\n", "--acks 2", "1 0 "},
		{"\n\na\n", "", "0 0 1 "},
		{"\n", "", "-1 "},
		{"\ufeff\r\n\r\n", "--acks 2", "-1 -1 "},
		{"", "", ""},
		{"\ufeff", "", ""},
		{"\ufeff{\"a\":1}\r\n", "", "7 "},
		{"a\rb\n\ufeff\n\xfc \n", "", "3 3 2 "},
		{"", "--tombstone", "-1 "},
		{"", "--tombstone --count 2", "-1 -1 "},
		{"a\nNULL\n\n", "--null-marker NULL", "1 -1 0 "},
		{"\n", "--null-marker NULL", "0 "},
		{"a\n\n", "--null-marker=", "1 -1 "},
	} {
		topic := fmt.Sprint("t", i)
		f.Topic(topic, 1)
		assert.Empty(t, cordwood(t, f.Addr, c.in, strings.Fields("produce -q -k key "+topic+" "+c.flags)...).err, "%q", c)
		assert.Equal(t, c.lengths, cordwood(t, f.Addr, "", "consume", topic, "-e", "-f", "%S ").out, "%q", c)
	}
	for _, flags := range []string{"--tombstone", "--tombstone -k k --size 1", "--tombstone -k k --count 0", "--null-marker x --count 1"} {
		assert.Equal(t, cli.ExitUsage, cordwood(t, f.Addr, "", strings.Fields("produce t0 "+flags)...).code, flags)
	}
	assert.Contains(t, cordwood(t, f.Addr, savedForms("a\n")["UTF-16"], "produce", "t0").err, "UTF-16")
}
