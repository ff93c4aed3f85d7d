package logcopy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConfigsOfOlderKafkaAreTranslated(t *testing.T) {
	const before, after, never = "message.timestamp.before.max.ms", "message.timestamp.after.max.ms", "9223372036854775807"
	type values = map[string]string
	defaults := values{before: never, after: "3600000", "segment.bytes": "1073741824"}
	for name, c := range map[string]struct{ source, want values }{
		"default of 2.8":    {values{timestampDifference: never}, values{after: never}},
		"limit of 2.8":      {values{timestampDifference: "5"}, values{before: "5", after: "5"}},
		"both names in 3.9": {values{timestampDifference: "5", before: "7", after: never}, values{before: "7", after: "5"}},
		"small segments":    {values{"segment.bytes": "1024"}, values{"segment.bytes": "1048576"}},
	} {
		got, ignored := Configs{Values: c.source, Overrides: []string{timestampDifference}}.Portable(defaults)
		require.Equal(t, c.want, got, name)
		require.Empty(t, ignored, name)
	}
}
