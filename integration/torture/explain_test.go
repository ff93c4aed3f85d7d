package torture

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/torture/history"
)

func TestEveryPlantedAnomalyIsExplainedWithAnOffset(t *testing.T) {
	for _, kind := range history.Kinds {
		h := history.Generate(history.Shape{Seed: 1, Transactions: true})
		require.NoError(t, history.Plant(kind, h, rand.New(rand.NewPCG(1, 0))), kind)
		explained := map[history.Kind]Explanation{}
		for _, e := range Explain(&Result{History: h, Report: history.Options{WW: true}.Check(h)}) {
			explained[e.Kind] = e
		}
		require.Equal(t, kind.Meaning(), explained[kind].Meaning, kind)
		if kind != history.SentTwice { // the second send is ignored, so it has no offset
			require.GreaterOrEqual(t, explained[kind].Examples[0].Offset, int64(0), kind)
		}
	}
}

func TestExplanationShowsViolationsAndOffsetsFirst(t *testing.T) {
	r := &Result{
		History: &history.History{Header: history.Header{Topics: []history.Topic{{Name: "t"}}, Keys: []history.Key{{}, {Partition: 1}}}},
		Report: history.Report{Anomalies: []history.Anomaly{
			{Kind: history.Unseen, Count: 2, Allowed: 1, Examples: []history.Example{{Text: "a"}, {Offsets: []int64{3}, Allowed: "acks=1"}}},
			{Kind: history.Unseen, Key: 1, Count: 1, Examples: []history.Example{{Offsets: []int64{7}, Text: "b"}}},
		}},
	}
	require.Equal(t, []Explanation{{Kind: history.Unseen, Count: 3, Allowed: 1, Meaning: history.Unseen.Meaning(),
		Examples: []Occurrence{{Partition: "t/1", Offset: 7, Text: "b"}, {Partition: "t/0", Offset: -1, Text: "a"}}}}, Explain(r))
}
