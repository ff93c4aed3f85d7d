package integration

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	testName = regexp.MustCompile(`\bTest[A-Z]\w*`)
	testFunc = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
)

func TestDocsNameTestsThatExist(t *testing.T) {
	tests, pages := sources(t)
	var all []string
	for _, names := range tests {
		all = append(all, names...)
	}
	for _, page := range pages {
		b, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range testName.FindAllString(string(b), -1) {
			if !slices.Contains(all, name) {
				t.Errorf("%s: there is no test %s", strings.TrimPrefix(page, "../"), name)
			}
		}
	}
}

// sources returns the names of all tests by directory, whatever their build tags, and the paths of all Markdown pages.
func sources(t *testing.T) (tests map[string][]string, pages []string) {
	t.Helper()
	tests = map[string][]string{}
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != ".." && strings.HasPrefix(d.Name(), "."):
			return fs.SkipDir
		case strings.HasSuffix(path, ".md"):
			pages = append(pages, path)
		case strings.HasSuffix(path, "_test.go"):
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			dir := strings.TrimPrefix(filepath.Dir(path), "../")
			for _, f := range testFunc.FindAllSubmatch(b, -1) {
				tests[dir] = append(tests[dir], string(f[1]))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return tests, pages
}
