package sim

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// TestS33_RepairsBitRotFromOtherReplicas: the leader keeps its role and its certification.
func TestS33_RepairsBitRotFromOtherReplicas(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 4)
		before := w.partitionState()
		for _, rot := range []int64{1, 3} {
			w.flipBit(A, rot)
			w.scrub(A)
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
		}
		require.Same(t, before, w.partitionState())
	})
}

// TestS34_CutsOrReportsTornTail: it depends on whether the page cache survived.
func TestS34_CutsOrReportsTornTail(t *testing.T) {
	tails := map[string]func(w *World) []byte{
		"a batch that ends past the file": func(w *World) []byte { b := w.nextBatch(B); return b[:len(b)/2] },
		"a whole batch of wrong checksum": func(w *World) []byte { b := w.nextBatch(B); b[len(b)-1] ^= 1; return b },
		"half a batch and garbage": func(w *World) []byte {
			b := w.nextBatch(B)
			for i := len(b) / 2; i < len(b); i++ {
				b[i] = 0xa5
			}
			return append(b, b...)
		},
	}
	for name, tail := range tails {
		t.Run(name, func(t *testing.T) {
			t.Run("killed", func(t *testing.T) {
				forEachRule(t, Setup{}, func(t *testing.T, w *World) {
					x := produceCommitted(t, w, 3)
					bytes := tail(w)
					w.kill(B)
					w.appendToSegment(B, bytes)
					w.startNodes(B)
					if name == "a batch that ends past the file" {
						require.Zero(t, w.Counts["damage reported"])
						require.True(t, w.trusted(B))
					} else {
						require.Equal(t, 1, w.Counts["damage reported"])
						require.False(t, w.trusted(B))
						require.NotContains(t, w.partitionState().ISR, B)
					}
					w.runWithoutFaults()
					require.Equal(t, recordIDsOf(x...), w.recordIDs(B))
					require.True(t, w.trusted(B))
				})
			})
			t.Run("power lost", func(t *testing.T) {
				forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
					x := produceCommitted(t, w, 3)
					w.node(B).replica().Flush()
					bytes := tail(w)
					w.cutPower(B)
					w.appendToSegment(B, bytes)
					w.startNodes(B)
					require.Zero(t, w.Counts["damage reported"], "a power loss may leave this")
					require.EqualValues(t, 3, w.logEnd(B))
					require.Equal(t, w.partitionState().Durability == metadata.DurabilityDisk, w.trusted(B))
					w.runWithoutFaults()
					require.Equal(t, recordIDsOf(x...), w.recordIDs(B))
					require.True(t, w.trusted(B))
				})
			})
		})
	}
}

// nextBatch returns the batch that a node would append next.
func (w *World) nextBatch(id int32) []byte {
	plain := w.newBatch(99)
	h, _ := record.ParseHeader(plain)
	h.BaseOffset, h.LeaderEpoch = w.logEnd(id), w.partitionState().LeaderEpoch
	return record.AppendBatch(nil, h, plain[record.HeaderSize:])
}

// appendToSegment appends bytes to the newest segment of a stopped node.
func (w *World) appendToSegment(id int32, tail []byte) {
	w.onSegment(id, func(f vfs.File) error {
		size, err := f.Size()
		if err == nil {
			_, err = f.WriteAt(tail, size)
		}
		if err == nil {
			err = f.Sync()
		}
		return err
	})
}

// flipBit flips a bit of the batch that holds an offset.
func (w *World) flipBit(id int32, offset int64) {
	w.onSegment(id, func(f vfs.File) error {
		size, err := f.Size()
		if err != nil {
			return err
		}
		sc := record.Scan(f, 0, size)
		for sc.Next() {
			if sc.Header.BaseOffset <= offset && offset < sc.Header.EndOffset() {
				at, b := sc.Pos+sc.Header.Size()-1, []byte{0}
				if _, err := f.ReadAt(b, at); err != nil {
					return err
				}
				b[0] ^= 4
				_, err := f.WriteAt(b, at)
				return err
			}
		}
		return io.ErrUnexpectedEOF
	})
}

func (w *World) onSegment(id int32, do func(f vfs.File) error) {
	f, err := w.node(id).disk.OpenReadWrite("/data/t-0/00000000000000000000.log")
	if err != nil {
		w.fail("open a segment: %v", err)
	}
	if err := do(f); err != nil {
		w.fail("change a segment: %v", err)
	}
	if err := f.Close(); err != nil {
		w.fail("close a segment: %v", err)
	}
}

func (w *World) scrub(id int32) {
	w.node(id).scrub()
	w.check()
}

func TestS35_FullDiskKeepsAcknowledgedRecords(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 3)
		w.node(A).disk.SetCapacity(1)
		y := w.produceOne(A, acksAll)
		w.checkProduceResponses()
		require.True(t, y.rejected())
		require.ErrorIs(t, y.result.Err, record.ErrDirFull)
		require.EqualValues(t, 3, w.logEnd(A), "no part of the batch stays")
		require.Equal(t, recordIDsOf(x...), w.recordIDs(A))
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
		w.node(A).disk.SetCapacity(0)
		w.advanceTime(5 * time.Second)
		w.node(A).dir.Tick(w.now)
		z := w.produceOne(A, acksAll)
		w.replicateTo(B, C)
		require.True(t, z.acked())
		require.Equal(t, recordIDsOf(append(x, z)...), w.recordIDs(A))
	})
}

// TestS36_FullFollowerDoesNotBlockForever, and under the quorum rule not at all.
func TestS36_FullFollowerDoesNotBlockForever(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 3)
		w.node(C).disk.SetCapacity(1)
		x := w.produceOne(A, acksAll)
		w.replicateTo(B, C)
		require.EqualValues(t, 3, w.logEnd(C))
		require.Equal(t, w.partitionState().Rule == metadata.RuleQuorum, x.acked())
		for range 5 {
			w.replicateTo(B, C)
			w.advanceTime(3 * time.Second)
			w.deliverAll()
			w.applyMetadata()
		}
		require.NotContains(t, w.partitionState().ISR, C)
		require.True(t, x.acked())
		y := w.produceOne(A, acksAll)
		w.replicateTo(B)
		require.True(t, y.acked())
		w.node(C).disk.SetCapacity(0)
		w.node(C).dir.Tick(w.now)
		w.runWithoutFaults()
		require.Contains(t, w.partitionState().ISR, C)
	})
}

// TestS37_SlowFollowerDelaysISRRuleByOneLag, and the quorum rule not at all.
func TestS37_SlowFollowerDelaysISRRuleByOneLag(t *testing.T) {
	forEachRule(t, Setup{Durability: metadata.DurabilityDisk}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		x := w.produceOne(A, acksAll)
		began, waited, changes := w.now, time.Duration(0), 0
		for k := range 40 { // C's disk takes 5 s, the others' nothing
			for range 3 {
				w.fetchOnce(B)
				w.fetchOnce(C)
				w.flushNodes(A, B)
			}
			if k%10 == 9 {
				w.flushNodes(C)
			}
			if x.acked() {
				waited = max(waited, w.now.Sub(began))
				x, began = w.produceOne(A, acksAll), w.now
			}
			w.advanceTime(500 * time.Millisecond)
			isr := len(w.partitionState().ISR)
			w.deliverAll()
			w.applyMetadata()
			if len(w.partitionState().ISR) != isr {
				changes++
			}
		}
		if w.partitionState().Rule == metadata.RuleQuorum {
			require.LessOrEqual(t, waited, 500*time.Millisecond, "a step of this test")
		} else {
			require.LessOrEqual(t, waited, 12*time.Second)
		}
		require.LessOrEqual(t, changes, 4, "in 20 s, at a lag of 10 s")
	})
}
