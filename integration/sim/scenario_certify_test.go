package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// TestS71_LeaderElectedBeforeItsCertificationIsCertified: ISR proposals and certifications reach the controller by different
// requests, so a replica can join the ISR and be elected while its certification is still in flight.
func TestS71_LeaderElectedBeforeItsCertificationIsCertified(t *testing.T) {
	forEachDurability(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		w.node(A).replicas.OnDamage(w.log(A), "bit rot")
		w.node(A).sendSessionUpdates()
		w.applyMetadata()
		w.replicateTo(A, C)
		late := w.takeMessages("certify")
		require.NotEmpty(t, late)
		w.deliverAll()
		moveLeaderTo(t, w, A)
		require.ErrorIs(t, w.commitMetadata(late[0].cmd), metadata.ErrFencedLeaderEpoch)
		w.replicateTo(B, C)
		for range 3 { // heartbeats keep timing out while the partition is idle
			w.advanceTime(time.Second)
			w.takeMessages("certify")
		}
		require.False(t, w.trusted(A))
		w.runWithoutFaults()
		require.True(t, w.trusted(A))
		require.False(t, w.node(A).leader().Ticking(w.log(A)))
	})
}

// TestS72_MissingDirectoryOfAnUncertifiedISRMemberIsDamage: D counts for commits before its certification is applied.
func TestS72_MissingDirectoryOfAnUncertifiedISRMemberIsDamage(t *testing.T) {
	runScenario(t, Setup{Nodes: 4}, func(t *testing.T, w *World) {
		w.node(A).slow = true
		w.kill(B, C)
		w.fenceNodes(B, C)
		require.NoError(t, w.reassign(A, B, D))
		w.runWithoutFaults()
		produceCommitted(t, w, 2)
		w.kill(A, D)
		w.fenceNodes(D, A)
		require.Equal(t, []int32{A, D}, w.partitionState().ELR)
		require.False(t, w.trusted(D))
		disk := w.node(D).disk
		entries, err := disk.ReadDir("/data")
		require.NoError(t, err)
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), "t-") {
				require.NoError(t, disk.RemoveAll("/data/"+e.Name()))
			}
		}
		w.startNodes(D)
		w.runController()
		require.Equal(t, []int32{A}, w.partitionState().ELR)
		requireOffline(t, w)
	})
}
