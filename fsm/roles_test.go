package fsm

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// The golden file never changes: every later version must read it.
func TestReadsSnapshotWithRoles(t *testing.T) {
	const level = metadata.RolesLevel
	f := New(Options{})
	controller := register(2, level)
	controller.Broker.Roles = metadata.ControllerOnly
	for i, cmd := range []metadata.Command{&metadata.SetCluster{ClusterID: "cluster", Level: level}, register(1, level), controller} {
		require.NoError(t, f.Apply(entry(t, uint64(11+i), cmd)).(metadata.Result).Err)
	}
	image := goldenSnapshot(t, "testdata/snapshot-1-level-16", f).Image()
	require.Equal(t, metadata.BothRoles, image.Broker(1).Roles)
	require.Equal(t, metadata.ControllerOnly, image.Broker(2).Roles)
}
