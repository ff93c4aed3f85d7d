package configs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"cordwood/configs/textfile"
)

// fileValue is the value of a key in the file, with its position.
type fileValue struct {
	key       Key
	value     any // string, or []string of a list
	line, col int
}

type fileValues struct {
	values    []fileValue
	listeners []string // names in the file, in order
}

// fileReader walks the YAML tree along the Config type and collects every error.
type fileReader struct {
	path  string
	out   fileValues
	errs  ValidationErrors
	lines map[string]int // of the values so far, by key
}

// yaml12 matches a version directive that the YAML library rejects, although it reads such documents.
var yaml12 = regexp.MustCompile(`(?m)^%YAML +1\.2`)

// readFile parses the text of a file. It finds all errors, not just the first.
func readFile(path string, raw []byte) (fileValues, ValidationErrors) {
	text, err := textfile.Decode(raw)
	if err != nil {
		return fileValues{}, ValidationErrors{{File: path, Text: err.Error()}}
	}
	r := &fileReader{path: path, lines: map[string]int{}}
	r.documents(yaml12.ReplaceAll(text, []byte("%YAML 1.1")))
	if len(r.errs) > 0 {
		if errs := propertiesError(path, text); errs != nil {
			return fileValues{}, errs
		}
	}
	return r.out, r.errs
}

// documents reads the only document that is not empty.
func (r *fileReader) documents(text []byte) {
	dec := yaml.NewDecoder(bytes.NewReader(text))
	for found := false; ; {
		var doc yaml.Node
		switch err := dec.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return
		case err != nil:
			r.errs = append(r.errs, syntaxError(r.path, text, err))
			return
		case isNull(doc.Content[0]):
		case found:
			r.errorf(&doc, "a second YAML document: a configuration file holds one")
			return
		default:
			found = true
			r.section(doc.Content[0], reflect.TypeFor[Config](), "")
		}
	}
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// syntaxCauses are common causes of syntax errors that the YAML library's messages do not name.
var syntaxCauses = []struct {
	pattern *regexp.Regexp
	text    string
}{
	{regexp.MustCompile("(?m)^```"), "is a Markdown code fence; remove it"},
	{regexp.MustCompile(`(?m)^ *\t`), "is indented with a tab; use spaces"},
	{regexp.MustCompile(`(?m)^ *([\w.]+:?)?\x{a0}`), "has a no-break space; use plain spaces"},
}

var yamlLine = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)$`)

func syntaxError(path string, text []byte, err error) ValidationError {
	f := ValidationError{File: path, Text: err.Error()}
	if m := yamlLine.FindStringSubmatch(strings.ReplaceAll(err.Error(), "\n", " ")); m != nil {
		f.Line, _ = strconv.Atoi(m[1])
		f.Col, f.Text = min(f.Line, 1), "not YAML: "+m[2]
	}
	for _, cause := range syntaxCauses {
		if at := cause.pattern.FindIndex(text); at != nil {
			return ValidationError{File: path, Line: bytes.Count(text[:at[0]], []byte("\n")) + 1, Col: 1, Text: "not YAML: the line " + cause.text}
		}
	}
	return f
}

func (r *fileReader) errorf(n *yaml.Node, format string, args ...any) {
	r.errs = append(r.errs, ValidationError{File: r.path, Line: n.Line, Col: n.Column, Text: fmt.Sprintf(format, args...)})
}

// entries calls visit once for each key of a mapping. It presents `a.b: c` as `a: {b: c}`.
func (r *fileReader) entries(n *yaml.Node, what string, visit func(key, value *yaml.Node)) {
	seen := map[string]bool{}
	for _, pair := range r.pairs(n, what, map[*yaml.Node]bool{}) {
		key, value := *pair[0], pair[1]
		if seen[key.Value] {
			continue // merged, and overridden
		}
		seen[key.Value] = true
		if head, rest, dotted := strings.Cut(key.Value, "."); dotted {
			inner := key
			key.Value, inner.Value = head, rest
			value = &yaml.Node{Kind: yaml.MappingNode, Line: key.Line, Column: key.Column, Content: []*yaml.Node{&inner, value}}
		}
		visit(&key, value)
	}
}

// pairs returns a mapping's keys and values, followed by those that it merges with <<, in order of precedence. Each mapping is
// visited once, because one may merge itself.
func (r *fileReader) pairs(n *yaml.Node, what string, visited map[*yaml.Node]bool) (pairs [][2]*yaml.Node) {
	if isNull(n) || visited[n] {
		return nil
	}
	visited[n] = true
	if n.Kind != yaml.MappingNode {
		r.errorf(n, "%s must be a mapping of key: value pairs", what)
		return nil
	}
	lines := map[string]int{}
	var merges []*yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		switch key, value := resolve(n.Content[i]), resolve(n.Content[i+1]); {
		case r.duplicate(lines, key.Value, key):
		case key.Tag != "!!merge":
			pairs = append(pairs, [2]*yaml.Node{key, value})
		case value.Kind == yaml.SequenceNode:
			merges = value.Content
		default:
			merges = []*yaml.Node{value}
		}
	}
	for _, m := range merges {
		pairs = append(pairs, r.pairs(resolve(m), "the value of <<", visited)...)
	}
	return pairs
}

// duplicate records the line of a key, or reports that it already has one.
func (r *fileReader) duplicate(lines map[string]int, name string, n *yaml.Node) bool {
	if line, twice := lines[name]; twice {
		r.errorf(n, "key %q is given twice, first in line %d", name, line)
		return true
	}
	lines[name] = n.Line
	return false
}

// resolve follows an alias.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func (r *fileReader) section(n *yaml.Node, t reflect.Type, prefix string) {
	fields := map[string]reflect.StructField{}
	var names []string
	for i := range t.NumField() {
		f := t.Field(i)
		fields[f.Tag.Get("key")] = f
		names = append(names, f.Tag.Get("key"))
	}
	what := strings.TrimSuffix(prefix, ".")
	if what == "" {
		what = "the file"
	}
	r.entries(n, what, func(key, value *yaml.Node) {
		f, ok := fields[key.Value]
		if !ok {
			r.errorf(key, "unknown key %q%s", key.Value, suggest(nearest(strings.ToLower(key.Value), names)))
			return
		}
		name := prefix + key.Value
		switch f.Type.Kind() {
		case reflect.Struct:
			r.section(value, f.Type, name+".")
		case reflect.Map:
			r.listenerMap(value, f.Type.Elem(), name)
		default:
			r.leaf(value, keyOf(f, name))
		}
	})
}

func (r *fileReader) listenerMap(n *yaml.Node, t reflect.Type, prefix string) {
	r.entries(n, prefix, func(key, value *yaml.Node) {
		if !listenerName.MatchString(key.Value) {
			r.errorf(key, "%q is not a valid listener name: write lower-case letters, digits, - and _, starting with a letter", key.Value)
			return
		}
		if !slices.Contains(r.out.listeners, key.Value) {
			r.out.listeners = append(r.out.listeners, key.Value)
		}
		r.section(value, t, prefix+"."+key.Value+".")
	})
}

func (r *fileReader) leaf(n *yaml.Node, k Key) {
	v := fileValue{key: k, line: n.Line, col: n.Column}
	switch {
	case r.duplicate(r.lines, k.Name, n):
		return
	case isNull(n) && (k.Name == "node.rack" || k.Name == "access.super_users"):
		v.value = "" // elsewhere a value that a template left out could turn off security, or split the cluster
	case isNull(n):
		r.errorf(n, "%s has no value", k.Name)
		return
	case (k.kind == listType || k.Name == keyCreateTopics || k.Name == keyRoles) && n.Kind == yaml.SequenceNode:
		list := []string{}
		for _, e := range n.Content {
			e = resolve(e)
			if e.Kind != yaml.ScalarNode || e.Tag == "!!null" {
				r.errorf(e, "%s: an entry must be a single value", k.Name)
				continue
			}
			list = append(list, k.normalize(e.Value))
		}
		v.value = list
		switch k.Name {
		case keyCreateTopics:
			v.value = joinTopics(list)
		case keyRoles:
			v.value = canonicalRoles(strings.Join(list, ","))
		}
	case k.kind == listType:
		r.errorf(n, "%s must be a list: [%s]", k.Name, n.Value)
		return
	case n.Kind != yaml.ScalarNode:
		r.errorf(n, "%s must be a single value", k.Name)
		return
	default:
		var err error
		if v.value, err = k.value(n.Value); err != nil {
			r.errorf(n, "%s: %v", k.Name, err)
			return
		}
	}
	r.out.values = append(r.out.values, v)
}
