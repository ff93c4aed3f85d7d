package copycmd

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
)

func TestTheLagBeforeAFailoverIsUnknownUnlessItWasMeasured(t *testing.T) {
	m := &metadata.MirrorSummary{Topics: []metadata.MirrorTopicSummary{
		{Name: "a", MirrorLag: metadata.MirrorLag{Partitions: 1, LagOffsets: 3}},
		{Name: "b", MirrorLag: metadata.MirrorLag{Partitions: 2, LagOffsets: 4}},
		{Name: "new", MirrorLag: metadata.MirrorLag{Partitions: 1, InitialPartitions: 1}},
	}}
	require.Contains(t, lastKnownLag(m, []string{"a", "b"}), "the lag was 7 ")
	require.Equal(t, cli.UnknownAmount, lastKnownLag(m, nil))
	require.Equal(t, cli.UnknownAmount, lastKnownLag(m, []string{"other"}))
}
