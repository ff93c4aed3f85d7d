package nemesis

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/fakes3"
)

func TestStoreFaultsHitTheNodesThatTheyName(t *testing.T) {
	endpoints := map[int]*fakes3.Endpoint{}
	cluster := &harness.Cluster{}
	for id := 1; id <= 3; id++ {
		e, err := fakes3.Listen(t.TempDir())
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, e.Close()) })
		endpoints[id] = e
		cluster.Nodes = append(cluster.Nodes, &harness.Node{ID: id})
	}
	faulty := func() (ids []int) {
		for id := 1; id <= 3; id++ {
			if endpoints[id].Fault() != (fakes3.Fault{}) {
				ids = append(ids, id)
			}
		}
		return ids
	}
	site := NewSite(NewProcesses(cluster).WithStore(endpoints), Options{})
	for _, k := range slices.DeleteFunc(Kinds(), func(k Kind) bool { return k.Class != StoreClass }) {
		for seed := range uint64(10) {
			n, err := site.Nemesis(k.Name)
			require.NoError(t, err)
			nodes, _, err := n.Start(t.Context(), seeded(seed))
			require.NoError(t, err)
			require.NotEmpty(t, nodes)
			require.ElementsMatch(t, nodes, faulty(), "%s, seed %d", k.Name, seed)
			require.NoError(t, n.Heal(t.Context()))
			require.Empty(t, faulty())
		}
	}
}
