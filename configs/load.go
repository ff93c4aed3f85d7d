package configs

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/go-viper/mapstructure/v2"
	"github.com/spf13/viper"
)

// listenerName is what a listener may be called: the name becomes part of environment variables, and viper ignores case.
var listenerName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,31}$`)

// Path returns the file that serve and health --local read: the one that the flag names, else DefaultPath if it exists, else
// none ("").
func Path(flag string) string {
	if flag != "" {
		return flag
	}
	if _, err := os.Stat(DefaultPath); err == nil {
		return DefaultPath
	}
	return ""
}

// Load merges the file at path ("" for none), the environment (as from os.Environ) and flags (by key, such as "node.id").
// Flags override the environment, which overrides the file, which overrides the defaults. Load returns a complete, validated
// configuration and the source of each value, or ValidationErrors with every error. A file that cannot be read is reported the same way.
func Load(path string, flags map[string]string, environ []string) (*Config, *Sources, error) {
	return readInput(path, flags, environ).load(nil, "")
}

// load merges and validates the input. A translation, if not nil, ranks below it and is attributed to the given source.
func (in *input) load(t *translation, translatedFrom Source) (*Config, *Sources, error) {
	keys := keysFor(in.listeners(t))
	m := &merged{keys: keys, src: newSources(keys), overrides: map[string]any{}, errs: slices.Clone(in.errs)}
	for _, v := range in.file.values {
		m.src.set(v.key.Name, FromFile, fmt.Sprintf("%s:%d:%d", in.path, v.line, v.col), v.line, v.col)
	}
	if t != nil {
		t.apply(m, translatedFrom)
	}
	m.addEnviron(in.environ)
	m.addFlags(in.flags)
	if len(m.errs) > 0 {
		return nil, nil, m.errs.sorted()
	}
	cfg, err := decode(keys, in.file.values, m.overrides)
	if err != nil {
		return nil, nil, err
	}
	m.src.file = in.path
	m.src.fill(keys, cfg)
	errs := validate(cfg, m.src)
	if t != nil {
		errs = append(t.unmet(cfg), errs...)
	}
	if len(errs) > 0 {
		return nil, nil, errs.sorted()
	}
	return cfg, m.src, nil
}

// SourcesOf returns the settings of a configuration whose origin is unknown. Every Source is FromDefault.
func SourcesOf(cfg *Config) *Sources {
	keys := keysFor(listenerNames(cfg.Listeners))
	src := newSources(keys)
	src.fill(keys, cfg)
	return src
}

// Defaults returns the built-in configuration.
func Defaults() (*Config, *Sources) {
	keys := Keys()
	src := newSources(keys)
	cfg, err := decode(keys, nil, nil)
	if err != nil {
		panic(err) // a tag of Config is wrong, which any test finds
	}
	src.fill(keys, cfg)
	return cfg, src
}

func readErrorText(err error) string {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "no such file"
	case errors.Is(err, fs.ErrPermission):
		return fmt.Sprintf("permission denied for uid %d", os.Getuid())
	}
	return err.Error()
}

// merged collects the values that do not come from the file. Later ones replace earlier ones.
type merged struct {
	keys      []Key
	src       *Sources
	overrides map[string]any // by key: a string, or the []string of a list
	errs      ValidationErrors
}

func (m *merged) add(k Key, text string, from Source, where string) {
	value, err := k.value(text)
	if err != nil {
		m.errs = append(m.errs, ValidationError{Origin: where, Text: err.Error()})
		return
	}
	m.overrides[k.Name] = value
	m.src.set(k.Name, from, where, 0, 0)
}

// serviceVariable matches the NAME=value pairs that Kubernetes injects for a Service of any name. NAME_PORT counts only with a
// URL as its value, so that CORDWOOD_HTTP_PORT=8080 is still reported.
var serviceVariable = regexp.MustCompile(
	`^\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?=|PORT=(tcp|udp|sctp)://)`)

func (m *merged) addEnviron(environ []string) {
	var names []string
	for _, k := range m.keys {
		names = append(names, k.Env())
	}
	for _, e := range environ {
		name, value, _ := strings.Cut(e, "=")
		if i := slices.Index(names, name); i >= 0 {
			m.add(m.keys[i], value, FromEnvironment, name)
		} else if strings.HasPrefix(name, EnvPrefix) && !slices.Contains(otherVariables, name) && !serviceVariable.MatchString(e) {
			m.errs = append(m.errs, ValidationError{Origin: "environment", Text: "unknown variable " + name + suggest(nearest(name, names))})
		}
	}
}

func (m *merged) addFlags(flags map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		if i := slices.Index(m.src.order, name); i >= 0 {
			m.add(m.keys[i], flags[name], FromFlag, "flag "+name)
		} else {
			m.errs = append(m.errs,
				ValidationError{Origin: "flags", Text: fmt.Sprintf("unknown key %q%s", name, suggest(nearest(name, m.src.order)))})
		}
	}
}

func suggest(name string) string {
	if name == "" {
		return ""
	}
	return fmt.Sprintf(" (did you mean %q?)", name)
}

// decode lets viper merge defaults, file, environment and flags. All values were checked as text before, so an error here is
// a bug in the registry.
func decode(keys []Key, file []fileValue, overrides map[string]any) (*Config, error) {
	v := viper.NewWithOptions(viper.KeyDelimiter("."))
	v.SetConfigType("yaml")
	values := map[string]any{}
	for _, f := range file {
		nest(values, f.key.Name, f.value)
	}
	if err := v.MergeConfigMap(values); err != nil {
		return nil, fmt.Errorf("configs: %w", err)
	}
	for _, k := range keys {
		v.SetDefault(k.Name, k.Default)
	}
	for name, value := range overrides {
		v.Set(name, value)
	}
	cfg := &Config{}
	err := v.Unmarshal(cfg, func(d *mapstructure.DecoderConfig) {
		d.TagName, d.ErrorUnused, d.DecodeHook = "key", true, mapstructure.DecodeHookFuncType(decodeText)
	})
	if err != nil {
		return nil, fmt.Errorf("configs: %w", err)
	}
	return cfg, nil
}

// decodeText converts the text of a key to its type. Lists arrive converted.
func decodeText(from, to reflect.Type, data any) (any, error) {
	s, ok := data.(string)
	if !ok || to.Kind() == reflect.Interface {
		return data, nil
	}
	return Key{Also: "-1", kind: to}.parse(s)
}

// nest stores value under its dotted key in nested maps.
func nest(m map[string]any, key string, value any) {
	head, rest, more := strings.Cut(key, ".")
	if !more {
		m[head] = value
		return
	}
	inner, ok := m[head].(map[string]any)
	if !ok {
		inner = map[string]any{}
		m[head] = inner
	}
	nest(inner, rest, value)
}
