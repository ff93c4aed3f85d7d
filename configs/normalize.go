package configs

import (
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// maxMillis is the longest Duration in milliseconds, about 292 years.
const maxMillis = math.MaxInt64 / int64(time.Millisecond)

// normalize converts the usual spellings of a value, from any source, to the one that parse accepts. It leaves invalid values
// for parse or validate to report.
func (k Key) normalize(s string) string {
	if k.Name == keyDataDir {
		return s // a node may already have data under a name that ends in a carriage return
	}
	trimmed := strings.TrimSpace(s)
	switch {
	case k.Name == "inter_broker_listener":
		return strings.ToLower(trimmed)
	case k.Name == keyRoles:
		return canonicalRoles(s)
	case k.Name == "topics.cleanup_policy":
		return strings.Join(commaList(strings.ToLower(s)), ",")
	case k.Name == "topics.min_acks" && trimmed == "-1":
		return "all"
	case strings.HasSuffix(k.Name, ".login.mechanisms"):
		return strings.ToUpper(trimmed)
	case k.kind == durationType:
		return k.normalizeDuration(normalizeInteger(trimmed))
	case k.kind == sizeType:
		for _, u := range sizeUnits[:4] {
			if number, ok := strings.CutSuffix(strings.ToLower(trimmed), strings.ToLower(u.name)); ok {
				return number + u.name
			}
		}
	case k.kind.Kind() == reflect.Bool:
		switch strings.ToLower(trimmed) {
		case "true", "yes", "on":
			return "true"
		case "false", "no", "off":
			return "false"
		}
	case k.kind == listType || k.kind.Kind() == reflect.String:
		for choice := range strings.FieldsSeq(k.choices) {
			if strings.EqualFold(choice, trimmed) {
				return choice
			}
		}
		return strings.TrimRight(s, "\r\n")
	}
	return normalizeInteger(trimmed)
}

// value returns the normalized text of a variable or flag; for a list, its normalized entries.
func (k Key) value(s string) (any, error) {
	if k.kind == listType {
		list := splitList(s)
		for i := range list {
			list[i] = k.normalize(list[i])
		}
		return list, nil
	}
	s = k.normalize(s)
	return s, k.check(s)
}

// normalizeDuration adds the unit where it is not a guess: the key names it, or the number is 0.
func (k Key) normalizeDuration(s string) string {
	n, err := strconv.ParseInt(s, 10, 64)
	switch {
	case err != nil || n < 0 || n > 0 && !strings.HasSuffix(k.Name, "_ms"):
		return s
	case n > maxMillis && k.Also != "": // Kafka writes "never" as Long.MAX_VALUE
		return k.Also
	}
	return strconv.FormatInt(min(n, maxMillis), 10) + "ms"
}

// normalizeInteger converts YAML's 0x10, 0o20 and 1_000 to decimal. As in YAML 1.2, a leading zero does not mean octal.
func normalizeInteger(s string) string {
	if n, err := strconv.ParseInt(strings.ReplaceAll(s, "_", ""), 10, 64); err == nil {
		return strconv.FormatInt(n, 10)
	}
	if n, err := strconv.ParseInt(s, 0, 64); err == nil {
		return strconv.FormatInt(n, 10)
	}
	return s
}
