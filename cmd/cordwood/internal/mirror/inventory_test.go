package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/access"
	"cordwood/transport/client"
)

func TestVerdictsOnGroupOffsets(t *testing.T) {
	const none = -1
	for name, c := range map[string]struct {
		source, target    int64
		promoted, running bool
		want              Verdict
	}{
		"equal":                         {source: 5, target: 5, want: VerdictEqual},
		"lowered to the end":            {source: 99, target: 10, promoted: true, want: VerdictEqual},
		"behind a running copier":       {source: 5, target: 4, running: true, want: VerdictLagging},
		"new to a running copier":       {source: 5, target: none, running: true, want: VerdictLagging},
		"behind without a copier":       {source: 5, target: 4, want: VerdictDifferent},
		"ahead before the promotion":    {source: 5, target: 6, running: true, want: VerdictDifferent},
		"ahead after the promotion":     {source: 5, target: 6, promoted: true, want: VerdictEqual},
		"beyond the log end":            {source: 5, target: 13, promoted: true, want: VerdictDifferent},
		"at the grown log end":          {source: 5, target: 12, promoted: true, want: VerdictEqual},
		"behind after the promotion":    {source: 5, target: 4, promoted: true, running: true, want: VerdictDifferent},
		"missing at offset 0, promoted": {source: 0, target: none, promoted: true, want: VerdictDifferent},
	} {
		var target []logcopy.GroupOffset
		if c.target != none {
			target = append(target, logcopy.GroupOffset{Group: "g", Topic: "new", Offset: c.target})
		}
		topic := &TopicComparison{Name: "new", Source: "old", Promoted: c.promoted, Partitions: []PartitionComparison{{End: 10}}}
		comparison := newOffsetComparison(target, []*TopicComparison{topic}, c.running)
		comparison.ends = map[client.TopicPartition]int64{{Topic: "new"}: 12}
		got, _ := comparison.compare(logcopy.GroupOffset{Group: "g", Topic: "old", Offset: c.source})
		require.Equal(t, c.want, got, name)
	}
}

func TestPrefixedACLOfARenamedTopic(t *testing.T) {
	acl := access.Rule{Principal: "User:a", Kind: kmsg.ACLResourceTypeTopic, Name: "pay", Pattern: kmsg.ACLResourcePatternTypePrefixed}
	literal := acl
	literal.Name, literal.Pattern = "money", kmsg.ACLResourcePatternTypeLiteral
	names := map[string]string{"pay-in": "pay-new", "pay-out": "money", "log": "logs"}
	require.Equal(t, "money", uncoveredByRename(acl, names, []access.Rule{acl}))
	require.Empty(t, uncoveredByRename(acl, names, []access.Rule{literal}))
}

func TestLagIsADifferenceOnlyWithoutACopier(t *testing.T) {
	w := newVerifyWorld(t, "delete")
	w.write("a=1")
	w.source.write("b=1")
	records, err := w.Verify(t.Context(), nil, 1, new(logcopy.Meter))
	require.NoError(t, err)
	stuck := Item{"topic", "t", VerdictDifferent, "it is behind its source, and no copier is running"}
	w.State.ReportedAt = 1
	for now, listed := range map[int64]bool{1: false, 3_600_000: true} {
		w.State.Now = now
		items, err := w.Inventory(t.Context(), records, nil)
		require.NoError(t, err)
		if listed {
			require.Contains(t, items, stuck)
		} else {
			require.NotContains(t, items, stuck)
		}
	}
}
