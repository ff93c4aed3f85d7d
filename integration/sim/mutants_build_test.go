package sim

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/mutant"
)

// Compiling a mutant costs ten times as much as running all directed tests in it. So mutants that change only function bodies share one
// binary (mutant schemata): each such function starts with a branch to its mutated body, and an environment variable selects the mutant.

const mutantVariable = "CORDWOOD_SIM_MUTANT"

// buildMutants returns the test binary of each mutant, by name.
func buildMutants(t *testing.T, mutants []mutant.Mutant) map[string]string {
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	dir := t.TempDir()
	shared := filepath.Join(dir, "shared.test")
	s := schemata{root: root, files: map[string]*sourceFile{}}
	binaries := map[string]string{}
	for _, m := range mutants {
		binaries[m.Name] = shared
		if !s.add(t, m) {
			overlay, err := m.Overlay(root, dir)
			require.NoError(t, err)
			binaries[m.Name] = filepath.Join(dir, m.Name+".test")
			compile(t, overlay, binaries[m.Name])
		}
	}
	compile(t, s.overlay(t, dir), shared)
	require.Equal(t, "PASS\n", output(t, testTimeMargin, shared, "", "-test.run", directedTests), "the directed tests fail without a mutant")
	return binaries
}

func compile(t *testing.T, overlay, binary string) {
	out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-overlay", overlay, "-o", binary,
		"-vet=off", "-gcflags=cordwood/...=-dwarf=false", "-ldflags=-s", ".").CombinedOutput() // vet and debug information only cost time
	require.NoError(t, err, "build %s:\n%s", filepath.Base(binary), out)
}

// schemata is the source of the shared binary.
type schemata struct {
	root  string
	files map[string]*sourceFile // by path from root
}

// sourceFile is a Go file, split at its function bodies.
type sourceFile struct {
	text     string
	pkg      string
	funcs    []*ast.FuncDecl
	outside  []string       // the text before each body, and after the last one
	branches map[int]string // to insert at the start of a body, by index in funcs
}

func parseSource(t *testing.T, name string, text []byte) *sourceFile {
	tree, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	require.NoError(t, err)
	f := &sourceFile{text: string(text), pkg: tree.Name.Name, branches: map[int]string{}}
	at := tree.FileStart
	for _, d := range tree.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
			f.funcs, f.outside, at = append(f.funcs, fn), append(f.outside, f.text[at-1:fn.Body.Pos()-1]), fn.Body.End()
		}
	}
	f.outside = append(f.outside, f.text[at-1:])
	return f
}

func (f *sourceFile) of(n ast.Node) string { return f.text[n.Pos()-1 : n.End()-1] }

// tailCall returns statements that run the body of fn and return. A function literal with the same parameters keeps the body's scopes,
// labels and named results as they are.
func (f *sourceFile) tailCall(fn *ast.FuncDecl) string {
	fields := fn.Type.Params.List
	if fn.Recv != nil {
		fields = slices.Concat(fn.Recv.List, fields)
	}
	var params, args []string
	for _, field := range fields {
		typ := f.of(field.Type)
		if variadic, ok := field.Type.(*ast.Ellipsis); ok {
			typ = "[]" + f.of(variadic.Elt)
		}
		for _, n := range field.Names {
			if n.Name != "_" {
				params, args = append(params, n.Name+" "+typ), append(args, n.Name)
			}
		}
	}
	if fn.Type.Results == nil {
		return fmt.Sprintf("func(%s) %s(%s); return", strings.Join(params, ", "), f.of(fn.Body), strings.Join(args, ", "))
	}
	return fmt.Sprintf("return func(%s) %s %s(%s)",
		strings.Join(params, ", "), f.of(fn.Type.Results), f.of(fn.Body), strings.Join(args, ", "))
}

// add adds a mutant. It returns false, and adds nothing, if the mutant changes more than function bodies.
func (s *schemata) add(t *testing.T, m mutant.Mutant) bool {
	if slices.ContainsFunc(m.Edits, func(e mutant.Edit) bool { return e.Old == "" }) {
		return false
	}
	changed, err := m.Apply(s.root)
	require.NoError(t, err)
	mutated := map[*sourceFile]*sourceFile{}
	for name, text := range changed {
		if s.files[name] == nil {
			original, err := os.ReadFile(filepath.Join(s.root, name))
			require.NoError(t, err)
			s.files[name] = parseSource(t, name, original)
		}
		from, to := s.files[name], parseSource(t, name, text)
		if !slices.Equal(from.outside, to.outside) {
			return false
		}
		mutated[from] = to
	}
	for from, to := range mutated {
		for i, fn := range to.funcs {
			if to.of(fn.Body) != from.of(from.funcs[i].Body) {
				from.branches[i] += fmt.Sprintf("if activeMutant == %q { %s };", m.Name, to.tailCall(fn))
			}
		}
	}
	return true
}

// overlay writes the source to dir and returns the value for the go command's flag -overlay.
func (s *schemata) overlay(t *testing.T, dir string) string {
	write := func(name, text string) string {
		path := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		return path
	}
	replace := map[string]string{}
	for name, f := range s.files {
		text := f.text
		for _, i := range slices.Backward(slices.Sorted(maps.Keys(f.branches))) {
			at := f.funcs[i].Body.Lbrace
			text = text[:at] + f.branches[i] + text[at:]
		}
		selector := filepath.Dir(name) + "/active_mutant.go"
		replace[filepath.Join(s.root, name)] = write(name, text)
		replace[filepath.Join(s.root, selector)] = write(selector,
			fmt.Sprintf("package %s\nimport \"os\"\nvar activeMutant = os.Getenv(%q)\n", f.pkg, mutantVariable))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	require.NoError(t, err)
	return write("shared.json", string(overlay))
}
