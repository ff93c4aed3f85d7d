package recordcmd

import (
	"regexp"
	"strings"

	"cordwood/cmd/cordwood/internal/cli"
)

// This file warns about flags of consume that are valid, but probably do something else than the user meant.

// formatModifier matches rpk's %v{hex} or %h{%k=%v}, and not a brace that starts a JSON object.
var formatModifier = regexp.MustCompile(`%[a-zA-Z]\{[a-z%][^}]*\}`)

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
