package codec

import (
	"reflect"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fieldWalker visits selected fields of a request or response by reflection. A message may hold hundreds of thousands of structs, so the
// paths to those fields are computed once per type.
type fieldWalker struct {
	wanted func(field string, t reflect.Type) bool // t is neither a pointer nor a slice nor a struct
	paths  sync.Map                                // reflect.Type to *path
}

// path leads from a value to the wanted fields in it: by elem from a pointer or a slice, by fields from a struct. nil: there are none.
type path struct {
	kind   reflect.Kind
	elem   *path
	fields []pathField
}

type pathField struct {
	index int
	path  *path
}

// each passes the wanted fields of a body of kmsg to f.
func (s *fieldWalker) each(body any, f func(reflect.Value)) {
	v := reflect.ValueOf(body)
	known, ok := s.paths.Load(v.Type())
	if !ok {
		known, _ = s.paths.LoadOrStore(v.Type(), s.pathOf("", v.Type()))
	}
	known.(*path).walk(v, f)
}

// pathOf returns the path to the wanted fields of a type. kmsg has no recursive types.
func (s *fieldWalker) pathOf(field string, t reflect.Type) *path {
	p := &path{kind: t.Kind()}
	switch p.kind {
	case reflect.Pointer, reflect.Slice:
		if p.elem = s.pathOf(field, t.Elem()); p.elem == nil {
			return nil
		}
	case reflect.Struct:
		for i := range t.NumField() {
			f := t.Field(i)
			if next := s.pathOf(f.Name, f.Type); next != nil {
				p.fields = append(p.fields, pathField{i, next})
			}
		}
		if p.fields == nil {
			return nil
		}
	default:
		if !s.wanted(field, t) {
			return nil
		}
	}
	return p
}

func (p *path) walk(v reflect.Value, f func(reflect.Value)) {
	switch {
	case p == nil:
	case p.kind == reflect.Pointer:
		if !v.IsNil() {
			p.elem.walk(v.Elem(), f)
		}
	case p.kind == reflect.Slice:
		for i := range v.Len() {
			p.elem.walk(v.Index(i), f)
		}
	case p.kind == reflect.Struct:
		for _, next := range p.fields {
			next.path.walk(v.Field(next.index), f)
		}
	default:
		f(v)
	}
}

var (
	stringFields = fieldWalker{wanted: func(_ string, t reflect.Type) bool { return t.Kind() == reflect.String }}
	errorFields  = fieldWalker{wanted: func(field string, t reflect.Type) bool { return field == "ErrorCode" && t.Kind() == reflect.Int16 }}

	messageFields = fieldWalker{wanted: func(field string, t reflect.Type) bool {
		return strings.HasSuffix(field, "ErrorMessage") && t.Kind() == reflect.String
	}}
)

// LongestString returns the length of the longest string in a body.
func LongestString(body Message) (n int) {
	stringFields.each(body, func(v reflect.Value) { n = max(n, v.Len()) })
	return n
}

// EachError passes the error codes of a response to f, 0 included.
func EachError(body kmsg.Response, f func(code int16)) {
	errorFields.each(body, func(v reflect.Value) { f(int16(v.Int())) })
}
