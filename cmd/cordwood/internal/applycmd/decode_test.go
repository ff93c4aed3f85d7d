package applycmd

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
)

const samplePath = "../../../../configs/apply.yaml"

func sample(t testing.TB) string {
	text, err := os.ReadFile(samplePath)
	require.NoError(t, err)
	return string(text)
}

// parse decodes and validates one file.
func parse(path string, raw []byte) (*File, error) {
	f, err := decodeFile(path, raw)
	if err != nil {
		return nil, err
	}
	return f, f.check()
}

// canonicalText returns what a file means, as export would write it.
func canonicalText(t *testing.T, text string) string {
	f, err := parse("f", []byte(text))
	require.NoError(t, err)
	var out bytes.Buffer
	require.NoError(t, cli.WriteYAML(&out, f))
	return out.String()
}

func TestSpellingsOfAFileMeanTheSame(t *testing.T) {
	text := sample(t)
	want := canonicalText(t, text)
	require.Contains(t, want, "retention.ms: 2592000000")
	var utf16 strings.Builder
	for _, b := range []byte(text) {
		utf16.Write([]byte{b, 0})
	}
	for name, variant := range map[string]string{
		"CRLF": strings.ReplaceAll(text, "\n", "\r\n"), "BOM": "\uFEFF" + text, "UTF-16": "\xff\xfe" + utf16.String(),
		"document markers": "---\n" + text + "---\n", "exported": want,
		"quoted number": strings.Replace(text, "partitions: 6", `partitions: "6"`, 1),
		"list of one":   strings.Replace(text, "policy: compact", "policy: [compact]", 1),
		"single value":  strings.ReplaceAll(text, "[read]", "read"),
	} {
		require.Equal(t, want, canonicalText(t, variant), name)
	}
}

// invalidFiles maps files to their errors. The JSON Schema rejects them too.
var invalidFiles = map[string]string{
	"topic: {}":                                       "f:1: topic: unknown key; the keys here are acls, apiVersion,",
	"apiVersion: v2":                                  `apiVersion is "v2"`,
	"topics:\n  - name: a":                            "f:1: topics: expected a mapping",
	"topics:\n  a:\n    partitions: 0":                "f:3: partitions: expected a whole number from 1 to 2147483647",
	"topics:\n  a:\n    partitions: 1.5":              "f:3: partitions: expected a whole number",
	"topics:\n  a:\n    replication:":                 "f:3: replication: the value is missing",
	"topics:\n  a:\n    configs:\n      retention: 1": `f:4: "retention" is not a topic config`,
	"topics: {a: {configs: {retention.ms: }}}":        "f:1: retention.ms: the value is missing",
	"groups: {a: {configs: {retention.ms: 1}}}":       `f:1: "retention.ms" is not a group config`,
	"users:\n  a:\n    password: hunter2":             "f:3: password: unknown key; the keys here are completeAcls, passwordFile,",
	"users:\n  a: hunter2":                            "f:2: a: expected a mapping",
	"users: {a: {super: maybe}}":                      "f:1: super: expected true or false",
	"acls:\n- {principal: 'User:a', resource: topic}": "f:2: acls: operations is missing or empty",
	"quotas:\n- {user: a, limits: {rate: 1}}":         `f:2: invalid quota: "rate" is not one of`,
	"schemas: {a: {versions: []}}":                    "f:1: a: versions is missing or empty",

	"schemas: {a: {compatibility: SOME, versions: [{file: a.avsc}]}}":        "f:1: compatibility must be one of BACKWARD,",
	"acls: [{principal: 'User:a', resource: queue, operations: [read]}]":     `f:1: resource "queue": write topic,`,
	"acls: [{principal: 'User:a', resource: cluster, operations: [manage]}]": `f:1: operation "manage": write read,`,
}

func TestInvalidFilesNameLineAndCause(t *testing.T) {
	bomb := "topics:\n  a: &m0 {partitions: 1}\n"
	for i := range 12 {
		bomb += fmt.Sprintf("  t%d: &m%d {<<: [%s]}\n", i, i+1, strings.Repeat(fmt.Sprintf("*m%d,", i), 10))
	}
	beyondSchema := map[string]string{
		`users: {"User:a": {completeAcls: true}}`:                       "completeAcls would match no ACL of User:a",
		"topics:\n  a:\n  a:":                                           "f:3: a: it is already defined in line 2",
		"topics:\n\ta:":                                                 "line 2 is indented with a tab",
		"```yaml\ntopics:\n```":                                         "line 1 is a Markdown fence",
		"users:\u00a0a\n  b: c":                                         "line 1 has a no-break space",
		"topics: {t: }\n---\ntopics: {t: {partitions: 2}}":              "f:3: topic t is declared differently in f:1",
		"topics:\n  caf\xe9:":                                           "f:2: the line is not valid UTF-8",
		"topics:\n  a b:":                                               "f:2: ",
		"topics:\n  _schemas:":                                          "f:2: _schemas is an internal topic",
		"topics: &a {<<: *a}":                                           "merges are nested more than 16 deep",
		"topics: {a: {configs: {segment.ms: 1x}}}":                      "f:1: segment.ms: ",
		"topics: {a: {configs: {commit.rule: all}}}":                    "must be one of isr, quorum",
		"users: {a: {passwordFile: a, passwordVariable: B}}":            "f:1: give passwordFile or passwordVariable, not both",
		"users: {a: {passwordFile: !env A}}":                            "f:1: passwordFile: YAML tags are not supported",
		"schemas: {a: {versions: [{file: a.json}]}}":                    "f:1: type must be avro, protobuf or json",
		"acls: [{principal: a, resource: cluster, operations: all}]":    `f:1: invalid ACL: principal "a" is not type:name`,
		"topics: {a: {unset: [retention]}}":                             `f:1: unset: "retention" is not a topic config`,
		"topics: {a: {unset: [segment.ms], configs: {segment.ms: 1h}}}": "is also in configs",
		"# nothing":               "f is empty",
		"topics:\n  a.b:\n  a_b:": "f:3: a_b differs from a.b only in dots and underscores",
		bomb:                      "with its aliases expanded",
	}
	for _, files := range []map[string]string{invalidFiles, beyondSchema} {
		for text, want := range files {
			_, err := parse("f", []byte(text))
			require.ErrorContains(t, err, want, text)
			require.NotContains(t, err.Error(), "hunter2")
			require.Equal(t, cli.ExitConfig, cli.ExitCodeOf(err), text)
		}
	}
}

func FuzzApplyFile(f *testing.F) {
	f.Add([]byte(sample(f)))
	for text := range invalidFiles {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		file, err := parse("f", text)
		if err != nil {
			require.Equal(t, cli.ExitConfig, cli.ExitCodeOf(err))
			return
		}
		for _, entry := range file.ACLs {
			require.Len(t, entry.rules, len(entry.Operations))
		}
		for _, q := range file.Quotas {
			require.NoError(t, q.change.Check())
		}
	})
}
