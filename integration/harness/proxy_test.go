package harness

import (
	"net"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// Nodes redial faster than a busy host finds the owners of their connections. Close must not wait for a backlog of such lookups.
func TestSlowLookupsDoNotPileUp(t *testing.T) {
	var lookups atomic.Int32
	var edges *Edges
	edges = NewEdges(EdgeOptions{Source: func(string, netip.AddrPort, netip.AddrPort) (int, bool) {
		lookups.Add(1)
		<-edges.done
		return 0, false
	}})
	proxy, err := edges.Road(2, "127.0.0.1:1") // never dialed, because no connection comes from a node
	require.NoError(t, err)
	for range 100 { // within the listen backlog of every system
		c, err := net.DialTimeout("tcp", proxy, testLimit)
		require.NoError(t, err)
		require.NoError(t, c.Close())
	}
	require.Eventually(t, func() bool { return lookups.Load() > 0 }, testLimit, testLimit/1000)
	require.NoError(t, edges.Close())
	require.EqualValues(t, 1, lookups.Load())
}
