package configs

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Source is where a value comes from.
type Source string

// The sources. Each overrides the ones before it.
const (
	FromDefault     Source = "default"
	FromFile        Source = "file"
	FromEnvironment Source = "environment"
	FromFlag        Source = "flag"
)

// Setting is a key with its effective value and where that comes from.
type Setting struct {
	Key    Key
	Value  string // in the notation of the file; a list joined by commas, a URL without its credentials
	Source Source
	Where  string // file:line:column, the variable or the flag; "" for a built-in default
}

// Sources remembers where each value came from.
type Sources struct {
	file      string
	order     []string
	settings  map[string]*Setting
	values    map[string]string // Setting.Value before redaction
	positions map[string][2]int // line and column in the file, also of values that something overrides
	warnings  []ValidationError
	marker    string
	jaas      *JAAS
}

func newSources(keys []Key) *Sources {
	s := &Sources{values: map[string]string{}, settings: map[string]*Setting{}, positions: map[string][2]int{}}
	for _, k := range keys {
		s.order = append(s.order, k.Name)
		s.settings[k.Name] = &Setting{Key: k, Value: k.Default, Source: FromDefault}
	}
	return s
}

func (s *Sources) set(key string, from Source, where string, line, col int) {
	set, ok := s.settings[key]
	if !ok {
		return // an unknown key has been reported where it was read
	}
	set.Source, set.Where = from, where
	if line > 0 {
		s.positions[key] = [2]int{line, col}
	}
}

// All lists every setting in the order of the Config struct.
func (s *Sources) All() []Setting {
	out := make([]Setting, len(s.order))
	for i, k := range s.order {
		out[i] = *s.settings[k]
	}
	return out
}

// Changed lists the settings whose value is not the default.
func (s *Sources) Changed() []Setting {
	var out []Setting
	for _, set := range s.All() {
		if set.Value != set.Key.Default {
			out = append(out, set)
		}
	}
	return out
}

// Differences returns the sorted keys whose values differ between two configurations.
func (s *Sources) Differences(other *Sources) []string {
	keys := slices.DeleteFunc(slices.Concat(s.order, other.order), func(k string) bool { return s.values[k] == other.values[k] })
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Of returns one setting; the zero Setting for a key that does not exist.
func (s *Sources) Of(key string) Setting {
	if set := s.settings[key]; set != nil {
		return *set
	}
	return Setting{}
}

// Given reports whether the key was set explicitly, even to its default.
func (s *Sources) Given(key string) bool {
	return s.Of(key).Source != FromDefault && s.Of(key).Source != ""
}

// File returns the path of the file that was read, "" for none.
func (s *Sources) File() string { return s.file }

// errorAt returns the violation of a rule at the source of the key's value.
func (s *Sources) errorAt(key, text string) ValidationError {
	set := s.Of(key)
	f := ValidationError{Text: key + ": " + text}
	switch set.Source {
	case FromFile:
		f.File, f.Line, f.Col = s.file, s.positions[key][0], s.positions[key][1]
	case FromEnvironment, FromFlag:
		f.Origin = set.Where
	}
	return f
}

// fill sets the effective values.
func (s *Sources) fill(keys []Key, cfg *Config) {
	for _, k := range keys {
		s.settings[k.Name].Value = text(lookup(reflect.ValueOf(*cfg), strings.Split(k.Name, ".")))
		s.values[k.Name] = s.settings[k.Name].Value
		if strings.HasPrefix(k.Unit, "URL") {
			s.settings[k.Name].Value = RedactURL(s.settings[k.Name].Value)
		}
	}
}

// lookup returns the field of a dotted key.
func lookup(v reflect.Value, path []string) reflect.Value {
	if len(path) == 0 {
		return v
	}
	if v.Kind() == reflect.Map {
		return lookup(v.MapIndex(reflect.ValueOf(path[0])), path[1:])
	}
	for i := range v.NumField() {
		if v.Type().Field(i).Tag.Get("key") == path[0] {
			return lookup(v.Field(i), path[1:])
		}
	}
	panic("configs: no field for " + path[0])
}

func text(v reflect.Value) string {
	if list, ok := v.Interface().([]string); ok {
		return strings.Join(list, ",")
	}
	return fmt.Sprint(v.Interface())
}
