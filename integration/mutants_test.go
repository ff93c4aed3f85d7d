package integration

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/mutant"
)

// TestMutantsMatchTheSource fails when code that a row of integration/mutant/table.go names has changed, and says what to
// write there. It stands here, beside the rules for imports, because every change has to pass it.
func TestMutantsMatchTheSource(t *testing.T) {
	checker := newTypeChecker(t)
	names := map[string]bool{}
	for _, m := range mutant.All() {
		require.False(t, names[m.Name], "two rows of integration/mutant/table.go are named %s", m.Name)
		names[m.Name] = true
		changed, err := m.Apply("..")
		if err != nil {
			t.Error(err)
			continue
		}
		if err := checker.check(changed); err != nil {
			t.Errorf("mutant %s does not compile; change its row of integration/mutant/table.go: %v", m.Name, err)
		}
	}
}

func TestTypeCheckerRejectsBrokenMutants(t *testing.T) {
	const name = "fsm/metadata/image.go"
	original, err := os.ReadFile("../" + name)
	require.NoError(t, err)
	checker := newTypeChecker(t)
	for _, c := range []struct{ old, new, want string }{
		{"func (i *Image) Level() int32 {", "func (i *Image) Level() int32 { unused := 0;", "declared and not used"},
		{"func (i *Image) Level() int32 {", `func (i *Image) Level() int32 { return "";`, "in return statement"},
		{"func (i *Image) Brokers() ", "func (i *Image) renamed() ", "Brokers undefined"}, // breaks other files
	} {
		text := bytes.Replace(original, []byte(c.old), []byte(c.new), 1)
		require.ErrorContains(t, checker.check(map[string][]byte{name: text}), c.want)
	}
}

// typeChecker checks packages of the project with some files changed, and takes all others as they are compiled.
type typeChecker struct {
	fset     *token.FileSet
	all      []listed // dependencies first
	compiled types.Importer
	outlines map[string]*ast.File // of unchanged files, by path
}

func newTypeChecker(t *testing.T) *typeChecker {
	c := &typeChecker{
		fset: token.NewFileSet(), all: packages(t, "-deps", "./cmd/cordwood", "./integration/sim"), outlines: map[string]*ast.File{},
	}
	var imported []string // nothing imports the two roots, so they need not be compiled
	for _, p := range c.all {
		if strings.HasPrefix(p.ImportPath, module+"/") {
			imported = append(imported, p.Imports...)
		}
	}
	exports := map[string]string{}
	for _, p := range packages(t, append([]string{"-export"}, imported...)...) {
		exports[p.ImportPath] = p.Export
	}
	c.compiled = importer.ForCompiler(c.fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	return c
}

// check type-checks a mutant, given its files by path from the root of the module. A change within function bodies cannot break
// another file, so for such a mutant, the usual kind, the bodies in other files are skipped.
func (c *typeChecker) check(changed map[string][]byte) error {
	for name, text := range changed {
		original, err := os.ReadFile(filepath.Join("..", name))
		if err != nil || !sameOutsideBodies(original, text) { // a file that the mutant adds cannot be read
			return c.checkPackages(changed)
		}
	}
	for name, text := range changed {
		if err := c.checkFile(name, text); err != nil {
			return err
		}
	}
	return nil
}

// sameOutsideBodies reports whether two Go files are well-formed and differ only within function bodies.
func sameOutsideBodies(a, b []byte) bool {
	var outside [2]bytes.Buffer
	for i, text := range [][]byte{a, b} {
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, "", text, parser.SkipObjectResolution)
		if err != nil {
			return false
		}
		at := 0
		for _, fn := range functions(file) {
			outside[i].Write(text[at:fset.Position(fn.Body.Pos()).Offset])
			at = fset.Position(fn.Body.End()).Offset
		}
		outside[i].Write(text[at:])
	}
	return bytes.Equal(outside[0].Bytes(), outside[1].Bytes())
}

// functions returns the functions and methods of a file that have a body.
func functions(file *ast.File) (all []*ast.FuncDecl) {
	for _, d := range file.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
			all = append(all, fn)
		}
	}
	return all
}

// checkFile type-checks one changed file against the outlines of the other files of its package.
func (c *typeChecker) checkFile(name string, text []byte) error {
	i := slices.IndexFunc(c.all, func(p listed) bool { return p.path() == filepath.Dir(name) })
	if i < 0 {
		return fmt.Errorf("%s is in neither the binary nor the simulation", name)
	}
	p := c.all[i]
	file, err := parser.ParseFile(c.fset, name, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	files := []*ast.File{file}
	for _, other := range p.GoFiles {
		if other == filepath.Base(name) {
			continue
		}
		outline, err := c.outline(filepath.Join(p.Dir, other))
		if err != nil {
			return err
		}
		files = append(files, outline)
	}
	var errs []error
	config := types.Config{Importer: c.compiled, Error: func(err error) {
		var e types.Error
		unusedInOutline := errors.As(err, &e) && e.Soft && c.fset.File(e.Pos).Name() != name // imports that only bodies use
		if !unusedInOutline {
			errs = append(errs, err)
		}
	}}
	_, _ = config.Check(p.ImportPath, c.fset, files, nil) // it returns the first error that Error got
	return errors.Join(errs...)
}

// outline returns a file in which every function body is "select {}", which is valid whatever the function returns.
func (c *typeChecker) outline(path string) (*ast.File, error) {
	if file := c.outlines[path]; file != nil {
		return file, nil
	}
	file, err := parser.ParseFile(c.fset, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, fn := range functions(file) {
		fn.Body.List = []ast.Stmt{&ast.SelectStmt{Select: fn.Body.Lbrace, Body: &ast.BlockStmt{}}}
	}
	c.outlines[path] = file
	return file, nil
}

// checkPackages type-checks the packages of the changed files, and those that stand between two of them. What a mutant adds to a
// package is for other packages that it changes, so nobody else can break.
func (c *typeChecker) checkPackages(changed map[string][]byte) error {
	touched := func(path string) bool {
		for name := range changed {
			if module+"/"+filepath.Dir(name) == path {
				return true
			}
		}
		return false
	}
	between := map[string]bool{}
	for _, p := range c.all {
		for _, dep := range p.Deps {
			between[dep] = between[dep] || touched(p.ImportPath)
		}
	}
	fresh := checked{compiled: c.compiled, packages: map[string]*types.Package{}}
	for _, p := range c.all {
		if !touched(p.ImportPath) && !(between[p.ImportPath] && slices.ContainsFunc(p.Deps, touched)) {
			continue
		}
		files, err := c.parse(p, changed)
		if err != nil {
			return err
		}
		if fresh.packages[p.ImportPath], err = (&types.Config{Importer: fresh}).Check(p.ImportPath, c.fset, files, nil); err != nil {
			return err
		}
	}
	return nil
}

// parse reads the files of a package, those that are changed or added among them.
func (c *typeChecker) parse(p listed, changed map[string][]byte) (files []*ast.File, err error) {
	texts := map[string]any{}
	for _, name := range p.GoFiles {
		texts[name] = nil // from the disk
	}
	for name, text := range changed {
		if module+"/"+filepath.Dir(name) == p.ImportPath {
			texts[filepath.Base(name)] = text
		}
	}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		f, err := parser.ParseFile(c.fset, filepath.Join(p.Dir, name), texts[name], parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// checked imports packages that were checked before, and all others as they are compiled.
type checked struct {
	compiled types.Importer
	packages map[string]*types.Package
}

func (c checked) Import(path string) (*types.Package, error) {
	if p := c.packages[path]; p != nil {
		return p, nil
	}
	return c.compiled.Import(path)
}
