package raftstore

import (
	"errors"
	"log/slog"
	"os"
)

// headroom keeps disk blocks allocated for all of raft's file, which is sparse, and for its growth. Deleting the node's reserve file
// is not enough: the program that has filled the disk takes that space too.
type headroom struct {
	path  string
	bytes int64
	log   *slog.Logger
}

// KeepHeadroom makes the store keep disk space allocated to its file, up to bytes beyond the end. Call it before the first write.
func (s *Store) KeepHeadroom(path string, bytes int64, log *slog.Logger) {
	s.headroom = headroom{path: path, bytes: bytes, log: log}
	s.extendHeadroom()
}

// extendHeadroom follows the file's growth. Without space it tries again after the next write, and the existing headroom serves meanwhile.
func (s *Store) extendHeadroom() {
	h := s.headroom
	if h.bytes == 0 {
		return
	}
	info, err := os.Stat(h.path)
	if err != nil || info.Size() == s.coveredSize.Load() { // a scrub reports a missing file
		return
	}
	err = allocate(h.path, info.Size()+h.bytes)
	if noSpace(err) {
		return
	}
	s.coveredSize.Store(info.Size())
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		h.log.Warn("failed to allocate disk space for the metadata log in advance", "file", h.path, "err", err)
	}
}
