//go:build integration

package loops

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// franz-go refuses a group id above 16,382 bytes, but releases up to 0.8.0 consumed with any that a node accepts.
func TestConsumersAcceptTheLongestGroupID(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{Settings: "groups: { initial_rebalance_delay: 10ms }"})
	c.CreateTopicOn("t", [][]int32{{1}})
	records := []*kgo.Record{{Topic: "t", Value: []byte("first")}, {Topic: "t", Value: []byte("second")}}
	require.NoError(t, c.Client().ProduceSync(t.Context(), records...).FirstErr())

	script := filepath.Join(t.TempDir(), "kafka-console-consumer.sh")
	require.NoError(t, os.Symlink(e2e.Binary(t), script))
	commands := map[string][]string{
		e2e.Binary(t): {"consume", "t", "-b", c.Seeds()[0]},
		script:        {"--bootstrap-server", c.Seeds()[0], "--topic", "t"},
	}
	for program, args := range commands {
		for _, length := range []int{16_382, 16_383, 32_767} {
			name := filepath.Base(program)
			group := name + strings.Repeat("g", length-len(name))
			readOne := slices.Concat(args, []string{"--group", group, "--from-beginning", "--max-messages", "1"})
			require.Equal(t, "first\n", e2e.Exec(t, program, readOne...).Stdout, "%s with %d bytes", name, length)
			described, err := c.Admin().DescribeGroups(t.Context(), group)
			require.NoError(t, err)
			require.EqualValues(t, 1, described[0].Partitions[0].Committed, "%s with %d bytes", name, length)
			require.Equal(t, "second\n", e2e.Exec(t, program, readOne...).Stdout, "%s with %d bytes", name, length)
		}
	}
}
