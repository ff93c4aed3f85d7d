package raftstore

import (
	"path/filepath"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestScrubNeverTakesAWriteForDamage(t *testing.T) {
	dir := t.TempDir()
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, File), NoSync: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, bolt.Close()) }()
	s := New(bolt, func(err error) { t.Error(err) }, nil)
	require.NoError(t, s.SetUint64([]byte("CurrentTerm"), 1))
	var writer sync.WaitGroup
	writer.Go(func() {
		for index := uint64(1); index <= 3000; index++ {
			assert.NoError(t, s.StoreLog(&raft.Log{Index: index, Term: 1, Data: make([]byte, 300)}))
			if index%500 == 0 {
				assert.NoError(t, s.DeleteRange(0, index-100))
			}
		}
	})
	for range 200 {
		if err := s.Scrub(dir); err != nil {
			assert.ErrorIs(t, err, ErrChanged)
		}
	}
	writer.Wait()
	require.NoError(t, s.Scrub(dir))
}

func FuzzCheckItem(f *testing.F) {
	f.Add([]byte("\x81\xa5Index\x01"))
	f.Fuzz(func(t *testing.T, value []byte) {
		if err := checkItem("logs", []byte{0, 0, 0, 0, 0, 0, 0, 1}, value); err != nil {
			require.ErrorIs(t, err, ErrDamaged)
		}
	})
}
