package membership

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClustersWithOneNameStayApart(t *testing.T) {
	startIn := func(cluster, directory string, node int32, seeds ...*Membership) *Membership {
		opt := testOptions(t, node, address(t))
		opt.ClusterID, opt.DirectoryID = cluster, directory
		for _, seed := range seeds {
			opt.Join = append(opt.Join, seed.opt.Advertise)
		}
		m := start(t, opt)
		t.Cleanup(func() { m.kill(t) })
		return m
	}
	await := func(members func() []Member, want ...string) {
		t.Helper()
		eventually(t, fmt.Sprint(want), func() bool {
			return slices.EqualFunc(members(), want, func(m Member, directory string) bool { return m.DirectoryID == directory })
		})
	}
	a1, b1 := startIn("a", "a1", 1), startIn("b", "b1", 1)
	bridge := startIn("a", "a2", 2, a1, b1)
	await(bridge.ForeignSeeds, "b1")
	await(bridge.Members, "a1", "a2")
	await(b1.Members, "b1")

	blank := startIn("", "b3", 3, b1)
	await(bridge.Members, "a1", "a2", "b3")
	await(blank.Members, "b1", "b3")
	require.True(t, blank.Admits("b"))
	require.False(t, blank.Admits("a"))

	blank.SetClusterID("b")
	await(bridge.Members, "a1", "a2")
	await(b1.Members, "b1", "b3")
}

func TestMergedTableSeparates(t *testing.T) {
	m, err := New(testOptions(t, 9, "127.0.0.1:1"))
	require.NoError(t, err)
	ours := Member{NodeID: 1, DirectoryID: "a1", ClusterID: "a", State: Alive}
	m.table.set(ours)
	m.table.set(Member{NodeID: 1, DirectoryID: "b1", State: Alive})
	m.table.set(Member{NodeID: 1, DirectoryID: "b1", ClusterID: "b", State: Alive})
	m.SetClusterID("a")
	require.Equal(t, []Member{ours}, m.Members())
	_, changed := m.table.set(Member{NodeID: 1, DirectoryID: "b1", ClusterID: "b", State: Dead})
	require.False(t, changed, "the death of another cluster's node is no hint about ours")
}
