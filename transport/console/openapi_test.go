package console

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write openapi.json")

// TestOpenAPIDescribesEveryRoute compares the file with the table of routes and the values that they answer with.
func TestOpenAPIDescribesEveryRoute(t *testing.T) {
	want := describe()
	if *update {
		if err := os.WriteFile("openapi.json", want, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if !bytes.Equal(want, openAPI) {
		t.Error("openapi.json is not what the routes answer: run go test ./transport/console -update")
	}
}

type object = map[string]any

var pathParameter = regexp.MustCompile(`\{(\w+)\}`)

func describe() []byte {
	schemas, paths := object{}, object{}
	holds := func(t reflect.Type) object { return object{"application/json": object{"schema": schemaOf(t, schemas)}} }
	problem := object{"description": "A Problem", "content": holds(reflect.TypeFor[Problem]())}
	for _, r := range routes {
		parameters := []object{}
		for _, m := range pathParameter.FindAllStringSubmatch(r.path, -1) {
			parameters = append(parameters, object{"name": m[1], "in": "path", "required": true, "schema": object{"type": "string"}})
		}
		for _, p := range r.query {
			parameters = append(parameters, object{"name": p.name, "in": "query", "description": p.description, "schema": object{"type": p.kind}})
		}
		operation := object{"summary": r.description, "parameters": parameters, "responses": object{
			"200":     object{"description": "OK", "content": holds(reflect.TypeOf(r.response))},
			"default": problem,
		}}
		if r.body != nil {
			operation["requestBody"] = object{"required": true, "content": holds(reflect.TypeOf(r.body))}
		}
		if paths[r.path] == nil {
			paths[r.path] = object{}
		}
		paths[r.path].(object)[strings.ToLower(r.method)] = operation
	}
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetIndent("", " ")
	e.SetEscapeHTML(false)
	_ = e.Encode(object{
		"openapi":    "3.1.0",
		"info":       object{"title": "Cordwood", "version": "v1", "description": "The HTTP API behind the console."},
		"paths":      paths,
		"components": object{"schemas": schemas},
	})
	return out.Bytes()
}

// schemaOf describes a type as encoding/json writes it. Structs get a name.
func schemaOf(t reflect.Type, schemas object) object {
	switch t {
	case reflect.TypeFor[Values]():
		return object{"type": "array", "items": object{"type": []string{"number", "null"}}}
	case reflect.TypeFor[[]byte]():
		return object{"type": []string{"string", "null"}, "contentEncoding": "base64"}
	}
	switch t.Kind() {
	case reflect.Pointer:
		s := schemaOf(t.Elem(), schemas)
		if kind, plain := s["type"].(string); plain {
			s["type"] = []string{kind, "null"}
		}
		return s
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Float64:
		return object{"type": "number"}
	case reflect.Slice, reflect.Array:
		return object{"type": "array", "items": schemaOf(t.Elem(), schemas)}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": schemaOf(t.Elem(), schemas)}
	case reflect.Struct:
		if t.PkgPath() == "time" {
			return object{"type": "string", "format": "date-time"}
		}
		name := t.Name()
		if schemas[name] == nil {
			schemas[name] = object{} // it may contain itself
			properties := object{}
			fieldsOf(t, properties, schemas)
			schemas[name] = object{"type": "object", "properties": properties}
		}
		return object{"$ref": "#/components/schemas/" + name}
	}
	return object{"type": "integer"}
}

func fieldsOf(t reflect.Type, properties, schemas object) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			fieldsOf(f.Type, properties, schemas)
		case name != "-" && name != "":
			properties[name] = schemaOf(f.Type, schemas)
		}
	}
}
