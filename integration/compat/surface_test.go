//go:build integration

package compat

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	root   = flag.String("root", "../..", "source tree under test")
	binary = flag.String("binary", "../../bin/cordwood", "binary built from that tree")
	record = flag.String("record", "", "write the surface to testdata under this release name")
)

// requireKept fails for each line that a release lists in testdata/RELEASE/name.txt and that current lacks. If normalize is not nil,
// lines are compared in the form that it returns.
func requireKept(t *testing.T, name string, current []string, normalize func(string) string) {
	t.Helper()
	require.NotEmpty(t, current)
	if *record != "" {
		writeRecord(t, name, current)
		return
	}
	for file, released := range records(t, name) {
		for _, line := range missing(released, current, normalize) {
			t.Errorf("%s: removed or changed: %s", file, line)
		}
	}
}

// writeRecord writes name.txt of the release that -record names.
func writeRecord(t *testing.T, name string, lines []string) {
	t.Helper()
	require.NotEmpty(t, lines)
	dir := filepath.Join("testdata", *record)
	require.NoError(t, os.MkdirAll(dir, 0o755))
	lines = slices.Compact(slices.Sorted(slices.Values(lines)))
	require.NoError(t, os.WriteFile(filepath.Join(dir, name+".txt"), []byte(strings.Join(lines, "\n")+"\n"), 0o644))
}

// records returns the lines of each release's name.txt, by the path of the file.
func records(t *testing.T, name string) map[string][]string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("testdata", "*", name+".txt"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	lines := map[string][]string{}
	for _, file := range files {
		lines[file] = strings.Split(strings.TrimSpace(read(t, file)), "\n")
	}
	return lines
}

func missing(released, current []string, normalize func(string) string) []string {
	if normalize == nil {
		normalize = strings.Clone
	}
	present := map[string]bool{}
	for _, line := range current {
		present[normalize(line)] = true
	}
	return slices.DeleteFunc(slices.Clone(released), func(line string) bool { return present[normalize(line)] })
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(b)
}
