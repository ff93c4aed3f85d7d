package client

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// slowPipe returns a connection whose peer runs step once a second, three times.
func slowPipe(t *testing.T, step func(peer net.Conn)) net.Conn {
	ours, peer := net.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 3 {
			<-time.After(time.Second)
			step(peer)
		}
	}()
	t.Cleanup(func() {
		require.NoError(t, ours.Close())
		<-done
	})
	return newProgressConn(ours)
}

func TestDeadlinesFollowProgress(t *testing.T) {
	const timeout = 1500 * time.Millisecond
	send := func(peer net.Conn) { _, _ = peer.Write([]byte{1}) }
	synctest.Test(t, func(t *testing.T) {
		conn, began := slowPipe(t, send), time.Now()
		require.NoError(t, conn.SetReadDeadline(began.Add(timeout)))
		n, err := io.ReadFull(conn, make([]byte, 4))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, 3, n)
		require.Equal(t, 3*time.Second+timeout, time.Since(began))
	})
	synctest.Test(t, func(t *testing.T) {
		conn := slowPipe(t, func(peer net.Conn) { _, _ = io.ReadFull(peer, make([]byte, writeChunk)) })
		require.NoError(t, conn.SetDeadline(time.Now().Add(timeout)))
		n, err := conn.Write(make([]byte, 4*writeChunk))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, 3*writeChunk, n)
	})
}

func TestProgressDoesNotUndoACancellation(t *testing.T) {
	var applied []time.Time
	d := slidingDeadline{apply: func(t time.Time) error {
		applied = append(applied, t)
		return nil
	}}
	for _, deadline := range []time.Time{{}, time.Now()} {
		applied = nil
		require.NoError(t, d.set(deadline))
		d.renew()
		require.Equal(t, []time.Time{deadline}, applied)
	}
}
