package servercmd

import (
	"log/slog"
	"math"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/configs"
)

func TestNodeFitsIntoContainer(t *testing.T) {
	t.Setenv("GOGC", "100")
	t.Cleanup(func() { debug.SetMemoryLimit(math.MaxInt64) })
	load := func() *configs.Config {
		c, _, err := configs.Load("", nil, nil)
		require.NoError(t, err)
		return c
	}
	roomy := load()
	applyMemoryLimit(roomy, 64<<30, slog.New(slog.DiscardHandler))
	require.Equal(t, load().Limits, roomy.Limits, "settings are only lowered")
	require.EqualValues(t, 64<<30/100*heapShare, debug.SetMemoryLimit(-1))

	small := load()
	applyMemoryLimit(small, 1<<30, slog.New(slog.DiscardHandler))
	require.Less(t, small.Limits.InflightBytes, configs.ByteSize(256<<20))
	require.Less(t, small.Limits.RequestMaxBytes, small.Limits.InflightBytes)

	none := load()
	applyMemoryLimit(none, 0, slog.New(slog.DiscardHandler))
	require.Equal(t, load().Limits, none.Limits)
}
