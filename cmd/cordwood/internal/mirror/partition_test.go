package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// following returns a compacted partition that caught up with offset 10 at noon.
func following() *partition {
	return &partition{topic: &topic{configured: true, compacted: true, deleteRetention: time.Hour},
		end: 10, sentEnd: 10, synced: true, sourceEpoch: 3, validIn: 3, syncedAt: noon, firstImport: noon.Add(-48 * time.Hour)}
}

func stopOf(p *partition) metadata.StopReason {
	if p.stop == nil {
		return ""
	}
	return p.stop.Reason
}

func TestPositionOutsideTheSourceLog(t *testing.T) {
	configured := func(name, retention string) func(*partition) {
		return func(p *partition) {
			p.topic.configure(name, map[string]string{"retention.ms": retention, "retention.bytes": "-1"})
		}
	}
	for name, c := range map[string]struct {
		change     func(*partition)
		start, end int64
		stop       metadata.StopReason
	}{
		"truncated":             {func(*partition) {}, 0, 8, metadata.StopDiverged},
		"deleted":               {func(*partition) {}, 20, 30, metadata.StopOvertaken},
		"accepted":              {func(p *partition) { p.acceptedBelow = 20 }, 20, 30, ""},
		"more than accepted":    {func(p *partition) { p.acceptedBelow = 19 }, 20, 30, metadata.StopOvertaken},
		"repartition":           {configured("app-counts-repartition", "-1"), 20, 30, ""},
		"repartition, expired":  {configured("app-counts-repartition", "1000"), 20, 30, metadata.StopOvertaken},
		"other name":            {configured("orders", "-1"), 20, 30, metadata.StopOvertaken},
		"first copy":            {func(p *partition) { p.end, p.syncedAt = 0, time.Time{} }, 20, 30, ""},
		"during the first copy": {func(p *partition) { p.syncedAt = time.Time{} }, 20, 30, ""},
		"empty, but caught up":  {func(p *partition) { p.end = 0 }, 20, 30, metadata.StopOvertaken},
	} {
		p := following()
		c.change(p)
		require.Equal(t, c.stop == "", p.maySkipTo(c.start, c.end), name)
		require.Equal(t, c.stop, stopOf(p), name)
	}
}

func TestOnlyCompactedDataAfterALongOutageIsStale(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*partition)
		sparse bool
		after  time.Duration
		stale  bool
	}{
		"long outage":       {func(*partition) {}, true, 2 * time.Hour, true},
		"short outage":      {func(*partition) {}, true, time.Hour, false},
		"nothing compacted": {func(*partition) {}, false, 2 * time.Hour, false},
		"epoch markers":     {func(p *partition) { p.topic.compacted = false }, true, 2 * time.Hour, false},
		"slow first copy":   {func(p *partition) { p.syncedAt = time.Time{} }, true, 0, true},
		"compared later":    {func(p *partition) { p.topic.compare = true }, true, 2 * time.Hour, false},
		"nothing imported":  {func(p *partition) { p.end = 0 }, true, 2 * time.Hour, false},
		"accepted":          {func(p *partition) { p.acceptedBelow = 11 }, true, 2 * time.Hour, false},
	} {
		p, now := following(), noon.Add(c.after)
		c.change(p)
		_, ok := p.fetched(&logcopy.Fetched{Chunk: logcopy.Chunk{From: p.end, End: 20, Sparse: c.sparse}, HighWatermark: 30}, now, now)
		require.Equal(t, !c.stale, ok, name)
		require.Equal(t, c.stale, stopOf(p) == metadata.StopStale, name)
	}
}

// A source with tiered storage, or a full response, returns nothing below its high watermark. That is no gap to fill.
func TestEmptyResponseBelowTheHighWatermarkChangesNothing(t *testing.T) {
	p, now := following(), noon.Add(time.Minute)
	_, ok := p.fetched(&logcopy.Fetched{Chunk: logcopy.Chunk{From: 10, End: 10}, HighWatermark: 30}, now, now)
	require.False(t, ok)
	require.Equal(t, noon, p.syncedAt)
	require.Zero(t, p.servedAt)
}

func TestPartitionThatIsAlwaysBehindStillAdvancesItsSyncTime(t *testing.T) {
	p := following()
	copyUpTo := func(end, highWatermark int64, at time.Time) {
		chunk, ok := p.fetched(&logcopy.Fetched{Chunk: logcopy.Chunk{From: p.end, End: end}, HighWatermark: highWatermark}, at, at)
		require.True(t, ok)
		p.imported(&logcopy.Imported{Chunk: chunk, End: end}, at)
	}
	copyUpTo(20, 30, noon.Add(time.Minute))
	require.Equal(t, noon, p.syncedAt)
	copyUpTo(30, 40, noon.Add(2*time.Minute))
	require.Equal(t, noon.Add(time.Minute), p.syncedAt)
}

func TestImportWithUnknownOutcomeIsValidatedAgain(t *testing.T) {
	p := following()
	p.sentEnd = 20
	p.imported(&logcopy.Imported{Item: logcopy.Item{Err: kerr.RequestTimedOut}, Chunk: logcopy.Chunk{From: 10, End: 20}, End: 10}, noon)
	require.False(t, p.synced)
	p.imported(&logcopy.Imported{Chunk: logcopy.Chunk{From: 10, End: 10}, End: 10}, noon)
	require.True(t, p.synced)
	require.Equal(t, notValidated, p.validIn)
	require.EqualValues(t, 20, p.sentEnd, "the import that timed out can still arrive")
	require.False(t, p.holds(10, &logcopy.Listed{Item: logcopy.Item{LeaderEpoch: record.NoEpoch}, Offset: 10}))
}

func TestStillValid(t *testing.T) {
	for name, c := range map[string]struct {
		found    logcopy.Position
		logStart int64
		valid    bool
	}{
		"same epoch":          {logcopy.Position{Offset: 10, Epoch: 3}, 0, true},
		"truncated":           {logcopy.Position{Offset: 9, Epoch: 3}, 0, false},
		"epoch lost, regrown": {logcopy.Position{Offset: 50, Epoch: 2}, 9, false},
		"epoch unknown":       {logcopy.Position{Offset: -1, Epoch: -1}, 0, false},
		"epoch deleted":       {logcopy.Position{Offset: -1, Epoch: -1}, 10, true},
	} {
		valid, err := stillValid(&logcopy.EpochEnd{Epoch: 3, End: c.found}, &logcopy.Listed{Offset: c.logStart}, 10)
		require.NoError(t, err)
		require.Equal(t, c.valid, valid, name)
	}
}

func TestSecondsLeft(t *testing.T) {
	var r reporter
	at := func(seconds int, lag int64) int64 {
		return r.secondsLeft(lagSample{noon.Add(time.Duration(seconds) * time.Second), lag})
	}
	require.Equal(t, []int64{0, 91, 0, 0}, []int64{at(0, 1000), at(10, 900), at(20, 2000), at(30, 0)})
}

func TestOnlyErrorsOfTheDataStopAPartition(t *testing.T) {
	for err, want := range map[error]metadata.StopReason{
		logcopy.ErrDiverged: metadata.StopDiverged, logcopy.ErrUnreadable: metadata.StopUnreadable, kerr.RequestTimedOut: "",
	} {
		p := following()
		p.fail("source", err, noon)
		require.Equal(t, want, stopOf(p), err)
		require.Equal(t, want == "", p.runnable(), err)
	}
}

func TestOnlyAnOperatorResumesAStoppedPartition(t *testing.T) {
	p, m := following(), &metadata.Mirror{}
	p.haltDiverged()
	p.adopt(m, &metadata.MirrorPartition{SourceEpoch: 2})
	require.False(t, p.runnable(), "this metadata is older than the stop")
	require.EqualValues(t, 3, p.sourceEpoch)
	p.adopt(m, &metadata.MirrorPartition{Stop: p.stop})
	require.False(t, p.runnable())
	p.adopt(m, &metadata.MirrorPartition{})
	require.True(t, p.runnable())
	require.False(t, p.synced, "both logs are compared again")
}

func TestTargetThatLostRecordsIsCopiedFromItsEnd(t *testing.T) {
	p := following()
	p.imported(&logcopy.Imported{Item: logcopy.Item{Err: kerr.OffsetOutOfRange}, Chunk: logcopy.Chunk{From: 10, End: 20}, End: 4}, noon)
	require.False(t, p.synced)
	require.Equal(t, logcopy.Position{Offset: 4, Epoch: 3}, p.position())
	require.EqualValues(t, 10, p.sentEnd, "the source must still confirm all that was sent")
}
