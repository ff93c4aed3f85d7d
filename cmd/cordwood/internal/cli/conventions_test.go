package cli

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestConfigsTakeUnits(t *testing.T) {
	for _, c := range []struct{ in, want, hint string }{
		{in: "retention.ms=7d", want: "retention.ms=604800000"},
		{in: "segment.ms=1h30m", want: "segment.ms=5400000"},
		{in: "retention.bytes=2 GiB", want: "retention.bytes=2147483648"},
		{in: "leader.replication.throttled.rate=10MiB/s", want: "leader.replication.throttled.rate=10485760"},
		{in: "retention.ms=-1"}, {in: "retention.ms=1000"}, {in: "compression.type=4x"}, {in: "retention.ms"},
		{in: "retention.ms=7days", hint: "write 500ms, 30s, 5m, 12h or 7d"},
		{in: "retention.ms=1500us", hint: "whole number of milliseconds"},
		{in: "retention.bytes=1GB", hint: "write 1GiB or 1073741824"},
		{in: "retention.bytes=7d", hint: "is not a size"},
	} {
		var notes bytes.Buffer
		if c.want == "" {
			c.want = c.in
		}
		require.Equal(t, []string{c.want}, (&App{Err: &notes}).ConvertUnits([]string{c.in}))
		require.Contains(t, notes.String(), c.hint)
		require.Equal(t, c.hint == "", notes.Len() == 0, c.in)
	}
}

func TestProgressIsPlainLinesWithoutATerminal(t *testing.T) {
	var notes bytes.Buffer
	p := (&App{Err: &notes}).NewProgress(time.Hour)
	p.Update(0.1, "too early")
	p.interval = 0
	p.Update(0.5, "half")
	p.Clear()
	require.Equal(t, "half\n", notes.String())
}
