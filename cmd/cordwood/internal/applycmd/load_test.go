package applycmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
)

// writeTree makes a directory with these files the current one.
func writeTree(t *testing.T, files map[string]string) {
	t.Chdir(t.TempDir())
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

func TestLoadMergesFilesAndDirectories(t *testing.T) {
	const quota = "quotas: [{user: a, limits: {request_percentage: 5}}]\n"
	writeTree(t, map[string]string{
		"all/a.yaml":          "topics: {a: , shared: {partitions: 2}}\n" + quota,
		"all/team/b.YML":      "topics: {b: , shared: {partitions: 2}}\nusers: {b: {passwordFile: b.txt}}\n" + quota,
		"all/team/c.json":     `{"schemas": {"c": {"versions": [{"file": "c.avsc"}]}}}`,
		"all/team/c.avsc":     `"long"`,
		"all/README.md":       "Not for apply.",
		"all/.hidden/x.yaml":  "Not for apply.",
		"elsewhere/link.yaml": "topics: {linked: }",
	})
	require.NoError(t, os.Symlink("../elsewhere", "all/linked"))
	f, err := Load(&cli.App{In: strings.NewReader("topics: {piped: }")}, "all", "-", "all/a.yaml", "-")
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b", "linked", "piped", "shared"}, cli.SortedKeys(f.Topics))
	require.Len(t, f.Quotas, 1)
	require.Equal(t, filePath("all/team/b.txt"), f.Users["b"].PasswordFile)
	require.Equal(t, `"long"`, f.Schemas["c"].Versions[0].Schema)
}

func TestLoadRefusesConflictsBetweenFiles(t *testing.T) {
	for want, texts := range map[string][2]string{
		"b/f.yaml:1: topic t is declared differently in a/f.yaml:1": {"topics: {t: {partitions: 1}}", "topics: {t: {partitions: 2}}"},
		"user u is declared differently":                            {"users: {u: {passwordFile: p}}", "users: {u: {passwordFile: p}}"},
		"group g is declared differently":                           {"groups: {g: }", "groups: {g: {configs: {share.delivery.count.limit: 3}}}"},
		"subject s is declared differently": {
			"schemas: {s: {versions: [{type: json, schema: '{}'}]}}", "schemas: {s: {versions: [{type: json, schema: 'true'}]}}",
		},
		"b/f.yaml:1: the quota of user u is already defined in a/f.yaml:1": {
			"quotas: [{user: u, limits: {request_percentage: 1}}]", "quotas: [{user: u, limits: {request_percentage: 2}}]",
		},
		"b/f.yaml:1: a_b differs from a.b": {"topics: {a.b: }", "topics: {a_b: }"},
		"a/f.yaml is empty":                {"", "topics: {t: }"},
	} {
		writeTree(t, map[string]string{"a/f.yaml": texts[0], "b/f.yaml": texts[1]})
		_, err := Load(&cli.App{}, "a", "b")
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitConfig, cli.ExitCodeOf(err), want)
	}
	_, err := Load(&cli.App{}, "b", t.TempDir())
	require.ErrorContains(t, err, "has no file that ends in")
}

func TestLoadMergesTheDocumentsOfAFile(t *testing.T) {
	const grant = "acls: [{principal: 'User:a', resource: topic, name: a, operations: read}]\n"
	text := "---\ntopics: {a: , shared: }\n" + grant + "---\n# nothing\n---\napiVersion: v1\ntopics: {b: , shared: }\n" + grant + "...\n"
	f, err := Load(&cli.App{In: strings.NewReader(text)}, "-")
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b", "shared"}, cli.SortedKeys(f.Topics))
	require.Len(t, f.ACLs, 2)

	_, err = Load(&cli.App{In: strings.NewReader("apiVersion: v2\n---\napiVersion: v1\n")}, "-")
	require.ErrorContains(t, err, `apiVersion is "v2"`)
}
