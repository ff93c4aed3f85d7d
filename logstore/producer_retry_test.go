package logstore

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// sendSequence appends one record of an idempotent producer. All have the same key.
func (w *compactWorld) sendSequence(sequence int32) AppendInfo {
	w.t.Helper()
	b := record.NewBatch(0, record.NewRecord{Key: []byte("a"), Value: []byte("1"), Timestamp: 1})
	h, err := record.ParseHeader(b)
	require.NoError(w.t, err)
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = 7, 0, sequence
	b = record.AppendBatch(nil, h, b[record.HeaderSize:])
	h, err = record.ParseHeader(b)
	require.NoError(w.t, err)
	info, err := w.log.Append(b, &h, 1, false)
	require.NoError(w.t, err)
	return info
}

// A client retries the oldest of its batches in flight first. If that is rejected, it sends them all again under a new epoch.
func TestRetryOfEveryBatchInFlightIsADuplicate(t *testing.T) {
	const sent = batchesKept + 2
	kill := func(w *compactWorld) { w.log = w.reopen(vfs.CrashKeep, 1, ProcessCrash, w.cfg)[0] }
	losePower := func(w *compactWorld) { w.log = w.reopen(vfs.CrashLose, 1, LossyPower, w.cfg)[0] }
	truncate := func(w *compactWorld) { require.NoError(w.t, w.log.Truncate(w.log.EndOffset()-1)) }
	deleteRecords := func(w *compactWorld) { require.NoError(w.t, w.log.RaiseStart(w.log.view.Load().active().base)) }
	removeSnapshots := func(w *compactWorld) { require.NoError(w.t, w.log.removeSnapshots(func(int64) bool { return true })) }
	truncateFully := func(w *compactWorld) { require.NoError(w.t, w.log.Truncate(w.log.StartOffset())) }
	inherit := func(w *compactWorld) {
		sequences := w.log.DeletedSequences(sent)
		require.NoError(w.t, w.log.Reset(20, 1))
		require.NoError(w.t, w.log.InheritSequences(sequences))
	}
	for name, steps := range map[string][]func(*compactWorld){
		"kill":                          {kill},
		"truncation":                    {truncate},
		"deletion and power loss":       {deleteRecords, losePower},
		"deletion, kill and truncation": {deleteRecords, kill, truncate},
		"deletion and full truncation":  {deleteRecords, truncateFully, losePower},
		"new replica":                   {deleteRecords, inherit},
		"new replica and restarts":      {deleteRecords, inherit, losePower, kill},
		"replay of the compacted log":   {(*compactWorld).clean, removeSnapshots, kill},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompactWorld(t, 1)
			for sequence := range int32(sent) {
				w.sendSequence(sequence)
			}
			w.seal()
			w.set("b", "1")
			w.set("b", "2")
			_, err := w.log.Flush()
			require.NoError(t, err)
			for _, step := range steps {
				step(w)
			}
			for sequence := int32(sent - batchesKept); sequence < sent; sequence++ {
				info := w.sendSequence(sequence)
				require.True(t, info.Duplicate, "sequence %d", sequence)
				require.EqualValues(t, sequence, info.Base)
			}
		})
	}
}

func TestInheritedSequencesContinueInABatchThatSpansTheLogStart(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.sendSequence(0)
	sequences := w.log.DeletedSequences(2)
	require.NoError(t, w.log.Reset(2, 1))
	require.NoError(t, w.log.InheritSequences(sequences))
	b, h := batchOf(3, 100, 1)
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = 7, 0, 1
	b = record.AppendBatch(nil, h, b[record.HeaderSize:])
	record.SetOffset(b, 1, 1)
	_, err := w.log.AppendReplica(b, 1)
	require.NoError(t, err)

	w.log = w.reopen(vfs.CrashKeep, 1, ProcessCrash, w.cfg)[0]
	require.True(t, w.sendSequence(0).Duplicate)
	require.EqualValues(t, 4, w.sendSequence(4).Base)
}

func TestOnlyTheNewestDeletedSequencesArePassedOn(t *testing.T) {
	var all producers
	for offset, id := range []int64{1, 2, 3, 1, 4} {
		all.apply(&record.Header{BaseOffset: int64(offset), ProducerID: id}, nil, 0)
	}
	deleted := all.below(4)
	deleted.keepNewest(2)
	require.Equal(t, []int64{1, 3}, slices.Sorted(maps.Keys(deleted.byID)))
}

// The snapshot at the new log start is all that remains of the deleted batches, so no failure may leave them deleted without it.
func TestRetryIsADuplicateAfterAFailedDeletion(t *testing.T) {
	for _, failure := range []vfs.Rule{
		{Op: vfs.OpOpenRW, Path: "*" + snapshotSuffix, Error: "EMFILE"},
		{Op: vfs.OpSync, Path: "*" + snapshotSuffix, Error: "EIO"},
	} {
		for name, later := range map[string]int{"whole log": 0, "first segment": 1} {
			t.Run(failure.Error+", "+name, func(t *testing.T) {
				w := newCompactWorld(t, 1)
				fault := vfs.NewFault(w.mem, vfs.FaultOptions{})
				w.Dir.fs = fault
				w.sendSequence(0)
				for range later {
					w.seal()
					w.set("b", "1")
				}
				_, err := w.log.Flush()
				require.NoError(t, err)
				require.NoError(t, fault.SetRules(failure))
				require.Error(t, w.log.RaiseStart(1))

				w.log = w.reopen(vfs.CrashLose, 1, LossyPower, w.cfg)[0]
				require.True(t, w.sendSequence(0).Duplicate)
			})
		}
	}
}

func TestDeletionSucceedsOnceTheSnapshotCanBeSynced(t *testing.T) {
	w := newCompactWorld(t, 1)
	fault := vfs.NewFault(w.mem, vfs.FaultOptions{})
	w.Dir.fs = fault
	w.sendSequence(0)
	require.NoError(t, fault.SetRules(vfs.Rule{Op: vfs.OpOpenRW, Path: "*" + snapshotSuffix, Error: "EMFILE", Times: 1}))
	require.ErrorIs(t, w.log.RaiseStart(1), record.ErrNoDescriptor)
	w.FreeReserve() // the directory is full from now on
	require.NoError(t, w.log.RaiseStart(1))
	require.Zero(t, w.log.Size())

	w.log = w.reopen(vfs.CrashLose, 1, LossyPower, w.cfg)[0]
	require.EqualValues(t, 1, w.log.StartOffset())
	require.True(t, w.sendSequence(0).Duplicate)
}

// Until the start offset is durable, the old segment still counts, and the new one must not make its lost tail look like damage.
func TestInterruptedDeletionOfUnsyncedRecordsIsNoDamage(t *testing.T) {
	w := newCompactWorld(t, 1)
	fault := vfs.NewFault(w.mem, vfs.FaultOptions{})
	w.Dir.fs = fault
	w.sendSequence(0)
	require.NoError(t, fault.SetRules(vfs.Rule{Op: vfs.OpCreate, Path: stateFile + "*", Error: "EMFILE"}))
	require.Error(t, w.log.RaiseStart(1))

	w.log = w.reopen(vfs.CrashLose, 1, LossyPower, w.cfg)[0]
	require.True(t, w.sendSequence(0).Duplicate)
}
