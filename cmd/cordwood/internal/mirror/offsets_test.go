package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/logcopy"
)

// Offsets that are committed too early make a consumer skip records after a failover.
func TestGroupOffsetsWaitForTheirRecords(t *testing.T) {
	var p *partition
	var m *measurement
	var watermark *logcopy.Listed
	for name, c := range map[string]struct {
		change         func()
		held, hopeless bool
	}{
		"caught up":               {change: func() {}},
		"one record behind":       {change: func() { watermark.Offset = 11 }, held: true},
		"open transaction":        {change: func() { m.stable[0].Offset = 9 }, held: true},
		"target does not respond": {change: func() { m.stable[0].Err = kerr.RequestTimedOut }, held: true},
		"new source leader":       {change: func() { watermark.LeaderEpoch = 4 }, held: true},
		"source does not respond": {change: func() { watermark.Err = kerr.RequestTimedOut }, held: true, hopeless: true},
		"diverged":                {change: func() { p.haltDiverged() }, held: true, hopeless: true},
		"source topic deleted":    {change: func() { m.partitions = nil }, held: true, hopeless: true},
		"partition created since": {change: func() { m.partitions = append(m.partitions, &partition{}) }},
	} {
		p, watermark = following(), &logcopy.Listed{Item: logcopy.Item{LeaderEpoch: 3}, Offset: 10}
		m = &measurement{partitions: []*partition{p}, stable: []*logcopy.Listed{{Offset: 10}}}
		c.change()
		holder, hopeless := new(copier).holdsBack(&snapshot{watermarks: map[*partition]*logcopy.Listed{p: watermark}}, m)
		require.Equal(t, c.held, holder != nil, name)
		require.Equal(t, c.hopeless, hopeless, name)
	}
}
