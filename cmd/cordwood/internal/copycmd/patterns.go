package copycmd

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/logcopy"
)

// This file warns of a regular expression that was probably meant as in a shell or in acl add, where orders* is a prefix.

// wildcardPattern matches the patterns that have another reading: names with wildcards, in a list.
var wildcardPattern = regexp.MustCompile(`^[\w./*?|,-]*[*?,][\w./*?|,-]*$`)

// starAfterName matches a * that repeats a character of a name.
var starAfterName = regexp.MustCompile(`[\w/-]\*`)

// wildcardReading returns the regular expression for the other reading of a pattern, or "" if it has none.
func wildcardReading(pattern string) string {
	if !wildcardPattern.MatchString(pattern) {
		return ""
	}
	return strings.NewReplacer(".*", ".*", ".", `\.`, "*", ".*", "?", ".", ",", "|").Replace(pattern)
}

// patternWarning names those of names that only the other reading of a flag's pattern matches. It is "" if there are none.
func patternWarning(flag, pattern string, names []string) string {
	reading := wildcardReading(pattern)
	written, errWritten := logcopy.NewSelection(pattern)
	other, errOther := logcopy.NewSelection(reading)
	if reading == "" || errWritten != nil || errOther != nil {
		return ""
	}
	var missed []string
	for _, name := range names {
		if other.Matches(name) && !written.Matches(name) {
			missed = append(missed, name)
		}
	}
	if len(missed) == 0 {
		return ""
	}
	return fmt.Sprintf("%s '%s' is a regular expression, and does not match %s; '%s' would", flag, pattern, cli.SomeNames(missed), reading)
}

// prefixWarning is patternWarning where the names are not known beforehand.
func prefixWarning(flag, pattern string) string {
	reading := wildcardReading(pattern)
	if reading == "" || !starAfterName.MatchString(pattern) {
		return ""
	}
	return fmt.Sprintf("%s '%s' is a regular expression, in which * repeats one character; for a prefix, write '%s'", flag, pattern, reading)
}

// warnOfTopicPattern is patternWarning for the topics of a cluster. If they cannot be listed, it goes by the pattern alone.
func warnOfTopicPattern(ctx context.Context, a *cli.App, cluster *logcopy.Conn, flag, pattern string) {
	if reading := wildcardReading(pattern); reading == "" || reading == pattern {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cli.LookupBudget)
	defer cancel()
	names, err := cluster.TopicNames(ctx)
	if err != nil {
		a.Warn(prefixWarning(flag, pattern))
		return
	}
	a.Warn(patternWarning(flag, pattern, names))
}
