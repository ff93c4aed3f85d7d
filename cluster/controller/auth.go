package controller

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"syscall"

	"cordwood/fsm/metadata"
)

// Secret authenticates inter-node connections that have no TLS.
type Secret interface {
	Known() bool               // a secret is configured
	Prove(conn net.Conn) error // client side of the handshake, on an unused connection
	Check(conn net.Conn) error // server side of the handshake
}

var errHandshake = errors.New("cluster secret handshake failed")

var errUnauthenticated = errors.New("it has neither TLS nor the cluster's secret (cluster.secret_file)")

// authenticator authenticates connections to and from the raft port, by mutual TLS or the cluster secret. A raft peer reads every
// credential and can change all metadata.
//
// A node with a secret requires authentication, with one exception: binaries below metadata.AccessLevel have no handshake on this port,
// so a member of a cluster below that metadata level must tolerate them. Only the node's own metadata grants the exception, never a peer.
type authenticator struct {
	opt *Options

	legacy atomic.Bool // this node has been registered in a cluster below metadata.AccessLevel
	// upgraded is cancelled at metadata.AccessLevel. That is final: raft replays older metadata levels after a restart.
	upgraded     context.Context
	markUpgraded context.CancelFunc
}

func newAuthenticator(opt *Options) *authenticator {
	a := &authenticator{opt: opt}
	a.upgraded, a.markUpgraded = context.WithCancel(context.Background())
	return a
}

func (a *authenticator) hasSecret() bool { return a.opt.Secret != nil && a.opt.Secret.Known() }

// dependsOnLevel reports whether the metadata level can still change the policy.
func (a *authenticator) dependsOnLevel() bool {
	return a.hasSecret() && !a.opt.SecretNeeded && a.opt.TLS.Plain() && a.upgraded.Err() == nil
}

// required reports whether unauthenticated connections are rejected.
func (a *authenticator) required() bool {
	if a.dependsOnLevel() {
		return !a.legacy.Load()
	}
	return a.hasSecret() || a.opt.SecretNeeded
}

// observe updates the policy from this node's metadata. A low metadata level only counts once the image contains this directory's
// registration: before that, a new node may be replaying the history of a cluster that has since been upgraded.
func (a *authenticator) observe(image *metadata.Image) {
	if !a.dependsOnLevel() {
		return
	}
	if image.Level() >= metadata.AccessLevel {
		a.markUpgraded()
		return
	}
	if self := image.Broker(a.opt.NodeID); self != nil && self.DirectoryID == a.opt.DirectoryID && !a.legacy.Swap(true) {
		a.opt.Logger.Warn("the raft port accepts unauthenticated connections although cluster.secret_file is set: "+
			"upgrade every node, then run cordwood cluster upgrade", "metadataLevel", image.Level(), "requiredFromLevel", metadata.AccessLevel)
	}
}

// closeOnUpgrade closes an unauthenticated connection as soon as authentication becomes required.
func (a *authenticator) closeOnUpgrade(conn net.Conn) net.Conn {
	stop := context.AfterFunc(a.upgraded, func() { _ = conn.Close() })
	return &trackedConn{Conn: conn, closed: func() { stop() }}
}

// dial connects to another node's raft port. Both TLS and the secret authenticate both sides.
func (a *authenticator) dial(ctx context.Context, address string) (net.Conn, error) {
	raw, err := a.opt.open(ctx, address)
	if err != nil {
		return nil, err
	}
	conn, err := a.opt.TLS.Dial(ctx, raw)
	if err != nil || conn != raw || !a.hasSecret() {
		return conn, err
	}
	handshake := &countingConn{Conn: conn}
	if err = a.opt.authenticate(ctx, handshake); err == nil {
		return conn, nil
	}
	_ = conn.Close()
	// An old binary closes the connection at the unknown first byte without sending anything. A wrong secret, a timeout or a
	// handshake that the peer began is an error at every metadata level.
	if a.required() || handshake.received > 0 || !closedByPeer(err) || ctx.Err() != nil {
		return nil, fmt.Errorf("%w: %w", errHandshake, err)
	}
	if conn, err = a.opt.open(ctx, address); err != nil {
		return nil, err
	}
	return a.closeOnUpgrade(conn), nil
}

// countingConn counts the bytes read.
type countingConn struct {
	net.Conn
	received int
}

func (c *countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received += n
	return n, err
}

func closedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

func (o *Options) open(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := o.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if err := setUserTimeout(conn, deadPeerTimeout); err != nil {
		o.Logger.Debug("raft connection without a user timeout", "err", err)
	}
	return conn, nil
}

// authenticate runs the client side of the secret handshake. Cancelling ctx closes conn.
func (o *Options) authenticate(ctx context.Context, conn net.Conn) error {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := conn.Write([]byte{helloAuth}); err != nil {
		return err
	}
	return o.Secret.Prove(conn)
}

// accept authenticates an accepted connection and reads the byte that identifies its protocol. An in-process pipe is trusted.
func (a *authenticator) accept(ctx context.Context, raw net.Conn, inProcess bool, first []byte) (conn net.Conn, err error) {
	conn, authenticated := raw, inProcess
	if !inProcess {
		if conn, err = a.opt.TLS.Answer(ctx, raw); err != nil {
			return nil, err
		}
		_, authenticated = conn.(*tls.Conn)
	}
	if _, err = io.ReadFull(conn, first); err != nil {
		return nil, err
	}
	if first[0] == helloAuth && !authenticated && a.opt.Secret != nil {
		if err := a.opt.Secret.Check(conn); err != nil {
			return nil, err
		}
		authenticated = true
		if _, err = io.ReadFull(conn, first); err != nil {
			return nil, err
		}
	}
	switch {
	case authenticated:
		return conn, nil
	case a.required():
		return nil, errUnauthenticated
	}
	return a.closeOnUpgrade(conn), nil
}
