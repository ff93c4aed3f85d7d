package logcopy

import "regexp"

// Selection is a regular expression that matches whole topic names. The zero value selects all topics.
type Selection struct {
	pattern string
	re      *regexp.Regexp
}

// NewSelection compiles a pattern. An empty one selects all topics.
func NewSelection(pattern string) (Selection, error) {
	if _, err := regexp.Compile(pattern); err != nil || pattern == "" {
		return Selection{}, err
	}
	re, err := regexp.Compile(`^(?:` + pattern + `)$`)
	return Selection{pattern, re}, err
}

// Matches reports whether a topic is selected.
func (s Selection) Matches(name string) bool { return s.re == nil || s.re.MatchString(name) }

func (s Selection) String() string { return s.pattern }
