package cli

import (
	"bytes"
	"fmt"
	"io"
	"reflect"
	"strings"
	"unicode"
	"unicode/utf8"
)

// isControl reports whether a terminal would interpret r instead of printing it, or YAML forbids it.
func isControl(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsControl(r)
	}
	return unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp) || r == 0xfeff || r == 0xfffe || r == 0xffff
}

// Visible replaces control characters, and writes bytes that are not UTF-8 as \xfc. Clients choose group names and client ids, so these
// may hold anything.
func Visible(s string) string {
	var out strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&out, `\x%02x`, s[0])
		case isControl(r):
			out.WriteRune(unicode.ReplacementChar)
		default:
			out.WriteRune(r)
		}
		s = s[size:]
	}
	return out.String()
}

// VisibleLines is visible for a message of several lines. It indents all but the first, so that none can pose as another message.
func VisibleLines(s string) string {
	lines := strings.Split(s, "\n")
	return strings.Join(Sanitized(lines), "\n       ")
}

// Sanitized returns a deep copy of v with visible applied to every string, except in unexported fields. Results are sanitized before
// they are formatted: afterwards, a tab or newline in a name looks like one of the table's own.
func Sanitized[T any](v T) T {
	sanitize(reflect.ValueOf(&v).Elem())
	return v
}

// sanitize rewrites v in place, and copies whatever v refers to.
func sanitize(v reflect.Value) {
	if v.Kind() == reflect.Struct {
		for i := range v.NumField() {
			sanitize(v.Field(i))
		}
		return
	}
	if !v.CanSet() || v.IsZero() {
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(Visible(v.String()))
	case reflect.Pointer:
		v.Set(sanitizedCopy(v.Elem()).Addr())
	case reflect.Interface:
		v.Set(sanitizedCopy(v.Elem()))
	case reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			sanitize(v.Index(i))
		}
	case reflect.Map:
		m := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			m.SetMapIndex(sanitizedCopy(key), sanitizedCopy(value))
		}
		v.Set(m)
	}
}

func sanitizedCopy(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	sanitize(c)
	return c
}

// needsEscape reports whether r is a control character that encoding/json leaves as it is.
func needsEscape(r rune) bool { return r > '~' && isControl(r) }

// JSONEscaper applies EscapeJSON to each write, which must end at a character boundary.
type JSONEscaper struct{ W io.Writer }

func (e JSONEscaper) Write(doc []byte) (int, error) {
	if _, err := e.W.Write(EscapeJSON(doc)); err != nil {
		return 0, err
	}
	return len(doc), nil
}

// EscapeJSON escapes the remaining control characters of a JSON document. The document's value stays the same.
func EscapeJSON(doc []byte) []byte {
	if !bytes.ContainsFunc(doc, needsEscape) {
		return doc
	}
	var out bytes.Buffer
	for _, r := range string(doc) {
		if needsEscape(r) {
			fmt.Fprintf(&out, `\u%04x`, r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.Bytes()
}
