package kafkascript

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// flag describes one flag of a script.
type flag struct {
	name     string
	aliases  []string // of other Kafka versions, and short forms
	value    string   // placeholder for the help; empty: it takes no value
	implied  string   // if set, the value is optional and this is its default
	repeated bool
	property string // the client property that it sets
	rejected string // if set, the flag is not supported and this says what to do instead
}

func (f *flag) names() []string { return append([]string{f.name}, f.aliases...) }

func (f *flag) spellings() string {
	names := f.names()
	for i, name := range names {
		names[i] = "--" + name
		if len(name) == 1 {
			names[i] = "-" + name
		}
	}
	return strings.Join(names, ", ")
}

// commonFlags are those of every script.
var commonFlags = []flag{
	{name: "help", aliases: []string{"h"}},
	{name: "version"},
	{name: "zookeeper", rejected: "Cordwood has no ZooKeeper; use --bootstrap-server HOST:PORT with the address of a broker"},
	{name: "bootstrap-controller", rejected: "use --bootstrap-server HOST:PORT with the address of a broker"},
}

// arguments is a command line, split into flags and operands.
type arguments struct {
	flags      map[string][]string // values by the flag's main name
	properties map[string]string   // client properties that flags have set
	operands   []string
}

// parse follows Kafka's option parser rather than POSIX: one dash is as good as two.
func (s *script) parse(args []string) (*arguments, error) {
	parsed := &arguments{flags: map[string][]string{}, properties: map[string]string{}}
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		if strings.TrimSpace(arg) == "" { // left by a backslash in folded YAML, or by a CRLF line ending
			continue
		}
		if !strings.HasPrefix(arg, "-") {
			if s.operands == "" {
				return nil, fmt.Errorf("unexpected argument %q", arg)
			}
			parsed.operands = append(parsed.operands, arg)
			continue
		}
		spelling, value, inline := strings.Cut(arg, "=")
		f, err := s.find(spelling)
		switch {
		case err != nil:
			return nil, err
		case f.rejected != "":
			return nil, fmt.Errorf("%s is not supported: %s", spelling, f.rejected)
		case f.value == "" && inline:
			return nil, fmt.Errorf("%s takes no value", spelling)
		case f.value == "" || inline:
		case f.implied != "" && (len(args) == 0 || strings.HasPrefix(args[0], "-")):
			value = f.implied
		case len(args) == 0:
			return nil, fmt.Errorf("%s needs a value: %s", spelling, f.value)
		default:
			value, args = args[0], args[1:]
		}
		if f.value != "" && !f.repeated && parsed.has(f.name) {
			return nil, fmt.Errorf("%s is given more than once", spelling)
		}
		parsed.flags[f.name] = append(parsed.flags[f.name], value)
		if f.property != "" {
			parsed.properties[f.property] = value
		}
	}
	return parsed, nil
}

func (s *script) find(spelling string) (flag, error) {
	name := strings.TrimPrefix(spelling[1:], "-")
	for _, f := range slices.Concat(s.flags, commonFlags) {
		if slices.Contains(f.names(), name) {
			return f, nil
		}
	}
	return flag{}, fmt.Errorf("%s is not supported: --help lists the flags; for more, use `%s`", spelling, s.instead)
}

func (a *arguments) has(name string) bool { return len(a.flags[name]) > 0 }

// value returns the value of a flag, empty if it was not given.
func (a *arguments) value(name string) string {
	if !a.has(name) {
		return ""
	}
	return a.flags[name][0]
}

// number returns the value of a flag between least and most, or -1 if it was not given.
func (a *arguments) number(name string, least, most int64) (int64, error) {
	if !a.has(name) {
		return -1, nil
	}
	return parseNumber("--"+name, a.value(name), least, most)
}

func parseNumber(what, text string, least, most int64) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("%s must be a number from %d to %d, not %q", what, least, most, text)
	}
	return n, nil
}

// pairs returns the KEY=VALUE arguments of a repeated flag. The last value of a key wins.
func (a *arguments) pairs(name string) (map[string]string, error) {
	pairs := map[string]string{}
	for _, pair := range a.flags[name] {
		key, value, found := strings.Cut(pair, "=")
		if !found {
			return nil, fmt.Errorf("--%s takes KEY=VALUE", name) // the argument may be a password
		}
		pairs[strings.TrimSpace(key)] = value
	}
	return pairs, nil
}

// exclusive returns an error if both flags were given.
func (a *arguments) exclusive(one, other string) error {
	if a.has(one) && a.has(other) {
		return fmt.Errorf("--%s and --%s exclude each other", one, other)
	}
	return nil
}

// needs returns an error if a flag was given without any of the others.
func (a *arguments) needs(name string, others ...string) error {
	if a.has(name) && !slices.ContainsFunc(others, a.has) {
		return fmt.Errorf("--%s needs --%s", name, strings.Join(others, " or --"))
	}
	return nil
}
