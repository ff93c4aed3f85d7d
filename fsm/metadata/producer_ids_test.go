package metadata

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNextProducerIDFloor(t *testing.T) {
	clock := ProducerIDFloorAt(1_800_000_000_000)
	year := ProducerIDFloorAt(365 * 24 * 3600 * 1000)
	for name, c := range map[string]struct {
		next   int64
		random uint64
		want   int64
	}{
		"behind the clock":   {clock - 1, 7, clock},
		"a few blocks ahead": {clock + 3000, 7, clock},
		"a year ahead":       {clock + year, 7, clock + year + 1<<32 + 7},
		"the longest skip":   {clock + year, math.MaxUint64, clock + year + 1<<32 + 1<<38 - 1},
		"no ids to spare":    {math.MaxInt64 - 1<<32, 7, clock},
	} {
		require.Equal(t, c.want, (&Image{nextPID: c.next}).NextProducerIDFloor(clock, c.random), name)
	}
}
