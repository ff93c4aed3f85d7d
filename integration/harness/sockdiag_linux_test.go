package harness

import (
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSocketLookupAgreesWithProc(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	c, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer func() { _ = c.Close() }()
	local, remote := addrPort(c.LocalAddr()), addrPort(c.RemoteAddr())
	inode, ok := socketInode(local, remote)
	if !ok {
		t.Skip("the kernel lacks sock_diag")
	}
	want, err := scanSockets(local.Port(), remote.Port())
	require.NoError(t, err)
	require.Equal(t, want, fmt.Sprintf("socket:[%d]", inode))

	require.NoError(t, c.(*net.TCPConn).SetLinger(0))
	require.NoError(t, c.Close())
	inode, ok = socketInode(local, remote)
	require.True(t, ok, "a connection that was reset must not cost a scan of all sockets")
	require.Zero(t, inode)
	inode, ok = socketInode(remote, local)
	require.True(t, ok)
	require.Zero(t, inode, "the listener on that port is not the connection")
}
