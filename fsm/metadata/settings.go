package metadata

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// SettingType is the type of a topic setting, numbered as in DescribeConfigs.
type SettingType int8

// The types that topic settings have.
const (
	TypeBool   SettingType = 1
	TypeString SettingType = 2
	TypeInt    SettingType = 3
	TypeLong   SettingType = 5
	TypeDouble SettingType = 6
	TypeList   SettingType = 7
)

// Setting defines a config: its name, valid values and whether this version implements it. It is immutable; see settingTable.
type Setting struct {
	Name    string
	Type    SettingType
	Default string // canonical
	// Broker is the broker-level synonym that holds the default in Kafka, if any.
	Broker string
	// Unset: the synonym has no default of its own, so DescribeConfigs omits it.
	Unset bool
	// Unlisted: it is described only where it is set.
	Unlisted bool
	// Honoured: any legal value takes effect.
	Honoured bool
	// NoEffect says why a setting changes nothing here. Any legal value is accepted, so that topics can be described as for Kafka.
	// A setting that is neither honoured nor without effect would change what users rely on: only its default is accepted.
	NoEffect string
	Doc      string

	// Tiering: it applies only to tiered topics, and a cluster cannot change its default.
	Tiering bool

	// Topic is the topic config whose default a dynamic broker config holds, if any.
	Topic string
	// Initial: that default is stored with each new topic, so existing topics keep their value.
	Initial bool
	// ClusterWide: a dynamic broker config that cannot be set for one node.
	ClusterWide bool

	min, max float64                  // bounds of numbers, inclusive
	allowed  []string                 // values of strings, elements of lists; nil allows any
	aliases  map[string]string        // alternative spellings, mapped to canonical values
	check    func(value string) error // additional validation
}

// BrokerName returns the name of the broker config that holds a topic config's default.
func (s *Setting) BrokerName() string { return cmp.Or(s.Broker, s.Name) }

// LookupSetting returns the setting of that name.
func LookupSetting(name string) (*Setting, bool) {
	s, ok := settingsByName[name]
	return s, ok
}

// find returns the setting of that name in a short table.
func find(table []Setting, name string) (*Setting, bool) {
	for i := range table {
		if table[i].Name == name {
			return &table[i], true
		}
	}
	return nil, false
}

// sortedSettings joins tables and sorts them by name.
func sortedSettings(tables ...[]Setting) []Setting {
	table := slices.Concat(tables...)
	slices.SortFunc(table, func(a, b Setting) int { return strings.Compare(a.Name, b.Name) })
	return table
}

// Settings returns all settings sorted by name. The slice is shared and must not be changed.
func Settings() []Setting { return settingTable }

// Documentation describes the setting to clients, and says if it has no effect.
func (s *Setting) Documentation() string {
	switch {
	case s.NoEffect != "":
		return s.Doc + " It has no effect here: " + s.NoEffect + "."
	case !s.Honoured:
		return s.Doc + " Not built yet: only the default is accepted."
	}
	return s.Doc
}

// Parse checks a value by type and bounds and returns its canonical form: without space around it, booleans in lower case, list
// elements once each. Its errors wrap ErrInvalidConfig. Accept also rejects unsupported values.
func (s *Setting) Parse(raw string) (string, error) {
	v := strings.TrimSpace(raw)
	if canonical, ok := s.aliases[v]; ok {
		v = canonical
	}
	switch s.Type {
	case TypeBool:
		v = strings.ToLower(v)
		if v != "true" && v != "false" {
			return "", s.reject(raw, "must be true or false")
		}
	case TypeInt, TypeLong:
		bits := 64
		if s.Type == TypeInt {
			bits = 32
		}
		n, err := strconv.ParseInt(v, 10, bits)
		if err != nil {
			return "", s.reject(raw, fmt.Sprintf("must be a %d-bit integer", bits))
		}
		if float64(n) < s.min || float64(n) > s.max {
			return "", s.reject(raw, s.bounds())
		}
		v = strconv.FormatInt(n, 10)
	case TypeDouble:
		f, err := strconv.ParseFloat(v, 64)
		if err != nil || math.IsNaN(f) {
			return "", s.reject(raw, "must be a number")
		}
		if f < s.min || f > s.max {
			return "", s.reject(raw, s.bounds())
		}
	case TypeString:
		if s.allowed != nil && !slices.Contains(s.allowed, v) {
			return "", s.reject(raw, "must be one of "+strings.Join(s.allowed, ", "))
		}
	case TypeList:
		elements := SplitList(v)
		for _, e := range elements {
			if s.allowed != nil && !slices.Contains(s.allowed, e) {
				return "", s.reject(raw, "may hold only "+strings.Join(s.allowed, ", "))
			}
		}
		v = strings.Join(elements, ",")
	}
	if s.check != nil {
		if err := s.check(v); err != nil {
			return "", s.reject(raw, err.Error())
		}
	}
	return v, nil
}

// Accept is Parse, but also rejects values that this version does not support.
func (s *Setting) Accept(raw string) (string, error) {
	v, err := s.Parse(raw)
	if err != nil {
		return "", err
	}
	if !s.Honoured && s.NoEffect == "" && !s.isDefault(v) {
		return "", fmt.Errorf("%w: %s: %q is not supported yet, only the default %q is", ErrInvalidConfig, s.Name, raw, s.Default)
	}
	return v, nil
}

func (s *Setting) isDefault(canonical string) bool {
	if s.Type == TypeDouble {
		a, _ := strconv.ParseFloat(canonical, 64)
		b, _ := strconv.ParseFloat(s.Default, 64)
		return a == b
	}
	return canonical == s.Default
}

func (s *Setting) reject(raw, reason string) error {
	return fmt.Errorf("%w: %s: %q: %s", ErrInvalidConfig, s.Name, raw, reason)
}

func (s *Setting) bounds() string {
	if math.IsInf(s.max, 1) {
		return fmt.Sprintf("must be at least %v", s.min)
	}
	return fmt.Sprintf("must be from %v to %v", s.min, s.max)
}

// AcceptSetting checks a value that a client sets on a topic and returns its canonical form. Errors wrap ErrInvalidConfig.
func AcceptSetting(name, raw string) (string, error) {
	s, ok := LookupSetting(name)
	if !ok {
		return "", fmt.Errorf("%w: %q is not a topic config%s", ErrInvalidConfig, name, redpandaHint(name))
	}
	return s.Accept(raw)
}

// SplitList returns the elements of a list value in order, each once, without the space around them.
func SplitList(value string) []string {
	var l []string
	seen := map[string]struct{}{} // lists of throttled replicas are long
	for e := range strings.SplitSeq(value, ",") {
		e = strings.TrimSpace(e)
		if _, duplicate := seen[e]; e == "" || duplicate {
			continue
		}
		seen[e] = struct{}{}
		l = append(l, e)
	}
	return l
}
