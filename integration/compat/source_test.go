//go:build integration

package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// sourceFile is a parsed Go file of the module.
type sourceFile struct {
	*ast.File
	pkg    string // its directory, which is the import path without "cordwood/"
	isTest bool   // only the imports of a test are parsed
}

// parseModule parses the Go files of the module at the root of tree, whatever their build constraints.
func parseModule(t *testing.T, tree fs.FS) (files []sourceFile) {
	t.Helper()
	positions := token.NewFileSet()
	require.NoError(t, fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && outsideModule(tree, name):
			return fs.SkipDir
		case entry.IsDir() || path.Ext(name) != ".go":
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		file := sourceFile{pkg: path.Dir(name), isTest: strings.HasSuffix(name, "_test.go")}
		mode := parser.SkipObjectResolution
		if file.isTest {
			mode |= parser.ImportsOnly
		}
		file.File, err = parser.ParseFile(positions, name, text, mode)
		files = append(files, file)
		return err
	}))
	return files
}

// outsideModule reports whether the pattern ./... of the go command leaves out dir.
func outsideModule(tree fs.FS, dir string) bool {
	base := path.Base(dir)
	if base == "testdata" || base[0] == '.' || base[0] == '_' {
		return true
	}
	_, err := fs.Stat(tree, path.Join(dir, "go.mod"))
	return err == nil
}

// importedPackage returns the directory of an imported package, if it belongs to the module.
func importedPackage(spec *ast.ImportSpec) (pkg string, inModule bool) {
	return strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), "cordwood/")
}

// linkedFiles returns the files, without tests, of a program and of the packages that it imports at any depth.
func linkedFiles(files []sourceFile, program string) (linked []sourceFile) {
	packages := []string{program}
	for i := 0; i < len(packages); i++ {
		for _, f := range files {
			if f.isTest || f.pkg != packages[i] {
				continue
			}
			linked = append(linked, f)
			for _, spec := range f.Imports {
				if pkg, inModule := importedPackage(spec); inModule && !slices.Contains(packages, pkg) {
					packages = append(packages, pkg)
				}
			}
		}
	}
	return linked
}

// parsePlanted parses a module that is given as the texts of its files, by path.
func parsePlanted(t *testing.T, texts map[string]string) []sourceFile {
	t.Helper()
	tree := fstest.MapFS{}
	for name, text := range texts {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return parseModule(t, tree)
}
