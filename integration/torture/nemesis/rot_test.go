package nemesis

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/integration/internal/ondisk"
	"cordwood/logstore/record"
)

// rottingFake is a fake with three nodes whose files persist, and which can scrub. Its two logs differ only in their values.
type rottingFake struct {
	*fake
	scrubErr error
}

func (f *rottingFake) Disks() Disks                { return f }
func (f *rottingFake) Changes() Changes            { return f }
func (f *rottingFake) DataDir(id int) string       { return filepath.Join(f.dir, fmt.Sprint(id)) }
func (f *rottingFake) scrub(context.Context) error { return f.scrubErr }

func (f *rottingFake) segment(id int, partition int32) string {
	return filepath.Join(ondisk.Dir(f.DataDir(id), fakeTopic, partition), "00000000000000000000.log")
}

func batchOf(partition int32, offset int) []byte {
	batch := record.NewBatch(0, record.NewRecord{Value: fmt.Appendf(nil, "%d/%04d", partition, offset)})
	record.SetOffset(batch, int64(offset), 0)
	return batch
}

func (f *rottingFake) writeLogs(batches int) {
	for _, p := range f.parts {
		var log []byte
		for offset := range batches {
			log = append(log, batchOf(p.ID, offset)...)
		}
		for _, id := range p.Replicas {
			name := f.segment(id, p.ID)
			assert.NoError(f.t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, log, 0o644)))
		}
	}
}

const oldBatches, allBatches = 300, 400

// rotted injects and heals a fault. The logs grow while it starts.
func rotted(t *testing.T, name string, seed uint64) (*rottingFake, *Site) {
	f := &rottingFake{fake: newFake(t, 3, 2, 3)}
	f.writeLogs(oldBatches)
	time.AfterFunc(firstWrites+2*time.Second, func() { f.writeLogs(allBatches) })
	s := NewSite(f, Options{})
	require.NoError(t, s.Settle(t.Context()))
	n, err := s.Nemesis(name)
	require.NoError(t, err)
	require.NoError(t, n.Check())
	_, _, err = n.Start(t.Context(), seeded(seed))
	require.NoError(t, err)
	require.NoError(t, n.Heal(t.Context()))
	require.NoError(t, f.broken())
	return f, s
}

func TestRotSparesOtherCopiesAndStatedLimits(t *testing.T) {
	for name, nodes := range map[string]int{"bitrot": 1, "helical": 3} {
		for seed := range uint64(40) {
			synctest.Test(t, func(t *testing.T) {
				t.Log(name, "seed", seed)
				f, _ := rotted(t, name, seed)
				hit := map[int]bool{}
				for _, p := range f.parts {
					damaged := map[int]bool{}
					for _, id := range p.Replicas {
						log, err := os.ReadFile(f.segment(id, p.ID))
						require.NoError(t, err)
						size := len(batchOf(0, 0))
						require.Len(t, log, allBatches*size)
						for offset := range allBatches {
							got := log[offset*size:][:size]
							if bytes.Equal(got, batchOf(p.ID, offset)) {
								continue
							}
							require.Less(t, offset, oldBatches)
							scan := record.Scan(bytes.NewReader(got), 0, int64(size))
							require.False(t, scan.Next() && scan.Header.BaseOffset == int64(offset) && scan.Header.LeaderEpoch == 0, "undetectable")
							require.False(t, damaged[offset], "offset %d is damaged twice", offset)
							damaged[offset] = true
							hit[id] = true
						}
					}
				}
				require.Len(t, hit, nodes)
			})
		}
	}
}

func TestNothingIsDestroyedUntilRotIsScrubbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, s := rotted(t, "helical", 1)
		f.scrubErr = errPlanned
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, s.Settle(ctx), errPlanned)
		for _, name := range []string{"wipe", "bitrot", "helical"} {
			n, err := s.Nemesis(name)
			require.NoError(t, err)
			_, _, err = n.Start(t.Context(), seeded(1))
			require.ErrorIs(t, err, ErrCannot, name)
		}
		f.scrubErr = nil
		require.NoError(t, s.Settle(t.Context()))
		require.Empty(t, s.Hurt())
	})
}
