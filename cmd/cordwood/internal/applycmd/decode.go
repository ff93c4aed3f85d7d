package applycmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs/textfile"
)

// Aliases let a small file stand for a huge or endless one, so their expansion is bounded.
const (
	maxValues     = 2_000_000
	maxMergeDepth = 16
)

// decoder fills a File from YAML nodes. The library's own decoding would lose the lines, and name Go types in its errors.
type decoder struct {
	path   string
	values int
}

// decodeFile merges the YAML documents of a file. It reads no other file, and leaves the values to check.
func decodeFile(path string, raw []byte) (*File, error) {
	f := newFile()
	text, err := textfile.Decode(raw)
	if err != nil {
		return nil, cli.NewFailure(cli.ExitConfig, "%s: %v", path, err)
	}
	for i, line := range bytes.Split(text, []byte("\n")) {
		if !utf8.Valid(line) {
			return nil, position{path, i + 1}.errorf("the line is not valid UTF-8: save the file in that encoding")
		}
		if what, found := bytes.CutPrefix(line, []byte(incompleteComment)); found {
			f.Incomplete = append(f.Incomplete, string(what))
		}
	}
	d := decoder{path: path}
	documents := yaml.NewDecoder(bytes.NewReader(text))
	for decoded := false; ; {
		var document yaml.Node
		err := documents.Decode(&document)
		switch {
		case errors.Is(err, io.EOF) && !decoded: // as a failed export leaves it; --check must not pass
			return nil, cli.NewFailure(cli.ExitConfig, "%s is empty", path)
		case errors.Is(err, io.EOF):
			return f, nil
		case err != nil:
			return nil, syntaxError(path, string(text), err)
		case isNull(document.Content[0]):
			continue
		}
		root, part := document.Content[0], &File{}
		if err := d.decode(entry{"the file", root.Line, root}, reflect.ValueOf(part).Elem()); err != nil {
			return nil, err
		}
		if part.APIVersion != "" && part.APIVersion != cli.APIVersion {
			return nil, cli.NewFailure(cli.ExitConfig, "%s: apiVersion is %q, and this release reads only %s", path, part.APIVersion, cli.APIVersion)
		}
		if err := f.add(part); err != nil {
			return nil, err
		}
		decoded = true
	}
}

// syntaxError points to what pasting often leaves behind, since the parser's message does not name it.
func syntaxError(path, text string, err error) error {
	failure := cli.NewFailure(cli.ExitConfig, "%s is not valid YAML: %s", path, strings.TrimPrefix(err.Error(), "yaml: "))
	for i, line := range strings.Split(text, "\n") {
		var cause string
		switch {
		case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
			cause = "is indented with a tab"
		case strings.HasPrefix(line, "```"):
			cause = "is a Markdown fence"
		case strings.Contains(line, "\u00a0"):
			cause = "has a no-break space"
		default:
			continue
		}
		failure.Err = fmt.Errorf("%w; line %d %s", failure.Err, i+1, cause)
		break
	}
	return failure
}

// entry is a node with the key and line that errors name.
type entry struct {
	key  string
	line int
	node *yaml.Node
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// errorAt never gets a value to quote, because that may be a password in the wrong place.
func (d *decoder) errorAt(e entry, format string, args ...any) error {
	return position{d.path, e.line}.errorf("%s: %s", cli.Visible(e.key), fmt.Sprintf(format, args...))
}

func (d *decoder) count(e entry) error {
	d.values++
	if d.values > maxValues {
		return d.errorAt(e, "the file has more than %d values, with its aliases expanded", maxValues)
	}
	return nil
}

func (d *decoder) decode(e entry, into reflect.Value) error {
	if err := d.count(e); err != nil {
		return err
	}
	e.node = resolved(e.node)
	if into.Kind() == reflect.Pointer {
		into.Set(reflect.New(into.Type().Elem()))
		if positioned, ok := into.Interface().(interface{ setPosition(position) }); ok {
			positioned.setPosition(position{d.path, e.line})
		}
		if v, ok := into.Interface().(*value); ok {
			var parts []string // as in cleanup.policy: [compact, delete]
			if isNull(e.node) {
				return d.errorAt(e, "the value is missing")
			}
			err := d.decodeList(e, reflect.ValueOf(&parts).Elem())
			v.text = strings.TrimSpace(strings.Join(parts, ","))
			return err
		}
		into = into.Elem()
	}
	switch into.Kind() {
	case reflect.Struct:
		return d.decodeStruct(e, into)
	case reflect.Map:
		return d.decodeMap(e, into)
	case reflect.Slice:
		return d.decodeList(e, into)
	}
	return d.decodeScalar(e, into)
}

func (d *decoder) decodeScalar(e entry, into reflect.Value) error {
	switch {
	case e.node.Kind != yaml.ScalarNode:
		return d.errorAt(e, "expected a single value")
	case isNull(e.node):
		return d.errorAt(e, "the value is missing")
	case !strings.HasPrefix(e.node.ShortTag(), "!!"):
		return d.errorAt(e, "YAML tags are not supported: quote a value that begins with !")
	case into.Type() == reflect.TypeFor[filePath]() && e.node.Value != "" && !filepath.IsAbs(e.node.Value):
		into.SetString(filepath.Join(filepath.Dir(d.path), e.node.Value))
	case into.Kind() == reflect.String:
		into.SetString(e.node.Value)
	case into.Kind() == reflect.Bool:
		word := strings.ToLower(e.node.Value)
		if !slices.Contains([]string{"true", "yes", "false", "no"}, word) {
			return d.errorAt(e, "expected true or false")
		}
		into.SetBool(word == "true" || word == "yes")
	default:
		n, err := strconv.ParseInt(e.node.Value, 10, into.Type().Bits())
		if err != nil || n < 1 {
			return d.errorAt(e, "expected a whole number from 1 to %d", uint64(1)<<(into.Type().Bits()-1)-1)
		}
		into.SetInt(n)
	}
	return nil
}

// decodeList takes a single value for a list of one.
func (d *decoder) decodeList(e entry, into reflect.Value) error {
	items := e.node.Content
	switch {
	case e.node.Kind == yaml.MappingNode:
		return d.errorAt(e, "expected a list or a value, not a mapping")
	case e.node.Kind == yaml.ScalarNode && !isNull(e.node):
		items = []*yaml.Node{e.node}
	}
	into.Set(reflect.MakeSlice(into.Type(), len(items), len(items)))
	for i, item := range items {
		if err := d.decode(entry{e.key, item.Line, item}, into.Index(i)); err != nil {
			return err
		}
	}
	return nil
}

func (d *decoder) decodeMap(e entry, into reflect.Value) error {
	entries, err := d.entries(e, 0)
	if err != nil {
		return err
	}
	into.Set(reflect.MakeMap(into.Type()))
	for _, inner := range entries {
		element := reflect.New(into.Type().Elem()).Elem()
		if err := d.decode(inner, element); err != nil {
			return err
		}
		into.SetMapIndex(reflect.ValueOf(inner.key), element)
	}
	return nil
}

func (d *decoder) decodeStruct(e entry, into reflect.Value) error {
	entries, err := d.entries(e, 0)
	if err != nil {
		return err
	}
	fields, required := keysOf(into.Type())
	for _, inner := range entries {
		field, known := fields[inner.key]
		if !known {
			return d.errorAt(inner, "unknown key; the keys here are %s", strings.Join(cli.SortedKeys(fields), ", "))
		}
		if err := d.decode(inner, into.Field(field)); err != nil {
			return err
		}
	}
	for _, key := range required {
		field := into.Field(fields[key])
		if field.IsZero() || !field.CanInt() && field.Len() == 0 {
			return d.errorAt(e, "%s is missing or empty", key)
		}
	}
	return nil
}

// keysOf returns the index of each key's field, and the keys that are required.
func keysOf(t reflect.Type) (fields map[string]int, required []string) {
	fields = map[string]int{}
	for i := range t.NumField() {
		key, _, optional := strings.Cut(t.Field(i).Tag.Get("json"), ",")
		if key == "" {
			continue
		}
		fields[key] = i
		if !optional {
			required = append(required, key)
		}
	}
	return fields, required
}

// entries returns the entries of a mapping, followed by those that it merges with << and does not override.
func (d *decoder) entries(e entry, depth int) ([]entry, error) {
	switch {
	case isNull(e.node):
		return nil, nil
	case e.node.Kind != yaml.MappingNode:
		return nil, d.errorAt(e, "expected a mapping, with entries of the form name: value")
	case depth > maxMergeDepth:
		return nil, d.errorAt(e, "merges are nested more than %d deep", maxMergeDepth)
	}
	var all []entry
	var merged []*yaml.Node
	lines := map[string]int{}
	for pair := range slices.Chunk(e.node.Content, 2) {
		key := resolved(pair[0])
		inner := entry{key.Value, pair[0].Line, resolved(pair[1])}
		switch {
		case key.Kind != yaml.ScalarNode || key.Value == "":
			return nil, d.errorAt(entry{key: e.key, line: inner.line}, "expected a name before the colon")
		case key.ShortTag() == "!!merge" && inner.node.Kind == yaml.SequenceNode:
			merged = append(merged, inner.node.Content...)
		case key.ShortTag() == "!!merge":
			merged = append(merged, inner.node)
		case lines[inner.key] > 0:
			return nil, d.errorAt(inner, "it is already defined in line %d", lines[inner.key])
		default:
			lines[inner.key] = inner.line
			all = append(all, inner)
		}
	}
	for _, source := range merged {
		inherited, err := d.entries(entry{"<<", source.Line, resolved(source)}, depth+1)
		if err != nil {
			return nil, err
		}
		for _, inner := range inherited {
			if lines[inner.key] == 0 {
				lines[inner.key] = inner.line
				all = append(all, inner)
			}
		}
	}
	d.values += len(e.node.Content) + len(merged)
	return all, d.count(e)
}
