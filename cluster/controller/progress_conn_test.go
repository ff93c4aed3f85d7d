package controller

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRaftDeadlineFollowsProgressUntilThePeerHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const chunks, pause = 5, raftRPCTimeout / 2
		ours, peer := net.Pipe()
		go func() {
			for range chunks {
				time.Sleep(pause)
				_, _ = io.CopyN(io.Discard, peer, progressBytes)
			}
		}()
		conn, began := &progressConn{Conn: ours}, time.Now()
		require.NoError(t, conn.SetDeadline(began.Add(raftRPCTimeout)))
		n, err := conn.Write(make([]byte, 2*chunks*progressBytes))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, chunks*progressBytes, n)
		require.Equal(t, chunks*pause+raftRPCTimeout, time.Since(began))
	})
}
