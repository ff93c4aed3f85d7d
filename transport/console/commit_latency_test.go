package console

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

func TestHeadlineLatencyIsThatOfTheTopicsBeingWritten(t *testing.T) {
	topic := func(rule metadata.CommitRule) client.Topic {
		return client.Topic{Name: string(rule), Partitions: []client.Partition{{Info: metadata.PartitionInfo{Rule: rule}}}}
	}
	p := &snapshot{view: &client.View{Topics: []client.Topic{topic(metadata.RuleISR), topic(metadata.RuleQuorum)}}}
	headline := func(rates map[string]float64) []any {
		millis, rule := p.commitLatency(&Now{Cluster: Point{ISR: 97, Quorum: 49}, Rates: rates})
		return []any{millis, rule}
	}
	require.Equal(t, []any{49.0, "quorum"}, headline(map[string]float64{"quorum": 1}))
	require.Equal(t, []any{97.0, "isr"}, headline(map[string]float64{"quorum": 1, "isr": 1}))
	require.Equal(t, []any{-1.0, ""}, headline(nil))
}
