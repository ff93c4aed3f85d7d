package logstore

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// segmentReads counts the bytes that are read from segment files.
type segmentReads struct {
	vfs.FS
	bytes atomic.Int64
}

type countedSegment struct {
	vfs.File
	reads *segmentReads
}

func (f countedSegment) ReadAt(b []byte, pos int64) (int, error) {
	f.reads.bytes.Add(int64(len(b)))
	return f.File.ReadAt(b, pos)
}

func (r *segmentReads) count(f vfs.File, err error) (vfs.File, error) {
	if err != nil || !strings.HasSuffix(f.Name(), logSuffix) {
		return f, err
	}
	return countedSegment{f, r}, nil
}

func (r *segmentReads) Open(name string) (vfs.File, error)   { return r.count(r.FS.Open(name)) }
func (r *segmentReads) Create(name string) (vfs.File, error) { return r.count(r.FS.Create(name)) }
func (r *segmentReads) OpenReadWrite(name string) (vfs.File, error) {
	return r.count(r.FS.OpenReadWrite(name))
}

// largeActiveSegment returns a log of 4 KiB batches from three idempotent producers. Equal lengths give equal logs.
func largeActiveSegment(t *testing.T, batches int32) (*testDir, *Log, *segmentReads) {
	d := newTestDir(t)
	require.NoError(t, d.Close())
	reads := &segmentReads{FS: d.mem}
	d.fs = reads
	d.open()
	l := d.create(0, DefaultLogConfig())
	rng := rand.New(rand.NewPCG(1, 0))
	for i := range batches {
		b, h := batchOf(1, 4<<10, d.now.UnixMilli()+int64(i)+rng.Int64N(20))
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = int64(i%3), 0, i/3
		h.BaseOffset, h.LeaderEpoch = int64(i), 0
		_, err := l.AppendReplica(record.AppendBatch(nil, h, b[record.HeaderSize:]), 0)
		require.NoError(t, err)
	}
	return d, l, reads
}

func TestTruncationReadsOnlyTheEndOfTheSegment(t *testing.T) {
	_, l, reads := largeActiveSegment(t, 3000)
	newest := l.producerCheckpoints[producerCheckpointsKept-1].at.offset
	for _, end := range []int64{2995, newest + 1, newest, newest - 1, 100} {
		reads.bytes.Store(0)
		require.NoError(t, l.Truncate(end))
		require.Less(t, reads.bytes.Load(), int64(3<<20), "to %d", end)
		_, want, _ := largeActiveSegment(t, int32(end))
		require.Equal(t, want.idx, l.idx, "to %d", end)
		require.Equal(t, want.producers.byID, l.producers.byID, "to %d", end)
	}
}

func TestCleanStartScansTheSegmentOnlyIfItsIndexHasChanged(t *testing.T) {
	d, l, reads := largeActiveSegment(t, 500)
	want := l.idx
	for _, changed := range []string{"", indexSuffix, timeSuffix, ""} {
		require.NoError(t, d.CloseClean(context.Background()))
		if changed != "" {
			editFile(t, d.mem, segmentPath(l.path, 0, changed), func(b []byte) []byte { b[7] ^= 1; return b })
		}
		reads.bytes.Store(0)
		d.open()
		l = d.openAll(Clean, DefaultLogConfig())[0]
		require.Equal(t, want, l.idx)
		require.Equal(t, changed != "", reads.bytes.Load() > 64<<10, "read %d bytes", reads.bytes.Load())
	}
}
