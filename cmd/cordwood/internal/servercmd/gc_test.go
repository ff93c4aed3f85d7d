package servercmd

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGCPercentFallsAsTheHeapGrows(t *testing.T) {
	for mib, want := range map[uint64]int{0: 200, 128: 200, 129: 175, 200: 125, 256: 100, 257: 75, 64 << 10: 75} {
		require.Equal(t, want, gcPercentFor(mib<<20), "%d MiB", mib)
	}
}
