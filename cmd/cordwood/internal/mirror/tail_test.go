package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/logcopy"
)

func TestCompareTail(t *testing.T) {
	ending := func(outcome kgo.TransactionEndTry) func(*verifyWorld) {
		return func(w *verifyWorld) {
			w.source.begin("k=1")(outcome)
			w.target.begin("k=1")(kgo.TryCommit)
		}
	}
	writing := func(source, target string) func(*verifyWorld) {
		return func(w *verifyWorld) {
			w.source.write(source)
			w.target.write(target)
			w.source.Compact()
		}
	}
	for name, c := range map[string]struct {
		prepare func(*verifyWorld)
		want    error
	}{
		"prefix":            {writing("a=1 b=1 c=1", "a=1 b=1"), nil},
		"compacted earlier": {writing("a=1 a=2 c=1", "a=1 a=2"), nil},
		"compacted tail":    {writing("a=1 b=1 b=2 c=1", "a=1 b=1"), errTailRemoved},
		"another record":    {writing("a=1 b=2 c=1", "a=1 b=1"), logcopy.ErrDiverged},
		"same outcome":      {ending(kgo.TryCommit), nil},
		"another outcome":   {ending(kgo.TryAbort), logcopy.ErrDiverged},
	} {
		t.Run(name, func(t *testing.T) {
			w := newVerifyWorld(t, "compact")
			c.prepare(w)
			source, target := w.partitions([]string{"t"})
			require.ErrorIs(t, w.compareTail(t.Context(), tail{source: source[0], target: target[0], end: 2}), c.want)
		})
	}
}
