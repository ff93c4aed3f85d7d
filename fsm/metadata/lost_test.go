package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

func (w *world) giveUp(p record.PartitionID, logStart int64, ranges ...LostRange) *GiveUpRanges {
	r := w.at(p)
	loss := RangeLoss{Partition: p, LeaderEpoch: r.LeaderEpoch, Ranges: ranges, LogStart: logStart}
	return &GiveUpRanges{Broker: w.epoch(r.Leader), Items: []RangeLoss{loss}}
}

func TestGivingUpReportsExactOffsetsOnce(t *testing.T) {
	w := newWorldOf(t, RepairLevel, 1, 2, 3)
	p := w.topic("a", 2, []int32{1, 2, 3})
	before, lost := w.at(p), LostRange{From: 10, End: 20}
	cmd := w.giveUp(p, 0, lost, lost)
	w.index++
	_, d := w.s.Apply(w.index, cmd)
	require.Equal(t, []record.PartitionID{p}, d.Partitions)
	require.Equal(t, []Event{{
		Kind: EventDataLoss, Broker: 1, Partition: p, Topic: "a", Range: &lost,
		Detail: "the damaged records at offsets 10 to 19, of leader epoch 0, are lost: no replica has an intact copy",
	}}, d.Events)
	first, end := d.Events[0].Lost()
	require.Equal(t, lost, LostRange{From: first, End: end})
	want := before.clone()
	want.Lost = []LostRange{lost}
	want.PartitionEpoch++
	require.Equal(t, want, w.at(p))
	require.Equal(t, want.Lost, w.s.Image().PartitionInfo(w.at(p)).Lost)

	w.index++
	r, d := w.s.Apply(w.index, cmd)
	require.Equal(t, []error{nil}, r.Items)
	require.Empty(t, d.Partitions)
	require.Empty(t, d.Events)
}

func TestOnlyCurrentLeaderGivesUpRanges(t *testing.T) {
	lost := LostRange{From: 10, End: 20}
	old := newWorldOf(t, ShareGroupsLevel, 1)
	require.ErrorIs(t, old.apply(old.giveUp(old.topic("a", 1, []int32{1}), 0, lost)).Err, ErrLevel)

	w := newWorldOf(t, RepairLevel, 1, 2, 3)
	p := w.topic("a", 2, []int32{1, 2, 3})
	deposed := w.giveUp(p, 0, lost)
	w.fence(1)
	require.ErrorIs(t, w.one(deposed), ErrFencedLeaderEpoch)
	for name, c := range map[string]struct {
		change func(*GiveUpRanges)
		want   error
	}{
		"follower":     {func(c *GiveUpRanges) { c.Broker = w.epoch(3) }, ErrInvalidRequest},
		"broker epoch": {func(c *GiveUpRanges) { c.Broker.Epoch-- }, ErrStaleBrokerEpoch},
		"partition":    {func(c *GiveUpRanges) { c.Items[0].Partition.Partition++ }, ErrUnknownPartition},
		"empty range":  {func(c *GiveUpRanges) { c.Items[0].Ranges[1].End = 30 }, ErrInvalidRequest},
	} {
		cmd := w.giveUp(p, 0, lost, LostRange{From: 30, End: 40})
		c.change(cmd)
		require.ErrorIs(t, w.one(cmd), c.want, name)
	}
	require.Empty(t, w.at(p).Lost)
}

func TestLostRangesArePrunedAndBounded(t *testing.T) {
	w := newWorldOf(t, RepairLevel, 1)
	p := w.topic("a", 1, []int32{1})
	var all []LostRange
	for i := range int64(maxLostRanges + 3) {
		all = append(all, LostRange{From: 10 * i, End: 10*i + 5})
	}
	require.NoError(t, w.one(w.giveUp(p, 0, all[:2]...)))
	require.NoError(t, w.one(w.giveUp(p, all[0].End, all[2])))
	require.Equal(t, all[1:3], w.at(p).Lost)
	require.NoError(t, w.one(w.giveUp(p, all[0].End, all...)))
	require.Equal(t, all[3:], w.at(p).Lost)
}
