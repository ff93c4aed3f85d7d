package raftstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"cordwood/logstore/vfs"
)

// CheckNewest returns an error that wraps ErrDamaged if raft would start without the contents of the newest snapshot.
//
// Raft skips a snapshot that it cannot open, and replays the log from an older one. It notices entries that are missing before the end
// of the log, but not a log that ends too early, as it may after a recovery or a snapshot from the leader. The node would then vote with
// older metadata and older voters. A log that has the snapshot's last entry, with the same term, agrees with the snapshot up to there.
func (s Snapshots) CheckNewest(log raft.LogStore) error {
	names, err := s.names()
	if err != nil || len(names) == 0 {
		return err
	}
	newest := slices.MaxFunc(names, compareSnapshotNames)
	var entry raft.Log
	err = log.GetLog(newest.index, &entry)
	if err == nil && entry.Term == newest.term {
		return nil
	}
	_, state, err := s.Open(newest.id)
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err != nil {
		return Damagedf("snapshot %s in %s is unreadable, and the log cannot replace it: %v", newest.id, s.dir, err)
	}
	return state.Close()
}

// snapshotName is the name of a snapshot's directory, which gives its position even if its files are damaged.
type snapshotName struct {
	id          string
	term, index uint64
}

// compareSnapshotNames orders snapshots as the library does. An id ends with the time of creation.
func compareSnapshotNames(a, b snapshotName) int {
	return cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.index, b.index), cmp.Compare(a.id, b.id))
}

// names lists the snapshots that were written completely, including damaged ones.
func (s Snapshots) names() ([]snapshotName, error) {
	entries, err := vfs.OS{}.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	var names []snapshotName
	for _, entry := range entries {
		name := snapshotName{id: entry.Name()}
		_, err := fmt.Sscanf(name.id, "%d-%d-", &name.term, &name.index)
		isSnapshot := err == nil && entry.IsDir() && !strings.HasSuffix(name.id, tmpSuffix)
		if isSnapshot {
			names = append(names, name)
		}
	}
	return names, nil
}
