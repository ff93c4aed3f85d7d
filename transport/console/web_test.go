package console

import (
	"io/fs"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	imported = regexp.MustCompile(`import \{([^}]+)\} from '([^']+)'`)
	deferred = regexp.MustCompile(`\(await import\('([^']+)'\)\)\.(\w+)`)
	exported = regexp.MustCompile(`(?m)^export (?:async )?(?:const|let|function\*?|class) ([\w$]+)`)
	named    = regexp.MustCompile(`(?:href|src)="([\w./-]+)"`)
)

// TestPagesFindWhatTheyImport: one wrong name, and a browser shows an empty page. make console-test opens them all.
func TestPagesFindWhatTheyImport(t *testing.T) {
	text := map[string]string{}
	size := 0
	require.NoError(t, fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			b, _ := fs.ReadFile(files, name)
			text[name] = string(b)
			size += len(b)
		}
		return err
	}))
	require.Less(t, size, 400_000, "bytes in all")
	used := map[string]bool{}
	for name, body := range text {
		if strings.HasPrefix(name, "vendor/") {
			continue
		}
		if path.Ext(name) == ".html" {
			for _, m := range named.FindAllStringSubmatch(body, -1) {
				require.Contains(t, text, m[1], "%s names it", name)
			}
			continue
		}
		use := func(relative, what string) {
			from := path.Join(path.Dir(name), relative)
			require.Contains(t, text, from, "%s imports it", name)
			var exports []string
			for _, e := range exported.FindAllStringSubmatch(text[from], -1) {
				exports = append(exports, e[1])
			}
			require.Contains(t, exports, what, "%s imports it from %s", name, from)
			used[from+" "+what] = true
		}
		for _, m := range deferred.FindAllStringSubmatch(body, -1) {
			use(m[1], m[2])
		}
		for _, m := range imported.FindAllStringSubmatch(body, -1) {
			for _, what := range strings.Split(m[1], ",") {
				if what = strings.TrimSpace(what); what == "" {
					continue
				}
				use(m[2], what)
				require.Greater(t, len(regexp.MustCompile(`(^|[^\w$.])`+regexp.QuoteMeta(what)+`([^\w$]|$)`).FindAllString(body, 3)), 1,
					"%s imports %s and does not use it", name, what)
			}
		}
	}
	for name, body := range text {
		if strings.HasPrefix(name, "vendor/") || path.Ext(name) != ".js" {
			continue
		}
		for _, e := range exported.FindAllStringSubmatch(body, -1) {
			require.True(t, used[name+" "+e[1]], "%s exports %s, and nobody imports it", name, e[1])
		}
	}
}
