package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"cordwood/fsm/metadata"
	"cordwood/logstore/vfs"
)

// A cluster secret from a JAAS entry is a password. The handshake of earlier releases lets anybody who can connect test guesses of it
// offline (see transport/peer_auth.go), so a node stops using that handshake once every node knows the other one.

// dialerFirstLevel is the metadata level from which every node knows the handshake in which the dialer authenticates first.
const dialerFirstLevel = metadata.AcksLevel

// dialerFirstFile remembers that level. A starting node accepts connections before it has replayed its metadata.
const dialerFirstFile = "cordwood-dialer-first"

func (b *Broker) secretIsPassword() bool { return b.opt.JAAS != nil && b.opt.JAAS.NodeSecret != "" }

func (b *Broker) dialerFirstPath() string { return filepath.Join(b.cfg.Node.DataDir, dialerFirstFile) }

// recallDialerFirst applies what an earlier process has learned.
func (b *Broker) recallDialerFirst() error {
	if !b.secretIsPassword() {
		return nil
	}
	_, err := b.fs.Stat(b.dialerFirstPath())
	switch {
	case err == nil:
		b.secret.RequireDialerFirst()
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("check which handshake the nodes use: %w", err)
	}
	return nil
}

// requireDialerFirst waits for dialerFirstLevel, and then ends the use of the other handshake. The node must have replayed its metadata.
func (b *Broker) requireDialerFirst(ctx context.Context) {
	if !b.secretIsPassword() {
		return
	}
	image := b.controller.Image()
	if image.Level() < dialerFirstLevel {
		b.log.Warn("any host that reaches this node can guess the JAAS password between nodes offline: upgrade every node, run "+
			"cordwood cluster upgrade, then change the password", "metadataLevel", image.Level(), "requiredFromLevel", dialerFirstLevel)
	}
	for ; image.Level() < dialerFirstLevel; image = b.controller.Image() {
		if b.controller.WaitIndex(ctx, image.Index()+1) != nil {
			return
		}
	}
	b.secret.RequireDialerFirst()
	if _, err := b.fs.Stat(b.dialerFirstPath()); err == nil {
		return
	}
	if err := vfs.WriteFile(b.fs, b.dialerFirstPath(), nil); err != nil {
		b.log.Warn("failed to remember which handshake the nodes use: the next start accepts the earlier one until it has registered",
			"file", b.dialerFirstPath(), "err", err)
	}
}
