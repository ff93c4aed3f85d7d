package search

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// Criteria select records. A record must meet all that are not empty.
type Criteria struct {
	Text   string `json:"q"` // in the key, the value, or a header's name or value
	Key    string `json:"key"`
	Value  string `json:"value"`
	Header string `json:"header"` // name, or name=text; the name must be equal
	// Exact compares whole fields, with case. Otherwise a field must contain the text, in any case.
	Exact bool `json:"exact"`
}

// Filter evaluates Criteria. It reuses a buffer, so it is for one goroutine.
type Filter struct {
	text, key, value, headerValue pattern

	headerName string
	hasHeader  bool
	lowered    []byte
}

type pattern struct {
	text  []byte // lower case unless exact; empty matches everything
	exact bool
	ascii bool
}

// NewFilter returns the filter for c.
func NewFilter(c Criteria) *Filter {
	compile := func(text string) pattern {
		if !c.Exact {
			text = strings.ToLower(text)
		}
		return pattern{text: []byte(text), exact: c.Exact, ascii: utf8.RuneCountInString(text) == len(text)}
	}
	name, value, _ := strings.Cut(c.Header, "=")
	return &Filter{
		text: compile(c.Text), key: compile(c.Key), value: compile(c.Value),
		hasHeader: c.Header != "", headerName: name, headerValue: compile(value),
	}
}

// Match reports whether a record meets the criteria.
func (f *Filter) Match(key, value []byte, headers [][2][]byte) bool {
	if !f.matches(&f.key, key) || !f.matches(&f.value, value) {
		return false
	}
	headerFound := !f.hasHeader
	textFound := f.matches(&f.text, key) || f.matches(&f.text, value)
	for _, h := range headers {
		headerFound = headerFound || string(h[0]) == f.headerName && f.matches(&f.headerValue, h[1])
		textFound = textFound || f.matches(&f.text, h[0]) || f.matches(&f.text, h[1])
	}
	return headerFound && textFound
}

func (f *Filter) matches(p *pattern, field []byte) bool {
	switch {
	case len(p.text) == 0:
		return true
	case p.exact:
		return bytes.Equal(field, p.text)
	case !p.ascii:
		return bytes.Contains(bytes.ToLower(field), p.text)
	}
	// The common case allocates nothing.
	f.lowered = append(f.lowered[:0], field...)
	for i, b := range f.lowered {
		if 'A' <= b && b <= 'Z' {
			f.lowered[i] = b + ('a' - 'A')
		}
	}
	return bytes.Contains(f.lowered, p.text)
}
