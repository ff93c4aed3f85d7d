package avrojson

import (
	"fmt"
	"math/big"
	"regexp"
	"time"
)

// timeType is a logical type that counts units since 1970, or since midnight.
type timeType struct {
	kind   string
	unit   time.Duration
	layout string
	inDay  bool
}

const (
	day      = 24 * time.Hour
	dateTime = "2006-01-02T15:04:05"
)

var timeTypes = map[string]timeType{
	"date":                   {kind: "int", unit: day, layout: time.DateOnly},
	"time-millis":            {kind: "int", unit: time.Millisecond, layout: "15:04:05.000", inDay: true},
	"time-micros":            {kind: "long", unit: time.Microsecond, layout: "15:04:05.000000", inDay: true},
	"timestamp-millis":       {kind: "long", unit: time.Millisecond, layout: dateTime + ".000Z07:00"},
	"timestamp-micros":       {kind: "long", unit: time.Microsecond, layout: dateTime + ".000000Z07:00"},
	"timestamp-nanos":        {kind: "long", unit: time.Nanosecond, layout: dateTime + ".000000000Z07:00"},
	"local-timestamp-millis": {kind: "long", unit: time.Millisecond, layout: dateTime + ".000"},
	"local-timestamp-micros": {kind: "long", unit: time.Microsecond, layout: dateTime + ".000000"},
	"local-timestamp-nanos":  {kind: "long", unit: time.Nanosecond, layout: dateTime + ".000000000"},
}

// The years 0 to 9999, in seconds since 1970.
const firstSecond, lastSecond = -62_167_219_200, 253_402_300_799

// format returns the text for a count of units. A time of day outside the day has none, nor has a year without four digits.
func (t timeType) format(units int64) (text string, ok bool) {
	var seconds, nanos int64
	if t.unit == day {
		seconds = units * int64(day/time.Second) // a date has 32 bits
	} else {
		perSecond := int64(time.Second / t.unit)
		seconds, nanos = units/perSecond, units%perSecond*int64(t.unit)
	}
	if seconds <= firstSecond && nanos < 0 || seconds < firstSecond || seconds > lastSecond {
		return "", false
	}
	if t.inDay && (units < 0 || units >= int64(day/t.unit)) {
		return "", false
	}
	return time.Unix(seconds, nanos).UTC().Format(t.layout), true
}

var (
	layoutFraction = regexp.MustCompile(`\.0+`)
	// belowNanosecond matches digits that time.Parse would drop.
	belowNanosecond = regexp.MustCompile(`[.,]\d{9}0*[1-9]`)
)

func (t timeType) example() string {
	return time.Date(2027, 1, 31, 14, 30, 0, 0, time.UTC).Format(t.layout)
}

// parse is the reverse of format. The fraction may have any length.
func (t timeType) parse(text string) (int64, error) {
	at, err := time.Parse(layoutFraction.ReplaceAllString(t.layout, ""), text)
	if err != nil {
		return 0, fmt.Errorf("%.40q is not valid; write it like %q", text, t.example())
	}
	seconds := at.Unix()
	if t.inDay {
		seconds -= firstSecond
	}
	nanos := new(big.Int).Mul(big.NewInt(seconds), big.NewInt(int64(time.Second)))
	nanos.Add(nanos, big.NewInt(int64(at.Nanosecond())))
	units, rest := new(big.Int).QuoRem(nanos, big.NewInt(int64(t.unit)), new(big.Int))
	switch {
	case rest.Sign() != 0 || belowNanosecond.MatchString(text):
		return 0, fmt.Errorf("%.40q is more precise than the type's unit, %s", text, t.unit)
	case !units.IsInt64():
		return 0, fmt.Errorf("%.40q is out of range", text)
	}
	return units.Int64(), nil
}
