package broker

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

func TestTakesOnlyRequestedIntactBatchesFromConsumerFetch(t *testing.T) {
	a, b, c := record.NewFiller(0, 9, 3), record.NewFiller(10, 19, 3), record.NewFiller(20, 29, 3)
	flipped := slices.Clone(b)
	flipped[len(b)-1] ^= 1
	q := partition.RepairRequest{From: 5, End: 20, Epoch: 3}
	for name, x := range map[string]struct{ fetched, want []byte }{
		"beyond the end": {slices.Concat(a, b, c), slices.Concat(a, b)},
		"partial batch":  {slices.Concat(a, b[:20]), a},
		"damaged":        {slices.Concat(a, flipped), a},
		"gap":            {slices.Concat(a, c), a},
		"other epoch":    {slices.Concat(a, record.NewFiller(10, 19, 4)), a},
		"late start":     {b, []byte{}},
	} {
		require.Equal(t, x.want, requestedBatches(x.fetched, q), name)
	}
}
