package access

import (
	"strconv"
	"strings"
	"unicode"
)

// HasHiddenCharacters reports whether a name or principal would print like a different one: it begins or ends with a space, or has a
// space or format character from outside ASCII. Names are compared exactly, so an ACL with such a name misses the one that it resembles.
func HasHiddenCharacters(name string) bool {
	user := strings.TrimPrefix(name, userPrefix)
	hidden := func(r rune) bool { return r > unicode.MaxASCII && unicode.In(r, unicode.Z, unicode.Cf) }
	return strings.Trim(user, " ") != user || strings.ContainsFunc(name, hidden)
}

// DisplayName returns a name or principal as it is, or quoted and escaped if it has hidden characters.
func DisplayName(name string) string {
	if HasHiddenCharacters(name) {
		return strconv.Quote(name)
	}
	return name
}
