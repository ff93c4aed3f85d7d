//go:build integration

package compat

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGoAPI(t *testing.T) {
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Name}} {{.Export}}", "./...")
	list.Dir, list.Stderr = *root, os.Stderr
	out, err := list.Output()
	require.NoError(t, err)
	exports := map[string]string{}
	load := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	api := goAPI{aliases: map[string]string{}}
	for line := range strings.Lines(string(out)) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 3)
		path, name := fields[0], fields[1]
		exports[path] = fields[2]
		if !strings.HasPrefix(path, "cordwood/") || strings.Contains(path, "/internal/") || name == "main" || exports[path] == "" {
			continue
		}
		pkg, err := load.Import(path)
		require.NoError(t, err)
		api.addPackage(pkg)
	}
	requireKept(t, "go", api.lines, api.resolveAliases)
}

// goAPI lists exported declarations.
type goAPI struct {
	lines   []string
	aliases map[string]string // qualified alias name to the type that it denotes
}

var (
	qualifiedName = regexp.MustCompile(`cordwood/[\w/]+\.\w+`)
	// The compiler names the results of a function that returns from a loop over an iterator. Recorded lines contain those names.
	generatedResult = regexp.MustCompile(`#rv\d+ `)
	singleResult    = regexp.MustCompile(`\) \(([^(),]+)\)`) // in parentheses only because it had a name
)

// resolveAliases gives a line the same form before and after a type was renamed and left an alias, or a result was named.
func (a *goAPI) resolveAliases(line string) string {
	declared, rest, _ := strings.Cut(line, " ")
	rest = singleResult.ReplaceAllString(generatedResult.ReplaceAllString(rest, ""), ") $1")
	return declared + " " + qualifiedName.ReplaceAllStringFunc(rest, func(name string) string {
		if target, ok := a.aliases[name]; ok {
			name = target
		}
		if pkg, base, _ := strings.Cut(name, "."); !token.IsExported(base) {
			return pkg + "._" // no other package can name it
		}
		return name
	})
}

func (a *goAPI) add(format string, args ...any) {
	a.lines = append(a.lines, strings.TrimSpace(fmt.Sprintf(format, args...)))
}

func (a *goAPI) addPackage(pkg *types.Package) {
	for _, base := range pkg.Scope().Names() {
		if !token.IsExported(base) {
			continue
		}
		name := strings.TrimPrefix(pkg.Path(), "cordwood/") + "." + base
		switch obj := pkg.Scope().Lookup(base).(type) {
		case *types.Const:
			// Enumerations are stored and sent. Limits and messages may change.
			if typ := typeString(obj.Type()); qualifiedName.MatchString(typ) && obj.Val().Kind() != constant.Float {
				a.add("%s const %s = %s", name, typ, obj.Val().ExactString())
			} else {
				a.add("%s const %s", name, typ)
			}
		case *types.Var:
			a.add("%s var %s", name, typeString(obj.Type()))
		case *types.Func:
			a.add("%s %s", name, typeString(obj.Type()))
		case *types.TypeName:
			if obj.IsAlias() {
				a.aliases["cordwood/"+name] = typeString(types.Unalias(obj.Type()))
			}
			a.addType(name, obj.Type())
		}
	}
}

func (a *goAPI) addType(name string, typ types.Type) {
	switch u := typ.Underlying().(type) {
	case *types.Struct:
		a.add("%s type struct", name)
		a.addFields(name, u)
	case *types.Interface:
		// One line names all methods, because an added one breaks the interface's implementations.
		var methods []string
		for m := range u.Methods() {
			if m.Exported() {
				methods = append(methods, m.Name())
			}
		}
		a.add("%s type interface %v, sealed %t", name, methods, len(methods) < u.NumMethods())
	default:
		a.add("%s type %s", name, typeString(u))
	}
	byValue := types.NewMethodSet(typ)
	for m := range byValue.Methods() {
		if m.Obj().Exported() {
			a.add("%s.%s method %s", name, m.Obj().Name(), typeString(m.Type()))
		}
	}
	for m := range types.NewMethodSet(types.NewPointer(typ)).Methods() {
		if m.Obj().Exported() && byValue.Lookup(nil, m.Obj().Name()) == nil {
			a.add("%s.%s pointer method %s", name, m.Obj().Name(), typeString(m.Type()))
		}
	}
}

func (a *goAPI) addFields(name string, s *types.Struct) {
	for i := range s.NumFields() {
		f := s.Field(i)
		anonymous, isAnonymous := f.Type().(*types.Struct)
		embedded, isStruct := f.Type().Underlying().(*types.Struct)
		switch {
		case f.Exported() && isAnonymous:
			a.addFields(name+"."+f.Name(), anonymous)
		case f.Exported():
			a.add("%s.%s field %s %s", name, f.Name(), typeString(f.Type()), jsonTag.FindString(s.Tag(i)))
		case f.Embedded() && isStruct:
			a.addFields(name, embedded)
		}
	}
}

// parameterName matches the name before a parameter's or result's type.
var parameterName = regexp.MustCompile(`(\(|, )\w+ `)

// typeString prints a type without parameter names, which callers do not depend on.
func typeString(typ types.Type) string {
	return parameterName.ReplaceAllStringFunc(types.TypeString(typ, nil), func(match string) string {
		name := strings.TrimLeft(match, "(, ")
		if name == "chan " {
			return match
		}
		return strings.TrimSuffix(match, name)
	})
}

func TestGoAPIDetectsBreakingChanges(t *testing.T) {
	parse := func(source string) *goAPI {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, "p.go", "package p; "+source, 0)
		require.NoError(t, err)
		pkg, err := new(types.Config).Check("cordwood/p", files, []*ast.File{file}, nil)
		require.NoError(t, err)
		api := &goAPI{aliases: map[string]string{}}
		api.addPackage(pkg)
		return api
	}
	for _, tt := range []struct{ name, before, after, broken string }{
		{"rename with alias", "type A struct{ X int }; func F(a A) {}", "type B struct{ X, Y int }; type A = B; func F(b B) {}", ""},
		{"rename without alias", "type A int", "type B int", "p.A type int"},
		{"signature", "func F(int) {}", "func F(chan int) {}", "p.F func(int)"},
		{"named result", "func F() (n int) { return }", "func F() int { return 0 }", ""},
		{"result type", "func F() (n int) { return }", "func F() bool { return false }", "p.F func() (int)"},
		{"field", "type A struct{ X int }", "type A struct{ Y int }", "p.A.X field int"},
		{"interface method", "type I interface{ M() }", "type I interface{ M(); N() }", "p.I type interface [M], sealed false"},
		{"enumeration", "type K int; const C K = 1", "type K int; const C K = 2", "p.C const cordwood/p.K = 1"},
	} {
		after := parse(tt.after)
		require.Equal(t, tt.broken, strings.Join(missing(parse(tt.before).lines, after.lines, after.resolveAliases), "\n"), tt.name)
	}
}
