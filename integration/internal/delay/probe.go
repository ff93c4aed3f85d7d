package delay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"cordwood/integration/harness"
)

const probeInterval = 100 * time.Millisecond

// Probe measures the round trip that a Proxy really has, which grows when the machine is short of CPU time.
type Probe struct{ conn net.Conn }

// NewProbe connects through the proxy to an echo server. Closing the proxy ends that server.
func NewProbe(p *Proxy) (*Probe, error) {
	echo, err := p.listen(func(conn *net.TCPConn) { _, _ = io.Copy(conn, conn) })
	if err != nil {
		return nil, err
	}
	address, err := p.Route(echo)
	if err != nil {
		return nil, err
	}
	conn, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(p.open, func() { _ = conn.Close() })
	return &Probe{conn}, nil
}

// During calls f, and returns the median of the round trips that it measured meanwhile; there is at least one.
func (p *Probe) During(ctx context.Context, f func() error) (time.Duration, error) {
	ctx, stop := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() {
		defer stop()
		done <- f()
	}()
	var samples []time.Duration
	for {
		took, err := p.roundTrip()
		if err != nil {
			return 0, errors.Join(fmt.Errorf("probe the delay proxy: %w", err), <-done)
		}
		samples = append(samples, took)
		if harness.Sleep(ctx, probeInterval) != nil {
			slices.Sort(samples)
			return samples[len(samples)/2], <-done
		}
	}
}

func (p *Probe) roundTrip() (time.Duration, error) {
	if err := p.conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return 0, err
	}
	var b [1]byte
	began := time.Now()
	if _, err := p.conn.Write(b[:]); err != nil {
		return 0, err
	}
	_, err := io.ReadFull(p.conn, b[:])
	return time.Since(began), err
}
