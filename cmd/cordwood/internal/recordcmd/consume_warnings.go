package recordcmd

import (
	"regexp"
	"strings"
	"time"

	"cordwood/cmd/cordwood/internal/cli"
)

// This file warns about flags of consume that are valid, but probably do something else than the user meant.

var (
	digitsAfterAt = regexp.MustCompile(`^@\d+$`)
	zonelessTime  = regexp.MustCompile(`^@\d{4}-\d\d-\d\d(T[\d:.]+)?$`)
	// formatModifier matches rpk's %v{hex} or %h{%k=%v}, and not a brace that starts a JSON object.
	formatModifier = regexp.MustCompile(`%[a-zA-Z]\{[a-z%][^}]*\}`)
)

// warnOfTime checks a position of the form @TIME.
func warnOfTime(a *cli.App, flag, text string, at cli.StartAt, now time.Time) {
	if at.Kind != '@' {
		return
	}
	moment := time.UnixMilli(at.Delta).In(now.Location())
	_, zoneOffset := moment.Zone()
	utc := moment.UTC().Format(time.RFC3339)
	switch {
	case digitsAfterAt.MatchString(text) && at.Delta > 0 && at.Delta < maxUnixSeconds:
		a.Note("warning: %s %s is %s, because the number counts milliseconds; for seconds write %[2]s000", flag, text, utc)
	case zonelessTime.MatchString(text) && zoneOffset != 0:
		a.Note("warning: %s %s has no zone, so it is %s; for local time write @%s%s",
			flag, text, utc, strings.TrimSuffix(utc, "Z"), moment.Format("-07:00"))
	case moment.After(now):
		a.Note("warning: %s %s is %s, which is in the future, so it stands for the current end", flag, text, utc)
	}
}

// warnOfOffset checks an absolute offset against what it has been clamped to in each partition.
func warnOfOffset(a *cli.App, flag string, at cli.StartAt, clamped map[int32]int64) {
	if at.Kind != 'a' {
		return
	}
	above, below := 0, 0
	for _, offset := range clamped {
		switch {
		case at.Delta > offset:
			above++
		case at.Delta < offset:
			below++
		}
	}
	switch {
	case above == len(clamped):
		a.Note("warning: %s %d is beyond the end of every partition, so it stands for the current end; a time is written @TIME",
			flag, at.Delta)
	case below == len(clamped) && at.Delta > 0:
		a.Note("warning: %s %d has been deleted from every partition, so it stands for the beginning", flag, at.Delta)
	}
}

func warnOfFormat(a *cli.App, format string) {
	modifier := formatModifier.FindString(format)
	switch {
	case format == "":
	case a.Output != "table":
		a.Note("warning: -f replaces -o %s", a.Output)
	case !strings.ContainsAny(format, `%\`):
		a.Note("warning: -f %s has no %% letter, so it prints only that text for each record; for JSON write -o json", format)
	case modifier != "":
		a.Note("warning: -f has no modifiers, so the braces of %s are printed as they are", modifier)
	}
}
