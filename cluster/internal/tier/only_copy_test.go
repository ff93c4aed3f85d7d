package tier

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore"
	"cordwood/logstore/record"
	"cordwood/logstore/store"
	"cordwood/transport/dialect"
)

// retainNothing lets local retention delete all that is uploaded.
func (p testPartition) retainNothing() {
	p.configure(func(c *logstore.LogConfig) { c.LocalRetentionBytes = 0 })
	p.dir.AllowLocalRetention(true)
	p.log.SetRemoteEnd(p.remote().End)
	p.dir.Tick(time.Now())
	settle()
}

func (p testPartition) check(q dialect.TierRequest) *dialect.TierCheck {
	p.t.Helper()
	result, err := NewInspector(p.tier).Check(p.t.Context(), p.id, q)
	require.NoError(p.t, err)
	return result
}

func (p testPartition) repair() string {
	p.t.Helper()
	done, err := NewInspector(p.tier).Repair(p.t.Context(), p.id)
	require.NoError(p.t, err)
	return done
}

func (p testPartition) deleteRecords(before int64) {
	p.t.Helper()
	leader, err := p.TieredLeader(p.id)
	require.NoError(p.t, err)
	require.NoError(p.t, p.CommitLogStart(p.t.Context(), leader, before))
}

func (s *fakeStore) remove(keys ...string) {
	s.edit(func(objects map[string][]byte) {
		for _, key := range keys {
			delete(objects, key)
		}
	})
}

func failing(wantOp, suffix string) func(context.Context, string, string) error {
	return func(_ context.Context, op, key string) error {
		if op == wantOp && strings.HasSuffix(key, suffix) {
			return errInjected
		}
		return nil
	}
}

// withObjects returns a partition with n objects of one record each.
func (f *fixture) withObjects(n int64) testPartition {
	p := f.createTopic("t", 1)
	for ts := range n {
		p.addObject(100, ts)
	}
	return p
}

func TestSegmentsStayUntilARemovedObjectIsUploadedAgain(t *testing.T) {
	for removed := range int64(3) {
		withFixture(t, func(t *testing.T, f *fixture) {
			p := f.withObjects(3)
			key := f.store.keys(objectKind)[removed]
			f.store.remove(key)
			p.retainNothing()
			require.LessOrEqual(t, p.log.StartOffset(), removed)
			require.ErrorContains(t, f.tier.Unproven(p.id), key)

			require.Contains(t, p.repair(), "again")
			require.Empty(t, p.check(dialect.TierRequest{Deep: true}).Problems)
			settle()
			require.EqualValues(t, 3, p.log.StartOffset())
			require.NoError(t, f.tier.Unproven(p.id))
			require.False(t, p.remote().SnapshotLost)
			p.requireReadable()
		})
	}
}

func TestLocalRetentionDoesNotWaitForAReplacedManifest(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.withObjects(2 * shortWalk)
		f.store.remove(p.remote().Key)
		f.start(64 << 20)
		p.retainNothing()
		require.NoError(t, f.tier.Unproven(p.id))
		require.Equal(t, p.remote().End, p.log.StartOffset())
	})
}

func TestFindingOutlivesTheLeaderAndKeepsTheSegments(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.withObjects(2)
		key := f.store.keys(objectKind)[0]
		f.store.edit(func(objects map[string][]byte) { objects[key][90] ^= 1 })
		require.Len(t, p.check(dialect.TierRequest{Deep: true}).Problems, 1)
		f.start(64 << 20)
		p.retainNothing()
		require.True(t, Damaged(p.status().ReadErr))
		require.Zero(t, p.log.StartOffset())
		require.Len(t, p.check(dialect.TierRequest{}).Problems, 1, "an intact footer does not clear it")

		require.Equal(t, "uploaded offsets 0 to 0 again", p.repair())
		require.Empty(t, p.check(dialect.TierRequest{}).Problems)
		f.start(64 << 20)
		settle()
		require.NoError(t, p.status().ReadErr)
	})
}

func TestCleanCheckClearsAFailedRead(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.withObjects(1)
		var intact map[string][]byte
		f.store.edit(func(objects map[string][]byte) { intact = maps.Clone(objects) })
		f.store.remove(p.remote().LastObject)
		require.Error(t, p.consume(0, 1, 1))
		f.store.edit(func(objects map[string][]byte) { maps.Copy(objects, intact) })
		require.True(t, Damaged(p.status().ReadErr))
		require.Empty(t, p.check(dialect.TierRequest{}).Problems)
		require.NoError(t, p.status().ReadErr)
	})
}

func TestRepairRestoresTheIdentityOnlyBesideTheManifests(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p := f.withObjects(1)
		f.store.remove(f.tier.identityKey())
		require.Equal(t, "restored the store's identity object", p.repair())
		settle()
		p.addObject(100, 1)

		f.store.remove(f.tier.identityKey(), p.remote().Key)
		_, err := NewInspector(f.tier).Repair(t.Context(), p.id)
		require.ErrorIs(t, err, ErrRefused)
		require.Empty(t, f.store.keys(identityName))
	})
}

func TestRetentionDeletesUploadsThatWereNeverCommitted(t *testing.T) {
	for _, restored := range []bool{false, true} {
		withFixture(t, func(t *testing.T, f *fixture) {
			p := f.withObjects(1)
			f.setCommitHook(func(func() error) error { return metadata.ErrFencedLeaderEpoch })
			p.addSegment(100, 1)
			settle()
			f.setCommitHook(nil)
			f.must(&metadata.PauseTierDeletion{Paused: restored})
			f.must(&metadata.PauseTierDeletion{})
			settle()
			p.addObject(100, 2)
			uncommitted := len(f.store.keys(objectKind)) - 3
			require.Greater(t, uncommitted, 2)

			p.deleteRecords(3)
			settle()
			require.Empty(t, f.store.keys(manifestKind))
			if restored {
				require.Len(t, f.store.keys(objectKind), uncommitted, "other metadata may have committed them")
			} else {
				require.Empty(t, f.store.keys(objectKind))
			}
		})
	}
}

func TestObjectsShrinkUntilTheStoreAcceptsThem(t *testing.T) {
	for name, c := range map[string]struct {
		segments, records int
		rejection         error
	}{
		"joined segments": {20, 1, store.ErrSizeRejected}, "a reset connection": {20, 1, errInjected},
		"one segment": {1, 20, store.ErrSizeRejected},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				p := f.createTopic("t", 1)
				f.store.edit(func(map[string][]byte) { f.store.maxBytes, f.store.rejection = 100<<10, c.rejection })
				for range c.segments {
					p.addSegment(30<<10, slices.Repeat([]int64{1}, c.records)...)
				}
				settle()
				require.EqualValues(t, 20, p.remote().End)
				require.Empty(t, p.check(dialect.TierRequest{Deep: true}).Problems)
				p.requireReadable()
			})
		})
	}
}

func TestHealthReportsOperationsThatKeepFailing(t *testing.T) {
	for name, c := range map[string]struct {
		op, suffix string
		attempt    func(testPartition)
	}{
		"retention": {"delete", objectKind, func(p testPartition) { p.deleteRecords(1) }},
		"summary":   {"put", summaryKind, func(p testPartition) { p.deleteRecords(1) }},
		"read":      {"get", objectKind, func(p testPartition) { _ = p.consume(0, 1, 1) }},
		"topic":     {"delete", objectKind, func(p testPartition) { p.apply(&metadata.DeleteTopics{Topics: []record.TopicID{p.id.Topic}}) }},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				p := f.withObjects(2)
				f.store.setHook(failing(c.op, c.suffix))
				c.attempt(p)
				time.Sleep(2 * scanInterval)
				require.NoError(t, f.tier.Health().Err)
				settle()
				c.attempt(p)
				require.ErrorIs(t, f.tier.Health().Err, errInjected)
				f.store.setHook(nil)
				settle()
				c.attempt(p)
				require.NoError(t, f.tier.Health().Err)
			})
		})
	}
}

func TestYieldNeedsAnInSyncReplicaThatHasKeptTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		y := newYielder()
		after := func(d time.Duration, better ...int32) int32 {
			time.Sleep(d)
			y.observe(better)
			to, _ := y.choose(record.PartitionID{}, []int32{1, 2})
			return to
		}
		require.Zero(t, after(0, 2, 3))
		require.Zero(t, after(yieldAfter, 3), "2 has lost the store too, and 3 is not in sync")
		require.Zero(t, after(time.Second, 2, 3))
		require.EqualValues(t, 2, after(yieldAfter, 2, 3))
		require.Zero(t, after(yieldHoldDown-time.Second, 2, 3))
		require.EqualValues(t, 2, after(time.Second, 2, 3))
	})
}

func TestOnlyALaterUploadShowsThatANodeCanWrite(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		p, w := f.withObjects(1), &uploadWatch{}
		w.reset(0)
		require.Empty(t, w.uploaders(f.Image()))
		p.addObject(100, 1)
		time.Sleep(yieldAfter)
		require.Empty(t, w.uploaders(f.Image()), "that upload may have preceded the failure")

		f.store.setHook(failing("put", ""))
		p.addSegment(100, 2)
		settle()
		require.True(t, f.tier.uploadsFail())
		p.deleteRecords(3)
		require.Empty(t, w.uploaders(f.Image()), "a deletion has moved the remote end")

		f.store.setHook(nil)
		p.addSegment(100, 3)
		settle()
		require.False(t, f.tier.uploadsFail())
		require.Equal(t, map[int32]bool{1: true}, w.uploaders(f.Image()))
	})
}
