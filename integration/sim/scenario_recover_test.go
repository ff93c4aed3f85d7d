package sim

import (
	"bytes"
	"io"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// killSurvivor kills a node, and returns the metadata on its disk.
func killSurvivor(t *testing.T, w *World, id int32) *metadata.State {
	var snapshot bytes.Buffer
	require.NoError(t, w.state.Encode(&snapshot))
	stale, err := metadata.DecodeState(&snapshot)
	require.NoError(t, err)
	w.kill(id)
	w.fenceNodes(id)
	w.runWithoutFaults()
	return stale
}

// recoverFrom stops all nodes, empties the lost disks, and continues with a survivor's metadata.
func recoverFrom(t *testing.T, w *World, stale *metadata.State, lost ...int32) {
	w.kill(w.running()...)
	for _, id := range lost {
		w.node(id).disk, w.node(id).hasOlderDisk = vfs.NewMem(w.clock), true
	}
	require.NoError(t, stale.Recover())
	stale.Publish()
	w.state, w.net = stale, nil
	w.newTerm()
}

// strayRecordIDs returns the records in a node's stray directories.
func strayRecordIDs(t *testing.T, w *World, id int32) (recordIDs []int) {
	disk := w.node(id).disk
	list := func(dir, suffix string) (paths []string) {
		entries, err := disk.ReadDir(dir)
		require.NoError(t, err)
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), suffix) {
				paths = append(paths, path.Join(dir, e.Name()))
			}
		}
		return paths
	}
	for _, dir := range list("/data", "-stray") {
		var batches []byte
		for _, segment := range list(dir, ".log") {
			f, err := disk.Open(segment)
			require.NoError(t, err)
			b, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<20))
			require.NoError(t, err)
			require.NoError(t, f.Close())
			batches = append(batches, b...)
		}
		entries, _, err := entriesOf([]record.Span{{Src: bytes.NewReader(batches), Len: int64(len(batches))}}, 0)
		require.NoError(t, err)
		for _, e := range entries {
			if e.recordID >= 0 {
				recordIDs = append(recordIDs, e.recordID)
			}
		}
	}
	return recordIDs
}

func TestStaleSurvivorReportsLoss(t *testing.T) {
	for name, survivor := range map[string]int32{"last leader": A, "follower": C} {
		t.Run(name, func(t *testing.T) {
			forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
				kept := produceCommitted(t, w, 2)
				stale := killSurvivor(t, w, survivor)
				produceCommitted(t, w, 2)
				lostEpoch := w.partitionState().LeaderEpoch

				recoverFrom(t, w, stale, w.running()...)
				w.startNodes(A, B, C)
				w.runWithoutFaults()
				require.Equal(t, 1, w.shadow.unsafeElections)
				require.Greater(t, w.partitionState().LossEpoch, lostEpoch)
				require.Equal(t, recordIDsOf(kept...), consumeAll(t, w, w.partitionState().Leader))
			})
		})
	}
}

// The survivor's log is the longest, but B's has a later epoch. B returns last, and the policy would not wait for it.
func TestStaleSurvivorYieldsToNewerLog(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		require.NoError(t, w.alterTopic(metadata.TopicConfigChange{Recovery: metadata.RecoverProactive}))
		shared := recordIDsOf(produceCommitted(t, w, 2)...)
		diverged := recordIDsOf(w.produceAcksAll(A, 12)...)
		stale := killSurvivor(t, w, A)
		newer := recordIDsOf(produceCommitted(t, w, 1)...)

		recoverFrom(t, w, stale, C)
		w.startNodes(A, C)
		w.runWithoutFaults()
		require.Equal(t, metadata.NoNode, w.partitionState().Leader)
		w.startNodes(B)
		w.runWithoutFaults()
		require.Equal(t, B, w.partitionState().LossLeader)
		require.Equal(t, append(shared, newer...), w.recordIDs(A))
		w.cutPower(A)
		require.Equal(t, append(shared, diverged...), strayRecordIDs(t, w, A))
	})
}

func TestStaleSurvivorMissedReassignment(t *testing.T) {
	for name, bootOrder := range map[string][]int32{"returns before the election": {D, A, B, C}, "returns after it": {A, B, C, D}} {
		t.Run(name, func(t *testing.T) {
			forEachRule(t, Setup{Nodes: 4}, func(t *testing.T, w *World) {
				stale := killSurvivor(t, w, C)
				require.NoError(t, w.reassign(A, B, D))
				w.runWithoutFaults()
				require.Equal(t, []int32{A, B, D}, w.partitionState().Replicas)
				onlyOnD := produceCommitted(t, w, 2)

				recoverFrom(t, w, stale, A, B)
				for _, id := range bootOrder {
					w.startNodes(id)
					w.runWithoutFaults()
				}
				require.Equal(t, 1, w.shadow.unsafeElections)
				require.Equal(t, recordIDsOf(onlyOnD...), strayRecordIDs(t, w, D))
			})
		})
	}
}

func TestStaleSurvivorMissedEndOfReassignment(t *testing.T) {
	forEachRule(t, Setup{Nodes: 4}, func(t *testing.T, w *World) {
		require.NoError(t, w.reassign(A, B, D))
		stale := killSurvivor(t, w, C)
		require.Equal(t, []int32{A, B, D}, w.partitionState().Replicas)
		onlyOnD := produceCommitted(t, w, 2)

		recoverFrom(t, w, stale, A, B)
		w.startNodes(A, B, C, D)
		w.runWithoutFaults()
		require.Equal(t, []int32{A, B, C, D}, w.partitionState().Replicas)
		require.Equal(t, recordIDsOf(onlyOnD...), consumeAll(t, w, w.partitionState().Leader))
	})
}

func TestRecordsStayInTheLogWhileTheirCopyFails(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		shared := recordIDsOf(produceCommitted(t, w, 2)...)
		diverged := recordIDsOf(w.produceAcksAll(A, 3)...)
		stale := killSurvivor(t, w, A)
		newer := recordIDsOf(produceCommitted(t, w, 1)...)
		recoverFrom(t, w, stale, C)
		w.startNodes(A, B, C)
		require.NoError(t, w.node(A).fault.SetRules(vfs.Rule{Op: vfs.OpMkdir, Error: "ENOSPC"}))
		w.runWithoutFaults()
		require.Equal(t, B, w.partitionState().LossLeader)
		require.Equal(t, slices.Concat(shared, diverged), w.recordIDs(A))
		require.Empty(t, strayRecordIDs(t, w, A))

		w.kill(A)
		w.startNodes(A)
		w.runWithoutFaults()
		require.Equal(t, slices.Concat(shared, newer), w.recordIDs(A))
		require.Equal(t, slices.Concat(shared, diverged), strayRecordIDs(t, w, A))
	})
}
