package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMirrorSummaryStates(t *testing.T) {
	const now = 1_000_000
	behind := func(lag, syncedAt int64) MirrorProgress {
		return MirrorProgress{Behind: true, Lag: lag, SyncedAt: syncedAt}
	}
	type figures struct {
		state           string
		lag, lagSeconds int64
		silent          bool
		heldSeconds     int64
		problems        int
	}
	for name, c := range map[string]struct {
		change func(m *Mirror, p *MirrorPartition)
		want   figures
	}{
		"idle": {func(*Mirror, *MirrorPartition) {}, figures{state: MirrorInSync, lagSeconds: 2}},
		"busy": {func(_ *Mirror, p *MirrorPartition) { p.MirrorProgress = behind(9, now-30_000) },
			figures{state: MirrorInSync, lag: 9, lagSeconds: 30}},
		"slow": {func(_ *Mirror, p *MirrorPartition) { p.MirrorProgress = behind(9, now-31_000) },
			figures{state: MirrorBehind, lag: 9, lagSeconds: 31}},
		"source unreachable": {func(m *Mirror, _ *MirrorPartition) {
			m.Report = MirrorReport{CheckedAt: now - 90_000, Problems: []string{"x"}}
		},
			figures{state: MirrorBehind, lagSeconds: 90, problems: 1}},
		"first copy": {func(m *Mirror, p *MirrorPartition) { p.MirrorProgress, m.Report.OffsetsHeldBy = behind(9, 0), "t/0" },
			figures{state: MirrorInitialCopy, lag: 9, lagSeconds: 2}},
		"never measured": {func(m *Mirror, _ *MirrorPartition) { m.Report.CheckedAt = 0 }, figures{state: MirrorInitialCopy, lagSeconds: -1}},
		"offsets never copied": {func(m *Mirror, _ *MirrorPartition) { m.Report.OffsetsHeldBy = "t/0" },
			figures{state: MirrorInSync, lagSeconds: 2, heldSeconds: 600}},
		"offsets held": {func(m *Mirror, _ *MirrorPartition) { m.Report.OffsetsHeldBy, m.Report.OffsetsAt = "t/0", now-40_000 },
			figures{state: MirrorInSync, lagSeconds: 2, heldSeconds: 40}},
		"stopped": {func(_ *Mirror, p *MirrorPartition) { p.Stop = &MirrorStop{} }, figures{state: MirrorStopped, lagSeconds: 2}},
		"silent, with a clock that is ahead": {func(m *Mirror, _ *MirrorPartition) { m.ReportedAt, m.Report.CheckedAt = now-61_000, 2*now },
			figures{state: MirrorSilent, lagSeconds: 61, silent: true}},
		"just created": {func(m *Mirror, _ *MirrorPartition) { m.Epoch, m.Topics = 0, nil }, figures{state: MirrorNotStarted, lagSeconds: -1}},
		"never run": {func(m *Mirror, _ *MirrorPartition) { m.Epoch, m.Topics, m.ReportedAt = 0, nil, 1 },
			figures{state: MirrorNotStarted, lagSeconds: -1, silent: true}},
		"no topics": {func(m *Mirror, _ *MirrorPartition) { m.Topics, m.ReportedAt = nil, 1 }, figures{state: MirrorNoTopics, lagSeconds: -1}},
		"failed over": {func(m *Mirror, p *MirrorPartition) {
			m.Topics["t"].Promoted, m.ReportedAt, m.Report = true, 1, MirrorReport{OffsetsHeldBy: "t/0", OffsetsAt: 1, Problems: []string{"x"}}
			p.MirrorProgress, p.Stop = behind(9, 1), &MirrorStop{}
		}, figures{state: MirrorPromoted, lagSeconds: -1}},
	} {
		m := &Mirror{Epoch: 1, ReportedAt: now - 1000, Report: MirrorReport{CheckedAt: now - 2000},
			Topics: map[string]*MirrorTopic{"t": {Partitions: []MirrorPartition{{}, {FirstImportAt: now - 600_000}}}}}
		c.change(m, &m.Topics["t"].Partitions[0])
		s := m.Summary(now)
		require.Equal(t, c.want, figures{s.State, s.LagOffsets, s.LagSeconds, s.CopierSilent, s.OffsetsHeldSeconds, len(s.Problems)}, name)
		require.Equal(t, s.State == MirrorStopped, len(s.Stops) > 0, name)
	}
}
