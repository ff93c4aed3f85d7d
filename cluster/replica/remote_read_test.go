package replica

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// stubRemoteReader returns one byte, or err, once its download has had its time.
type stubRemoteReader struct {
	RemoteReader
	readyAt time.Time
	err     error
}

func (s stubRemoteReader) Read(
	_ record.PartitionID, _ *metadata.RemoteLog, q logstore.ChunkRead, w loop.Waker,
) (info logstore.ReadInfo, aborted []logstore.AbortedTxn, ready bool, err error) {
	if wait := time.Until(s.readyAt); wait > 0 {
		time.AfterFunc(wait, w.Wake)
		return info, nil, false, nil
	}
	if s.err != nil {
		return info, nil, false, s.err
	}
	info.Append(logstore.ReadInfo{Spans: []record.Span{record.NewSpan(bytes.NewReader([]byte{0}), 0, 1, nil)}, Bytes: 1, End: q.Offset + 1})
	return info, []logstore.AbortedTxn{{ProducerID: 7, FirstOffset: 1}}, true, nil
}

// The log starts at 1 and the local log at 2.
func TestFetchBelowTheLocalLog(t *testing.T) {
	const download = 100 * time.Millisecond
	tests := []struct {
		name      string
		offset    int64
		download  time.Duration
		storeErr  error
		noStore   bool
		wantErr   error
		wantSpans int
		wantWait  time.Duration
	}{
		{name: "waits for a download beyond MaxWait", offset: 1, download: download, wantSpans: 1, wantWait: download},
		{name: "is empty if the store is slow", offset: 1, download: time.Hour, wantWait: minRemoteWait},
		{name: "reports a failed download", offset: 1, download: download, storeErr: partition.ErrRemoteRead,
			wantErr: partition.ErrRemoteRead, wantWait: download},
		{name: "does not reset the consumer of a node without a store", offset: 1, noStore: true, wantErr: partition.ErrRemoteRead},
		{name: "is out of range below the log start", offset: 0, wantErr: record.ErrOffsetOutOfRange},
		{name: "reads the local log without the store", offset: 2, download: time.Hour, wantSpans: 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				id, n := w.create(1, 1), w.nodes[1]
				w.replayAll()
				for i := range 3 {
					n.produce(partition.AcksAll, newBatch(i))
				}
				p := n.part()
				require.NoError(t, p.log.RaiseStart(2))
				p.remote.Store(&metadata.RemoteLog{ID: "l", Start: 1, End: 2})
				if !tt.noStore {
					n.m.opt.RemoteReader = stubRemoteReader{readyAt: time.Now().Add(tt.download), err: tt.storeErr}
				}
				w.now = time.Now()

				result := n.m.Fetch(t.Context(), &partition.FetchRequest{ReplicaID: -1, MaxBytes: 1 << 20, Committed: true,
					Partitions: []partition.FetchPartition{
						{ID: id, FetchOffset: tt.offset, LastFetchedEpoch: -1, CurrentLeaderEpoch: -1, MaxBytes: 1 << 20},
					}}).Wait(t.Context())
				defer result.Release()
				got := result.Answers[0]
				require.ErrorIs(t, got.Err, tt.wantErr)
				require.Len(t, got.Spans, tt.wantSpans)
				require.Equal(t, tt.wantWait, time.Since(w.now))
				require.True(t, p.State(w.now).Leader, "the replica stays healthy")
				if tt.offset == 1 && tt.wantSpans > 0 {
					require.EqualValues(t, 1, got.LogStartOffset)
					require.Equal(t, []partition.AbortedTransaction{{ProducerID: 7, FirstOffset: 1}}, got.Aborted)
				}
			})
		})
	}
}

// gapTailReader has a record at offset 0, and only a gap after it, which is downloaded at gapAt.
type gapTailReader struct {
	stubRemoteReader
	gapAt time.Time
}

func (s gapTailReader) Read(
	id record.PartitionID, rec *metadata.RemoteLog, q logstore.ChunkRead, w loop.Waker,
) (info logstore.ReadInfo, aborted []logstore.AbortedTxn, ready bool, err error) {
	if q.Offset > 0 {
		s.readyAt = s.gapAt
	}
	info, aborted, ready, err = s.stubRemoteReader.Read(id, rec, q, w)
	info.Gap = ready && q.Offset > 0
	return info, aborted, ready, err
}

func TestLegacyFetchOfARemoteLogThatEndsInAGap(t *testing.T) {
	tests := []struct {
		name              string
		download          time.Duration
		wantWait          time.Duration
		wantHighWatermark int64
	}{
		{name: "hides the gap once it is downloaded", download: time.Millisecond, wantWait: time.Millisecond, wantHighWatermark: 1},
		{name: "gets its records if the store is slow", download: time.Hour, wantWait: minRemoteWait, wantHighWatermark: 3},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				id, n := w.create(1, 1), w.nodes[1]
				w.replayAll()
				for i := range 3 {
					n.produce(partition.AcksAll, newBatch(i))
				}
				require.NoError(t, n.part().log.RaiseStart(3))
				n.part().remote.Store(&metadata.RemoteLog{ID: "l", End: 3})
				n.m.opt.RemoteReader = gapTailReader{gapAt: time.Now().Add(tt.download)}
				w.now = time.Now()

				result := n.m.Fetch(t.Context(), &partition.FetchRequest{ReplicaID: -1, MaxBytes: 1 << 20, Legacy: true,
					Partitions: []partition.FetchPartition{{ID: id, LastFetchedEpoch: -1, CurrentLeaderEpoch: -1, MaxBytes: 1 << 20}},
				}).Wait(t.Context())
				defer result.Release()
				require.Len(t, result.Answers[0].Spans, 1)
				require.Equal(t, tt.wantHighWatermark, result.Answers[0].HighWatermark)
				require.Equal(t, tt.wantWait, time.Since(w.now))
			})
		})
	}
}
