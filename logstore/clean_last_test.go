package logstore

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// settle commits everything, and runs the passes that become due as time goes by. It fails if they do not end.
func (w *compactWorld) settle() {
	w.t.Helper()
	w.log.SetHighWatermark(w.log.EndOffset())
	for range 5 {
		w.log.SetSafePoint(w.log.Compacted().Cleaned)
		w.now = w.now.Add(time.Minute)
		if w.CleanNext(nil, free) == nil {
			return
		}
		require.Empty(w.t, w.log.Uncleanable())
	}
	w.t.Fatal("a pass is always due")
}

// remaining lists the records and transaction markers of the log.
func (w *compactWorld) remaining() (all []string) {
	w.t.Helper()
	var r record.RecordReader
	require.NoError(w.t, w.log.Replay(math.MaxInt64, func(h *record.Header, b []byte) error {
		if err := r.Reset(h, b); err != nil {
			return err
		}
		for r.Next() {
			if h.IsControl() {
				all = append(all, fmt.Sprintf("%d marker", r.Record.Offset))
			} else {
				all = append(all, fmt.Sprintf("%d %s=%s", r.Record.Offset, r.Record.Key, r.Record.Value))
			}
		}
		return r.Err()
	}))
	return all
}

func TestCompactionKeepsTheLastRecord(t *testing.T) {
	for _, c := range []struct {
		name  string
		write func(w *compactWorld)
		want  []string
		gone  int64
	}{
		{"tombstone", func(w *compactWorld) {
			w.set("a", "1")
			w.set("b", "2")
			w.set("b", "")
			w.seal()
		}, []string{"0 a=1", "2 b="}, 0},
		{"tombstones in one batch", func(w *compactWorld) {
			w.append(record.NewBatch(0, record.NewRecord{Key: []byte("a")}, record.NewRecord{Key: []byte("b")}))
			w.seal()
		}, []string{"1 b="}, 2},
		{"record without a key", func(w *compactWorld) {
			w.append(record.NewBatch(0, record.NewRecord{Value: []byte("1")}, record.NewRecord{Value: []byte("2")}))
			w.seal()
		}, []string{"1 =2"}, 0},
		{"tombstone before an epoch marker", func(w *compactWorld) {
			w.set("a", "")
			w.seal()
			w.append(record.NewEpochMarker(1))
			w.seal()
		}, []string{"0 a="}, 0},
		{"transaction, with its marker in a later segment", func(w *compactWorld) {
			w.txn(2, "a", "1")
			w.ends(2, true)
			w.txn(3, "b", "1")
			w.txn(2, "a", "2")
			w.seal()
			w.ends(3, true)
			w.ends(2, true)
			w.seal()
		}, []string{"2 b=1", "3 a=2", "5 marker"}, 5},
		{"transaction before an aborted one", func(w *compactWorld) {
			w.txn(2, "a", "1")
			w.ends(2, true)
			w.txn(2, "a", "2")
			w.ends(2, false)
			w.seal()
		}, []string{"0 a=1", "1 marker"}, 4},
		{"tombstone before an aborted transaction in the active segment", func(w *compactWorld) {
			w.set("a", "")
			w.seal()
			w.txn(2, "b", "1")
			w.ends(2, false)
		}, []string{"0 a=", "1 b=1", "2 marker"}, 0},
		{"tombstone before an open transaction", func(w *compactWorld) {
			w.set("a", "")
			w.seal()
			w.txn(2, "b", "1")
			w.set("c", "1")
		}, []string{"0 a=", "1 b=1", "2 c=1"}, 0},
		{"a record in the active segment is the last", func(w *compactWorld) {
			w.set("a", "")
			w.seal()
			w.set("b", "1")
		}, []string{"1 b=1"}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newCompactWorld(t, 1)
			c.write(w)
			w.settle()
			require.Equal(t, c.want, w.remaining())
			require.Equal(t, c.gone, w.log.Compacted().Gone)

			w.mem = w.mem.Crash(vfs.CrashKeep, 1)
			w.log = w.reopenLog()
			w.log.SetHighWatermark(w.log.EndOffset())
			w.log.SetSafePoint(w.log.Compacted().Cleaned)
			w.now = w.now.Add(time.Minute)
			require.Nil(t, w.CleanNext(nil, free), "no pass is due after a restart")
			w.clean()
			require.Equal(t, c.want, w.remaining(), "after one more pass")
		})
	}
}

func TestLastTombstoneGoesOnceARecordFollows(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.set("a", "")
	w.seal()
	w.settle()
	w.set("b", "1")
	w.seal()
	w.settle()
	require.Equal(t, []string{"1 b=1"}, w.remaining())
}

func TestLastTombstoneGoesOnceMaxCompactionLagIsSet(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.cfg.MaxCompactionLagMS = math.MaxInt64 // the default of the topic config
	w.log.SetConfig(w.cfg)
	w.set("a", "")
	w.seal()
	w.settle()
	require.Equal(t, []string{"0 a="}, w.remaining())

	w.mem = w.mem.Crash(vfs.CrashKeep, 1)
	w.log = w.reopenLog()
	w.cfg.MaxCompactionLagMS = time.Hour.Milliseconds()
	w.log.SetConfig(w.cfg)
	w.settle()
	require.Empty(t, w.remaining())
}
