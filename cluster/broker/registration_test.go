package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

func TestRestartClassIsTheOneOfThisRegistration(t *testing.T) {
	w := &world{t: t, state: metadata.NewState()}
	w.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	register := func(incarnation string, change func(*metadata.RegisterBroker)) (epoch int64) {
		cmd := &metadata.RegisterBroker{BootOK: true, Broker: metadata.Broker{
			ID: 1, Incarnation: incarnation, DirectoryID: "d", MinLevel: 1, MaxLevel: metadata.LatestLevel,
		}}
		change(cmd)
		return w.apply(cmd).Epoch
	}
	after := func(id string, sameBoot bool) []metadata.EarlierIncarnation {
		return []metadata.EarlierIncarnation{{ID: id, SameBoot: sameBoot}}
	}
	first := register("a", func(*metadata.RegisterBroker) {})
	require.Equal(t, metadata.RestartLossyMedia, restartClass(w.state.Image(), 1, first), "an unknown directory")
	clean := register("b", func(c *metadata.RegisterBroker) { c.Clean, c.Earlier = true, after("a", true) })
	require.Equal(t, metadata.RestartClean, restartClass(w.state.Image(), 1, clean))
	killed := register("c", func(c *metadata.RegisterBroker) { c.Earlier = after("b", true) })
	require.Equal(t, metadata.RestartProcessCrash, restartClass(w.state.Image(), 1, killed))
	power := register("d", func(c *metadata.RegisterBroker) { c.Earlier = after("c", false) })
	require.Equal(t, metadata.RestartLossyPower, restartClass(w.state.Image(), 1, power))
	require.Equal(t, metadata.RestartLossyMedia, restartClass(w.state.Image(), 1, killed), "a later process has registered")
	require.Equal(t, metadata.RestartLossyMedia, restartClass(w.state.Image(), 2, 1), "never registered")
}
