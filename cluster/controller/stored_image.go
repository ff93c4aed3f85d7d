package controller

import (
	"errors"
	"log/slog"
	"math"
	"path/filepath"
	"runtime/debug"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"cordwood/cluster/controller/internal/raftstore"
	"cordwood/fsm/metadata"
)

// StoredImage replays the raft store of a stopped node, including entries that may be uncommitted. A missing or damaged store is an error.
func StoredImage(dataDir string) (image *metadata.Image, err error) {
	// bbolt maps its file, so a damaged or unreadable page is a panic or a fault.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = raftstore.Damagedf("%v", p)
		}
	}()
	dir := filepath.Join(dataDir, raftDir)
	const member = true
	if err := raftstore.Check(dir, member); err != nil {
		return nil, err
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path:        filepath.Join(dir, raftstore.File),
		BoltOptions: &bbolt.Options{Timeout: raftLockWait, ReadOnly: true},
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, bolt.Close()) }()
	logger := slog.New(slog.DiscardHandler)
	snapshots, err := raftstore.OpenSnapshots(dir, newRaftLog(logger), logger)
	if err != nil {
		return nil, err
	}
	n := &node{store: raftstore.New(bolt, func(error) {}, nil), snapshots: snapshots}
	return n.replayUntilLevel(math.MaxInt32)
}
