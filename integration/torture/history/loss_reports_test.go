package history

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUnexplainedLossReportFailsOnlyARunThatKnowsAllFaults(t *testing.T) {
	for _, c := range []struct {
		known, unexplained bool
		version, exit      int
	}{{true, true, 6, ExitLost}, {true, false, 6, ExitOK}, {false, true, 4, ExitOK}} {
		for _, key := range []int{0, OffsetsKey} {
			h := Generate(Shape{Seed: 1, Ops: 50})
			h.Header.AllFaultsKnown = c.known
			h.Losses = []Loss{{Key: key, To: 1, Unexplained: c.unexplained}}
			var file bytes.Buffer
			require.NoError(t, Write(&file, h))
			read, err := Read(&file)
			require.NoError(t, err)
			require.Equal(t, []int{c.version, c.exit}, []int{read.Header.Version, Check(read).Exit}, "%+v, key %d", c, key)
		}
	}
}
