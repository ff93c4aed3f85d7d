package configs

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"
)

// Warnings lists problems that do not make the configuration invalid, such as Kafka variables that have no effect.
func (s *Sources) Warnings() []ValidationError { return s.warnings }

// MissingFiles lists the settings that name a file which does not exist. These are not errors: the configuration may be
// meant for another machine.
func (s *Sources) MissingFiles() []ValidationError {
	var out []ValidationError
	for _, set := range s.Changed() {
		if !strings.HasSuffix(set.Key.Unit, "path") || set.Key.Name == keyDataDir || set.Value == "" || strings.Contains(set.Value, "://") {
			continue
		}
		if _, err := os.Stat(set.Value); err != nil {
			out = append(out, s.errorAt(set.Key.Name, fmt.Sprintf("%q: %s", set.Value, readErrorText(err))))
		}
	}
	return out
}

// variableReference matches $NAME, ${NAME} and $(NAME).
var variableReference = regexp.MustCompile(`\$[{(]?[A-Za-z_]`)

// UnexpandedValues lists the settings with a variable or a leading ~. A shell would replace those, but a node takes them literally.
func (s *Sources) UnexpandedValues() []ValidationError {
	var out []ValidationError
	for _, set := range s.Changed() {
		isPath := strings.HasSuffix(set.Key.Unit, "path") || strings.HasSuffix(set.Key.Unit, "directory")
		switch {
		case set.Key.Name == "access.principal_rules": // there, a $ belongs to a regular expression
		case variableReference.MatchString(set.Value):
			out = append(out, s.errorAt(set.Key.Name,
				fmt.Sprintf("%q is taken literally: variables are not expanded; write the value, or set %s to it", set.Value, set.Key.Env())))
		case isPath && strings.HasPrefix(set.Value, "~"):
			out = append(out, s.errorAt(set.Key.Name,
				fmt.Sprintf("%q is taken literally: ~ is not the home directory here; write the full path", set.Value)))
		}
	}
	return out
}

// ShortRetention is the time below which a retention is most likely a number without its unit.
const ShortRetention = time.Minute

// RetentionWarnings lists the limits that are 0, which is easily mistaken for "no limit", and the times below ShortRetention.
func RetentionWarnings(cfg *Config, src *Sources) []ValidationError {
	var out []ValidationError
	warnIfShort := func(key, kept string, d Duration) {
		if d > 0 && d.Std() < ShortRetention {
			out = append(out, src.errorAt(key, fmt.Sprintf("keeps %s for only %s; write a unit, as in 7d", kept, d)))
		}
	}
	warnIfShort("storage.retention_ms", "records", cfg.Storage.RetentionMS)
	warnIfShort("groups.offsets_retention", "the offsets of a group without members", cfg.Groups.OffsetsRetention)
	if cfg.Storage.RetentionMS == 0 {
		out = append(out, src.errorAt("storage.retention_ms", "0 deletes every record at the next retention check; -1 means no limit"))
	}
	if cfg.Storage.RetentionBytes == 0 {
		out = append(out, src.errorAt("storage.retention_bytes", "0 deletes every record at the next retention check; -1 means no limit"))
	}
	if cfg.Groups.OffsetsRetention == 0 {
		out = append(out, src.errorAt("groups.offsets_retention",
			"0 deletes the offsets of every group without members at the next check; use a long duration to keep them"))
	}
	return out
}
