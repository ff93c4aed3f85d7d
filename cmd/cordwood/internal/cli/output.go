package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"text/tabwriter"

	"go.yaml.in/yaml/v3"

	"cordwood/transport/client"
)

// APIVersion is in every JSON object, because its shape is a contract.
const APIVersion = "v1"

// View is a command's result. Its JSON form is the contract; the rest is for people.
type View interface {
	// Table writes rows for a terminal; wide asks for more columns.
	Table(w io.Writer, wide bool)
	// Names lists the names in the result, for -o name.
	Names() []string
}

// Show fetches a result and prints it in the form that -o asks for, again and again with --watch. shape is a zero value
// of the result, for -o help. fetch may return a result together with an error, which sets the exit code.
func (a *App) Show(ctx context.Context, shape View, fetch func(context.Context) (View, error)) error {
	if a.Output == "help" {
		return WriteShape(a.Out, shape)
	}
	for first := true; ; first = false {
		if a.Watch > 0 && !first && !client.Pause(ctx, a.Watch) {
			return ctx.Err()
		}
		v, err := fetch(ctx)
		if v != nil {
			if a.Watch > 0 && Terminal(a.Out) && a.Output != "json" {
				fmt.Fprint(a.Out, "\x1b[H\x1b[2J")
			}
			if werr := a.Print(v); werr != nil {
				return werr
			}
		}
		if a.Watch == 0 {
			return err
		}
		if err != nil && v == nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			a.Report(err, false)
		}
	}
}

// Print writes one result.
func (a *App) Print(v View) error {
	switch a.Output {
	case "json":
		return WriteJSON(a.Out, v, a.Watch > 0)
	case "yaml":
		return WriteYAML(a.Out, v)
	case "name":
		for _, n := range v.Names() {
			if _, err := fmt.Fprintln(a.Out, Visible(n)); err != nil {
				return err
			}
		}
		return nil
	}
	tw := tabwriter.NewWriter(a.Out, 0, 8, 2, ' ', 0)
	Sanitized(v).Table(tw, a.Output == "wide")
	return tw.Flush()
}

// WriteJSON writes v as one line, or indented.
func WriteJSON(w io.Writer, v any, line bool) error {
	e := json.NewEncoder(JSONEscaper{w})
	e.SetEscapeHTML(false)
	if !line {
		e.SetIndent("", "  ")
	}
	return e.Encode(v)
}

// WriteYAML writes the JSON form as YAML, keys in the same order.
func WriteYAML(w io.Writer, v any) error {
	var buf bytes.Buffer
	if err := WriteJSON(&buf, v, true); err != nil {
		return err
	}
	var n yaml.Node
	if err := yaml.Unmarshal(buf.Bytes(), &n); err != nil {
		return fmt.Errorf("output: %w", err)
	}
	blockStyle(&n)
	var doc bytes.Buffer
	e := yaml.NewEncoder(&doc)
	e.SetIndent(2)
	if err := e.Encode(&n); err != nil {
		return err
	}
	if err := e.Close(); err != nil {
		return err
	}
	_, err := w.Write(EscapeJSON(doc.Bytes())) // double-quoted YAML has the same escapes
	return err
}

// blockStyle lets the encoder choose how to write each value; it quotes strings that would read as something else.
func blockStyle(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode && !strings.ContainsFunc(n.Value, needsEscape) || len(n.Content) > 0 {
		n.Style = 0
	}
	for _, c := range n.Content {
		blockStyle(c)
	}
}

// WriteShape writes the shape of a result: its keys with the types of their values.
func WriteShape(w io.Writer, v any) error { return WriteJSON(w, shapeOf(reflect.TypeOf(v)), false) }

// shapeOf describes a type as a value that encodes to its shape.
func shapeOf(t reflect.Type) any {
	switch t.Kind() {
	case reflect.Pointer:
		if s, ok := shapeOf(t.Elem()).(string); ok {
			return s + " or null"
		}
		return shapeOf(t.Elem())
	case reflect.Slice, reflect.Array:
		return []any{shapeOf(t.Elem())}
	case reflect.Map:
		return map[string]any{"KEY": shapeOf(t.Elem())}
	case reflect.Struct:
		if _, ok := reflect.New(t).Interface().(json.Marshaler); ok {
			return "string"
		}
		fields := shapeFields{}
		addFields(&fields, t)
		return fields
	case reflect.String:
		return "string"
	case reflect.Bool:
		return "bool"
	case reflect.Interface:
		return "any"
	}
	return "number"
}

func addFields(fields *shapeFields, t reflect.Type) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, opts, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct {
			addFields(fields, f.Type)
			continue
		}
		if name == "" || name == "-" {
			continue
		}
		v := shapeOf(f.Type)
		if s, ok := v.(string); ok && strings.Contains(opts, "omitempty") {
			v = strings.TrimSuffix(s, " or null") + ", may be absent"
		}
		*fields = append(*fields, shapeField{name, v})
	}
}

// shapeFields encodes to an object that keeps its order.
type shapeFields []shapeField

type shapeField struct {
	name  string
	value any
}

// MarshalJSON writes the fields in order.
func (s shapeFields) MarshalJSON() ([]byte, error) {
	var buf bytes.Buffer
	buf.WriteByte('{')
	for i, f := range s {
		if i > 0 {
			buf.WriteByte(',')
		}
		name, err := json.Marshal(f.name)
		if err != nil {
			return nil, err
		}
		value, err := json.Marshal(f.value)
		if err != nil {
			return nil, err
		}
		buf.Write(append(append(name, ':'), value...))
	}
	buf.WriteByte('}')
	return buf.Bytes(), nil
}

// SortedKeys returns the keys of a map in order.
func SortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
