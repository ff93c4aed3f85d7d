package membership

import (
	"fmt"
	"net"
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

func TestSeedMayBeSpelledDifferently(t *testing.T) {
	for advertised, listed := range map[string]string{"127.0.0.1": "localhost", "localhost": "127.0.0.1"} {
		seedOpt, blankOpt := testOptions(t, 1, address(t)), testOptions(t, 2, address(t))
		_, port, err := net.SplitHostPort(seedOpt.Bind)
		require.NoError(t, err)
		seedOpt.ClusterID, seedOpt.Advertise = "a", net.JoinHostPort(advertised, port)
		blankOpt.ClusterID, blankOpt.Join = "", []string{net.JoinHostPort(listed, port)}
		seed, blank := start(t, seedOpt), start(t, blankOpt)
		t.Cleanup(func() { seed.kill(t) })
		t.Cleanup(func() { blank.kill(t) })
		eventually(t, "the seed", sees(blank, 1, Alive))
		require.True(t, blank.Admits("a"), listed)
		require.False(t, blank.Admits("b"), listed)
	}
}
