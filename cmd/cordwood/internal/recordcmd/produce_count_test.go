package recordcmd

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestProduceRetriesALeaderThatDoesNotKnowTheTopicYet(t *testing.T) {
	require.True(t, neverWritten(kerr.UnknownTopicOrPartition))
	require.True(t, neverWritten(kerr.UnknownTopicID), "its equivalent since Produce v13")
	require.False(t, neverWritten(kerr.RequestTimedOut))
}
