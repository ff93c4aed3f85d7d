package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// errFailed is returned for every write to raft's store after the first one that failed.
var errFailed = errors.New("raft store is closed for writing after a failed write")

// durableStore is what raft keeps its log, term and vote in.
type durableStore interface {
	raft.LogStore
	raft.StableStore
}

// Store wraps raft's store and refuses all writes after the first failed write or sync, since a later sync of the same file
// may falsely succeed. It reports the failure once. hashicorp/raft alone would step down and go on. Safe for concurrent use.
type Store struct {
	durableStore
	onFatal     func(error)
	freeReserve func() bool // frees disk space; true: a write that found no space is tried once again
	beforeWrite func()

	failed atomic.Pointer[error]

	headroom    headroom
	coveredSize atomic.Int64 // the file's size when the headroom was last extended

	mu      sync.Mutex          // guards writing
	writing map[int64]time.Time // writes in flight by number, with their start
	next    int64
}

// New wraps a store. onFatal receives the first write error; freeReserve may be nil.
func New(inner durableStore, onFatal func(error), freeReserve func() bool) *Store {
	return &Store{durableStore: inner, onFatal: onFatal, freeReserve: freeReserve, beforeWrite: func() {}, writing: map[int64]time.Time{}}
}

func (s *Store) write(what string, f func() error) error {
	if failure := s.Failure(); failure != nil {
		return fmt.Errorf("%s: %w: %w", what, errFailed, failure)
	}
	s.mu.Lock()
	n := s.next
	s.next++
	s.writing[n] = time.Now()
	s.mu.Unlock()
	s.beforeWrite()
	err := f()
	// ENOSPC is safe to retry: bbolt has rolled back the transaction, and nothing was acknowledged.
	if noSpace(err) && s.freeReserve != nil && s.freeReserve() {
		err = f()
	}
	if err == nil {
		s.extendHeadroom()
	}
	s.mu.Lock()
	delete(s.writing, n)
	s.mu.Unlock()
	if err == nil {
		return nil
	}
	err = fmt.Errorf("raft store: %s: %w", what, err)
	if s.failed.CompareAndSwap(nil, &err) {
		s.onFatal(err)
	}
	return err
}

// Failure returns the error of the first write that failed, or nil.
func (s *Store) Failure() error {
	if first := s.failed.Load(); first != nil {
		return *first
	}
	return nil
}

// noSpace reports whether a write failed only because the disk is full.
func noSpace(err error) bool {
	if err == nil {
		return false
	}
	for _, cause := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT} {
		if errors.Is(err, cause) || strings.HasSuffix(err.Error(), ": "+cause.Error()) { // when bbolt grows its file, it keeps only the text
			return true
		}
	}
	return false
}

// Stalled returns how long the oldest write in flight has taken so far, 0 without one.
func (s *Store) Stalled(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	var d time.Duration
	for _, start := range s.writing {
		d = max(d, now.Sub(start))
	}
	return d
}

// StoreLog implements raft.LogStore.
func (s *Store) StoreLog(e *raft.Log) error {
	return s.StoreLogs([]*raft.Log{e})
}

// StoreLogs implements raft.LogStore.
func (s *Store) StoreLogs(es []*raft.Log) error {
	es = withChecksums(es)
	return s.write("store entries", func() error { return s.durableStore.StoreLogs(es) })
}

// DeleteRange implements raft.LogStore.
func (s *Store) DeleteRange(first, last uint64) error {
	return s.write("delete entries", func() error { return s.durableStore.DeleteRange(first, last) })
}

// Set implements raft.StableStore.
func (s *Store) Set(k, v []byte) error {
	v = appendChecksum(k, v)
	return s.write("store value", func() error { return s.durableStore.Set(k, v) })
}

// SetUint64 implements raft.StableStore.
func (s *Store) SetUint64(k []byte, v uint64) error {
	return s.Set(k, binary.BigEndian.AppendUint64(nil, v))
}

// GetLog reads an entry. If it is not what was stored, the error wraps ErrDamaged.
func (s *Store) GetLog(index uint64, e *raft.Log) error {
	if err := s.durableStore.GetLog(index, e); err != nil {
		return err
	}
	return checkEntry(index, e)
}

// Get reads a value. If it is not what was stored, the error wraps ErrDamaged.
func (s *Store) Get(k []byte) ([]byte, error) {
	b, err := s.durableStore.Get(k)
	if err != nil {
		return nil, err
	}
	return stripChecksum(k, b)
}

// GetUint64 reads a number. If it is not what was stored, the error wraps ErrDamaged.
func (s *Store) GetUint64(k []byte) (uint64, error) {
	b, err := s.Get(k)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, Damagedf("value %s has %d bytes", k, len(b))
	}
	return binary.BigEndian.Uint64(b), nil
}
