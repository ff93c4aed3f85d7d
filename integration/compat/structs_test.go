//go:build integration

package compat

import (
	"cmp"
	"go/ast"
	"go/token"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// structIndex finds the structs of a module and their JSON keys from syntax alone.
//
// A struct is named after its package and the declarations around it: pkg.Type, pkg.Type.Field, pkg.function or pkg.Type.method. Files
// and positions play no part, so code can move within its package. The anonymous structs of one function share a name.
type structIndex struct {
	byName       map[string][]*structType
	byNode       map[*ast.StructType]*structType
	types        map[string]typeExpr // the definitions of package-level types
	packageNames map[string]string   // by directory
}

type structType struct {
	*ast.StructType
	name string
	file sourceFile
}

// typeExpr is a type as it is written in a file.
type typeExpr struct {
	ast.Expr
	file sourceFile
}

func indexStructs(files []sourceFile) *structIndex {
	x := &structIndex{
		byName:       map[string][]*structType{},
		byNode:       map[*ast.StructType]*structType{},
		types:        map[string]typeExpr{},
		packageNames: map[string]string{},
	}
	for _, f := range files {
		x.packageNames[f.pkg] = f.Name.Name
		ast.PreorderStack(f.File, nil, func(node ast.Node, parents []ast.Node) bool {
			switch node := node.(type) {
			case *ast.TypeSpec:
				if len(parents) == 2 { // the file and a declaration
					x.types[f.pkg+"."+node.Name.Name] = typeExpr{node.Type, f}
				}
			case *ast.StructType:
				if node.Fields.NumFields() > 0 {
					s := &structType{node, declaredName(f.pkg, parents), f}
					x.byName[s.name] = append(x.byName[s.name], s)
					x.byNode[node] = s
				}
			}
			return true
		})
	}
	return x
}

func declaredName(pkg string, parents []ast.Node) string {
	name := pkg
	for _, parent := range parents {
		switch parent := parent.(type) {
		case *ast.FuncDecl:
			if parent.Recv != nil {
				name += "." + baseName(parent.Recv.List[0].Type)
			}
			name += "." + parent.Name.Name
		case *ast.TypeSpec:
			name += "." + parent.Name.Name
		case *ast.ValueSpec:
			name += "." + parent.Names[0].Name
		case *ast.Field:
			name += "." + fieldNames(parent)[0]
		}
	}
	return name
}

// typeName splits the name of a type, ignoring a pointer and type arguments. Both results are empty for other types.
func typeName(typ ast.Expr) (qualifier, name string) {
	switch typ := typ.(type) {
	case *ast.Ident:
		return "", typ.Name
	case *ast.SelectorExpr:
		return baseName(typ.X), typ.Sel.Name
	case *ast.StarExpr:
		return typeName(typ.X)
	case *ast.IndexExpr:
		return typeName(typ.X)
	case *ast.IndexListExpr:
		return typeName(typ.X)
	}
	return "", ""
}

func baseName(typ ast.Expr) string {
	_, name := typeName(typ)
	return name
}

func fieldNames(field *ast.Field) (names []string) {
	if len(field.Names) == 0 {
		return []string{baseName(field.Type)}
	}
	for _, name := range field.Names {
		names = append(names, name.Name)
	}
	return names
}

// definition returns the definition of the package-level type that typ names.
func (x *structIndex) definition(typ typeExpr) (typeExpr, bool) {
	qualifier, name := typeName(typ.Expr)
	if qualifier == "" {
		defined, ok := x.types[typ.file.pkg+"."+name]
		return defined, ok
	}
	for _, spec := range typ.file.Imports {
		pkg, inModule := importedPackage(spec)
		importedAs := x.packageNames[pkg]
		if spec.Name != nil {
			importedAs = spec.Name.Name
		}
		if inModule && importedAs == qualifier {
			defined, ok := x.types[pkg+"."+name]
			return defined, ok
		}
	}
	return typeExpr{}, false
}

// underlying returns the struct that typ denotes, or nil.
func (x *structIndex) underlying(typ typeExpr) *structType {
	if node, ok := typ.Expr.(*ast.StructType); ok {
		return cmp.Or(x.byNode[node], &structType{StructType: node}) // empty structs are not indexed
	}
	if defined, ok := x.definition(typ); ok {
		return x.underlying(defined)
	}
	return nil
}

// lookup returns the structs of a name, which may be an alias.
func (x *structIndex) lookup(name string) []*structType {
	if s := x.underlying(x.types[name]); s != nil {
		return []*structType{s}
	}
	return x.byName[name]
}

// jsonField is a field that encoding/json reads and writes.
type jsonField struct {
	key   string
	typ   typeExpr
	owner *structType // the struct that declares it
}

// fields returns the JSON fields of s, with those of the module's structs that it embeds. outer are the structs that embed s.
func (x *structIndex) fields(s *structType, outer ...*structType) (fields []jsonField) {
	if slices.Contains(outer, s) {
		return nil
	}
	for _, field := range s.Fields.List {
		tag := jsonTagOf(field)
		if tag == "-" {
			continue
		}
		key, _, _ := strings.Cut(tag, ",")
		typ := typeExpr{field.Type, s.file}
		inner := x.underlying(typ)
		embedsStruct := len(field.Names) == 0 && inner != nil
		if embedsStruct && key == "" {
			fields = append(fields, x.fields(inner, append(outer, s)...)...)
			continue
		}
		for _, name := range fieldNames(field) {
			if token.IsExported(name) || embedsStruct {
				fields = append(fields, jsonField{cmp.Or(key, name), typ, s})
			}
		}
	}
	return fields
}

func jsonTagOf(field *ast.Field) string {
	if field.Tag == nil {
		return ""
	}
	tag, _ := strconv.Unquote(field.Tag.Value) // the parser has checked the literal
	return reflect.StructTag(tag).Get("json")
}

func (x *structIndex) keys(s *structType) (keys []string) {
	for _, field := range x.fields(s) {
		keys = append(keys, field.key)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// jsonStructs returns the structs that have a json tag, and those that their fields contain at any depth.
func (x *structIndex) jsonStructs() (structs []*structType) {
	seen := map[ast.Expr]bool{}
	var visit func(typ typeExpr)
	visit = func(typ typeExpr) {
		ast.Inspect(typ.Expr, func(node ast.Node) bool {
			expr, isExpr := node.(ast.Expr)
			if !isExpr || seen[expr] {
				return false
			}
			seen[expr] = true
			switch expr := expr.(type) {
			case *ast.Ident, *ast.SelectorExpr:
				if defined, ok := x.definition(typeExpr{expr, typ.file}); ok {
					visit(defined)
				}
				return false
			case *ast.StructType:
				s := x.underlying(typeExpr{expr, typ.file})
				if len(x.fields(s)) > 0 {
					structs = append(structs, s)
				}
				for _, field := range x.fields(s) {
					visit(field.typ)
				}
				return false
			}
			return true
		})
	}
	for _, s := range x.byNode {
		if slices.ContainsFunc(s.Fields.List, func(field *ast.Field) bool { return jsonTagOf(field) != "" }) {
			visit(typeExpr{s.StructType, s.file})
		}
	}
	return structs
}
