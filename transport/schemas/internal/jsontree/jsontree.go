// Package jsontree parses JSON input without dropping or replacing anything: numbers keep their digits and members their order, and what
// encoding/json would repair is an error.
package jsontree

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// DepthMax bounds the nesting of objects and arrays.
const DepthMax = 1000

// Kind is a type of JSON, as an error names it.
type Kind string

// The kinds of values.
const (
	Null    Kind = "null"
	Boolean Kind = "a boolean"
	Number  Kind = "a number"
	String  Kind = "a string"
	Array   Kind = "an array"
	Object  Kind = "an object"
)

// Value is a JSON value.
type Value struct {
	Kind     Kind
	Name     string   // of a member of an object
	Text     string   // of a boolean, number or string
	Children []*Value // of an array or object

	firstTokenEnd, end int64 // offsets in the input
}

// FieldError is an error in a part of a value.
type FieldError struct {
	Path string // such as .items[2].price
	Err  error
}

func (e *FieldError) Error() string {
	return fmt.Sprintf("field %s: %v", strings.TrimPrefix(e.Path, "."), e.Err)
}

func (e *FieldError) Unwrap() error { return e.Err }

// At places an error, which may be nil, below a path.
func At(path string, err error) error {
	if err == nil || path == "" {
		return err
	}
	if inner, ok := errors.AsType[*FieldError](err); ok {
		return &FieldError{path + inner.Path, inner.Err}
	}
	return &FieldError{path, err}
}

// Step returns the part of a path that leads to child i.
func (v *Value) Step(i int) string {
	if v.Kind == Array {
		return "[" + strconv.Itoa(i) + "]"
	}
	return "." + v.Children[i].Name
}

// PathAt returns the path of the innermost value, or member name, at an offset of the input.
func (v *Value) PathAt(offset int64) string {
	if offset < v.firstTokenEnd {
		return ""
	}
	for i, child := range v.Children {
		if offset < child.end {
			return v.Step(i) + child.PathAt(offset)
		}
	}
	return ""
}

var (
	// escape matches every escape, so that an escaped backslash starts none. Its group is half of a surrogate pair.
	escape = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|(\\ud[89a-f]..)|\\.`)
	// hugeExponent would make exact arithmetic take minutes.
	hugeExponent = regexp.MustCompile(`[eE][+-]?0*[1-9]\d{4}`)

	errTooDeep = fmt.Errorf("it is nested more than %d levels deep", DepthMax)
)

// Parse parses exactly one value.
func Parse(text []byte) (*Value, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("it is not UTF-8")
	}
	p := parser{Decoder: json.NewDecoder(bytes.NewReader(text)), text: text}
	p.UseNumber()
	v, err := p.value(0)
	if err != nil {
		return nil, err
	}
	if _, err := p.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("something follows the JSON value")
	}
	return v, nil
}

type parser struct {
	*json.Decoder
	text []byte
}

func (p parser) next() (json.Token, error) {
	start := p.InputOffset()
	token, err := p.Token()
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return nil, errors.New("the JSON text ends too early")
	case err != nil:
		return nil, fmt.Errorf("it is not JSON: %w", err)
	}
	if s, ok := token.(string); ok && strings.ContainsRune(s, utf8.RuneError) {
		for _, match := range escape.FindAllSubmatch(p.text[start:p.InputOffset()], -1) {
			if match[1] != nil {
				return nil, fmt.Errorf("%s is half of a surrogate pair, which UTF-8 cannot hold", match[1])
			}
		}
	}
	return token, nil
}

func (p parser) value(depth int) (*Value, error) {
	token, err := p.next()
	if err != nil {
		return nil, err
	}
	v := &Value{Kind: Null, firstTokenEnd: p.InputOffset()}
	switch token := token.(type) {
	case bool:
		v.Kind, v.Text = Boolean, strconv.FormatBool(token)
	case string:
		v.Kind, v.Text = String, token
	case json.Number:
		v.Kind, v.Text = Number, token.String()
		if hugeExponent.MatchString(v.Text) {
			err = fmt.Errorf("%.40s is out of range", v.Text)
		}
	case json.Delim:
		v.Kind = Array
		if token == '{' {
			v.Kind = Object
		}
		err = p.children(v, depth+1)
	}
	v.end = p.InputOffset()
	return v, err
}

func (p parser) children(v *Value, depth int) error {
	if depth > DepthMax {
		return errTooDeep
	}
	seen := map[string]bool{}
	for i := 0; p.More(); i++ {
		child := &Value{}
		v.Children = append(v.Children, child)
		if v.Kind == Object {
			token, err := p.next()
			if err != nil {
				return err
			}
			child.Name, _ = token.(string) // the decoder accepts no other name
			if seen[child.Name] {
				return At(v.Step(i), errors.New("it appears twice"))
			}
			seen[child.Name] = true
		}
		parsed, err := p.value(depth)
		if errors.Is(err, errTooDeep) { // its path would fill the screen
			return err
		}
		if err != nil {
			return At(v.Step(i), err)
		}
		parsed.Name = child.Name
		v.Children[i] = parsed
	}
	_, err := p.next()
	return err
}
