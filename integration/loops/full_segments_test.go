//go:build integration

package loops

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

func TestRestartReadsOnlyWhatIsAboveTheRecoveryPoint(t *testing.T) {
	e2e.Parallel(t)
	const mib = 48
	c := e2e.Start(t, 1, harness.Options{Production: true})
	n := c.Node(1)
	c.CreateTopicOn("full", [][]int32{{1}})
	produceMiB(t, c, "full", mib)
	start := func() (bytesRead int64) {
		require.NoError(t, errors.Join(n.Start(), n.WaitReady(e2e.Context(t, e2e.LongWait))))
		counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.Pid()))
		require.NoError(t, err)
		_, err = fmt.Sscanf(string(counters), "rchar: %d", &bytesRead)
		require.NoError(t, err)
		return bytesRead
	}

	require.NoError(t, n.Stop(e2e.LongWait))
	require.Less(t, start(), int64(2<<20))
	produceMiB(t, c, "full", 1)
	require.NoError(t, n.Kill())
	require.Less(t, start(), int64(8<<20))
	timeConsumer(t, c, "full", 0, (mib+1)*recordsPerMiB)
}
