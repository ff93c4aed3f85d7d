package torture

import (
	"math"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/torture/history"
	"cordwood/logstore/record"
)

func TestSegmentsRestOnReplicasAndNotOnConfigs(t *testing.T) {
	const expiring, compacted = 0, 1
	whole := []history.Batch{{Base: 0, Last: 1, Values: []int64{1, 2}}, {Base: 2, Last: 2, Control: true}}
	for name, c := range map[string]struct {
		replicas []history.Copy
		want     [3]string // rolled, expired, compacted
	}{
		"no disks":      {nil, [3]string{"unknown", "unknown", "unknown"}},
		"old history":   {[]history.Copy{{Key: expiring}}, [3]string{"unknown", "no", "no"}},
		"one segment":   {[]history.Copy{{Key: expiring, Segments: 1}, {Key: compacted, Segments: 1}}, [3]string{"no", "no", "no"}},
		"only rolled":   {[]history.Copy{{Key: compacted, Segments: 2, Batches: whole}}, [3]string{"yes", "no", "no"}},
		"expired":       {[]history.Copy{{Key: expiring, Segments: 1, Start: 7}}, [3]string{"yes", "yes", "no"}},
		"batch emptied": {[]history.Copy{{Key: compacted, Segments: 2, Batches: []history.Batch{{}}}}, [3]string{"yes", "no", "yes"}},
	} {
		s := segmentsOf(&history.History{Copies: c.replicas, Header: history.Header{
			Topics: []history.Topic{{Retains: retainedOffsets}, {Compact: true}}, Keys: []history.Key{{Topic: expiring}, {Topic: compacted}}}})
		require.Equal(t, c.want, [3]string{s.Rolled.Happened, s.Expired.Happened, s.Compacted.Happened}, name)
	}
}

func TestRetentionKeepsTwiceWhatTheCheckerReliesOn(t *testing.T) {
	largest := record.NewBatch(0, record.NewRecord{Value: []byte(strconv.Itoa(math.MaxInt32))})
	require.GreaterOrEqual(t, retentionBytes/max(len(largest), len(record.NewEpochMarker(1))), 2*retainedOffsets)
}
