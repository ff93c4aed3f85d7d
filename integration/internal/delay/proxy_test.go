package delay

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// delayed returns what from yields, through a delayLine on the clock of the synctest bubble.
func delayed(from io.Reader, delay *atomic.Int64) *io.PipeReader {
	r, w := io.Pipe()
	line := newDelayLine()
	go line.fill(from, delay)
	go func() {
		sleepUntil := func(at time.Time) error {
			time.Sleep(time.Until(at))
			return nil
		}
		w.CloseWithError(line.drain(w, sleepUntil, new(atomic.Int64)))
		line.discard()
	}()
	return r
}

func delayOf(d time.Duration) *atomic.Int64 {
	var delay atomic.Int64
	delay.Store(int64(d))
	return &delay
}

func TestDelaysOfConsecutiveWritesOverlapAndKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, sender := io.Pipe()
		delay := delayOf(10 * time.Millisecond)
		out, began := delayed(in, delay), time.Now()
		go func() {
			for _, b := range []byte("abcd") {
				if b == 'd' {
					delay.Store(0)
				}
				_, _ = sender.Write([]byte{b}) // a lost byte fails the test below
				time.Sleep(3 * time.Millisecond)
			}
			_ = sender.Close()
		}()
		var arrivals []string
		for range 4 {
			var b [1]byte
			_, err := io.ReadFull(out, b[:])
			require.NoError(t, err)
			arrivals = append(arrivals, string(b[:])+" at "+time.Since(began).String())
		}
		require.Equal(t, []string{"a at 10ms", "b at 13ms", "c at 16ms", "d at 16ms"}, arrivals)
		_, err := out.Read(make([]byte, 1))
		require.Equal(t, io.EOF, err)
	})
}

func TestDelayLineMoves16MiBPerDelayUnchanged(t *testing.T) {
	sent := make([]byte, 40<<20)
	_, err := rand.NewChaCha8([32]byte{1}).Read(sent)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		out, began := delayed(iotest.HalfReader(bytes.NewReader(sent)), delayOf(10*time.Millisecond)), time.Now()
		arrived := map[time.Duration]int{}
		piece := make([]byte, 1<<20)
		for rest := sent; len(rest) > 0; rest = rest[len(piece):] {
			_, err := io.ReadFull(out, piece)
			require.NoError(t, err)
			require.True(t, bytes.Equal(rest[:len(piece)], piece), "%d bytes before the end", len(rest))
			arrived[time.Since(began)] += len(piece)
		}
		require.Equal(t, map[time.Duration]int{10 * time.Millisecond: 16 << 20, 20 * time.Millisecond: 16 << 20, 30 * time.Millisecond: 8 << 20},
			arrived)
	})
}

func TestDelayLineReportsReadErrorAfterTheData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reset := errors.New("reset")
		got, err := io.ReadAll(delayed(io.MultiReader(bytes.NewReader([]byte("last")), iotest.ErrReader(reset)), delayOf(time.Second)))
		require.Equal(t, reset, err)
		require.Equal(t, "last", string(got))
	})
}

// The bubble fails if a goroutine stays blocked.
func TestFullDelayLineEndsAfterWriteError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := bytes.NewReader(make([]byte, maxHeld+bufferSize))
		out := delayed(in, delayOf(0))
		synctest.Wait()
		require.Equal(t, bufferSize, in.Len(), "the sender is held back")
		require.NoError(t, out.Close())
	})
}

func TestProxyDelaysBothDirectionsAndForwardsTheEndOfInput(t *testing.T) {
	p := NewProxy()
	target, err := p.listen(func(conn *net.TCPConn) {
		request, _ := io.ReadAll(conn) // a short one fails the test below
		_, _ = conn.Write(bytes.ToUpper(request))
	})
	require.NoError(t, err)
	address, err := p.Route(target)
	require.NoError(t, err)
	p.SetRoundTrip(20 * time.Millisecond)
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	began := time.Now()
	_, err = conn.Write([]byte("ping"))
	require.NoError(t, err)
	require.NoError(t, conn.(*net.TCPConn).CloseWrite())
	response, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.GreaterOrEqual(t, time.Since(began), 20*time.Millisecond)
	require.Equal(t, "PING", string(response))
	require.EqualValues(t, 8, p.forwarded.Load())
	require.NoError(t, conn.Close())
	require.NoError(t, p.Close())
}

func TestProbeSeesTheDelayAndTheEndOfTheProxy(t *testing.T) {
	p := NewProxy()
	probe, err := NewProbe(p)
	require.NoError(t, err)
	p.SetRoundTrip(20 * time.Millisecond)
	took, err := probe.During(t.Context(), func() error { return io.ErrNoProgress })
	require.Equal(t, io.ErrNoProgress, err)
	require.GreaterOrEqual(t, took, 20*time.Millisecond)

	require.NoError(t, p.Close(), "with an open connection")
	_, err = probe.During(t.Context(), func() error { return nil })
	require.ErrorContains(t, err, "probe the delay proxy")
}
