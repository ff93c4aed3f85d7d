package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore"
	"cordwood/logstore/vfs"
)

func TestS43_RejectsOldCopyOfDisk(t *testing.T) {
	runScenario(t, quorumSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 1)
		snapshot := w.node(B).disk.Crash(vfs.CrashKeep, 1)
		w.kill(B)
		w.startNodes(B)
		require.True(t, w.trusted(B))
		x := produceCommitted(t, w, 2)
		w.kill(B)
		w.node(B).disk = snapshot
		w.startNodes(B)
		require.Equal(t, metadata.RestartLossyMedia, w.image().Broker(B).Class)
		require.False(t, w.trusted(B))
		w.runWithoutFaults()
		require.True(t, w.trusted(B))
		require.Subset(t, w.recordIDs(B), recordIDsOf(x...))
	})
}

// TestS43_DoesNotTrustCopyOfTheSameProcess: the copy differs from the disk that the process has just left only in the
// identity of its files.
func TestS43_DoesNotTrustCopyOfTheSameProcess(t *testing.T) {
	runScenario(t, quorumSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 1)
		w.node(B).copyDisk()
		x := produceCommitted(t, w, 2)
		w.node(B).restoreDisk()
		w.startNodes(B)
		require.Equal(t, metadata.RestartLossyMedia, w.image().Broker(B).Class)
		require.False(t, w.trusted(B))
		w.runWithoutFaults()
		require.True(t, w.trusted(B))
		require.Subset(t, w.recordIDs(B), recordIDsOf(x...))
	})
}

func TestS44_ProcessRestartLosesNothing(t *testing.T) {
	runScenario(t, quorumSetup, func(t *testing.T, w *World) {
		x := w.produceOne(A, acksAll)
		w.replicateTo(B)
		require.True(t, x.acked())
		w.kill(A, B)
		w.startNodes(A, B)
		require.True(t, w.trusted(A))
		require.True(t, w.trusted(B))
		w.runController()
		require.Contains(t, []int32{A, B}, w.partitionState().Leader)
		w.runWithoutFaults()
		require.Equal(t, recordIDsOf(x), consumeAll(t, w, w.partitionState().Leader))
		requireNoUnsafeElection(t, w)
	})
}

func TestS54_LastLeaderLeadsAgainOnItsOwnReport(t *testing.T) {
	t.Run("fenced by mistake, again and again", func(t *testing.T) {
		runScenario(t, quorumSetup, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 3)
			w.cutPower(B, C)
			w.startNodes(B, C)
			for range 10 {
				w.fenceNodes(A)
				w.applyMetadata()
				require.Equal(t, metadata.Offline, w.image().Safety(w.partitionState()))
				w.unfenceNodes(A)
				w.runController()
				for waited := 0; w.partitionState().Leader == metadata.NoNode; waited++ {
					require.Less(t, waited, 5, "elections wait longer and longer, but never more than five seconds")
					w.advanceTime(time.Second)
					w.runController()
				}
				require.Equal(t, A, w.partitionState().Leader)
				require.False(t, w.trusted(B))
			}
			w.runWithoutFaults()
			require.True(t, w.trusted(B))
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("fenced after its report", func(t *testing.T) {
		runScenario(t, quorumSetup, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 3)
			w.kill(A)
			w.fenceNodes(A)
			w.applyMetadata()
			ballot := w.quorumElectionCommand(B, B, C)
			w.fenceNodes(B)
			require.ErrorIs(t, w.commitMetadata(ballot), metadata.ErrNotEligible)
			w.kill(B)
			w.startNodes(A)
			w.runWithoutFaults()
			require.Contains(t, []int32{A, C}, w.partitionState().Leader)
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
			requireNoUnsafeElection(t, w)
		})
	})
}

func TestS55_CrashDuringRegistrationIsRemembered(t *testing.T) {
	t.Run("killed between registration and note", func(t *testing.T) {
		forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 3)
			w.kill(A, B, C)
			for range 5 {
				for _, id := range w.ids() {
					n := w.node(id)
					s := n.registerProcess()
					require.Equal(t, metadata.RestartProcessCrash, s.reg.Class)
					n.disk = n.disk.Crash(vfs.CrashKeep, 1)
				}
			}
			w.startNodes(A, B, C)
			for _, id := range w.ids() {
				require.Equal(t, metadata.RestartProcessCrash, w.image().Broker(id).Class)
			}
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("two processes on one directory", func(t *testing.T) {
		runScenario(t, Setup{}, func(t *testing.T, w *World) {
			produceCommitted(t, w, 1)
			_, err := logstore.OpenDir(w.node(A).fault, "/data", logstore.DirOptions{NodeID: A, BootID: "boot", Now: w.clock})
			require.ErrorIs(t, err, vfs.ErrLocked)
			produceCommitted(t, w, 1)
		})
	})
}
