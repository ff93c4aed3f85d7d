package share

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/fsm/share"
	"cordwood/logstore/record"
)

func TestRecordRenewedForTenMinutesDelaysNoOther(t *testing.T) {
	runFixture(t, func(t *testing.T, f *fixture) {
		slow, fast := f.consumer("slow"), f.consumer("fast")
		f.produce(0, 1)
		require.Equal(t, "0:0-0x1", slow.fetch())
		for first, end := int64(1), time.Now().Add(10*time.Minute); time.Now().Before(end); first += 100 {
			f.produce(0, 100)
			require.Equal(t, fmt.Sprintf("0:%d-%dx1", first, first+99), fast.fetch())
			require.NoError(t, fast.acknowledge(first, first+99, share.Accept))
			require.NoError(t, slow.acknowledge(0, 0, share.Renew))
			time.Sleep(20 * time.Second)
		}
		time.Sleep(10 * time.Second)
		require.Equal(t, "0:0-0x2", fast.fetch())
	})
}

func TestAcknowledgementThatWasNotCommittedIsNotConfirmed(t *testing.T) {
	runFixture(t, func(t *testing.T, f *fixture) {
		c := f.consumer("a")
		f.produce(0, 2)
		require.Equal(t, "0:0-1x1", c.fetch())
		f.locked(func() { f.loseResponses = 3 })
		require.NoError(t, c.acknowledge(0, 0, share.Accept))

		f.locked(func() { f.coordinatorDown = true })
		require.ErrorIs(t, c.acknowledge(1, 1, share.Accept), share.ErrCoordinatorUnavailable)
		time.Sleep(writeTimeout)
		require.Empty(t, c.fetch())
		f.locked(func() { f.coordinatorDown = false })
		require.Equal(t, "0:1-1x1", c.fetch())
	})
}

func TestWaitingFetchesShareTheRecordsAndTheirWrites(t *testing.T) {
	runFixture(t, func(t *testing.T, f *fixture) {
		const consumers = 10
		var got, want []string
		var running sync.WaitGroup
		for i := range consumers {
			want = append(want, fmt.Sprintf("0:%d-%[1]dx1", i))
			c := f.consumer(fmt.Sprint(i))
			c.maxRecords = 1
			running.Go(func() {
				result := c.fetch()
				f.locked(func() { got = append(got, result) })
				var offset int64
				_, err := fmt.Sscanf(result, "0:%d", &offset)
				assert.NoError(t, err)
				assert.NoError(t, c.acknowledge(offset, offset, share.Accept))
			})
		}
		time.Sleep(100 * time.Millisecond)
		f.locked(func() { f.writes = 0 })
		began := time.Now()
		f.produce(0, consumers)
		running.Wait()
		slices.Sort(got)
		require.Equal(t, want, got)
		require.Less(t, time.Since(began), 100*time.Millisecond, "no fetch waits for MaxWait")
		f.locked(func() { assert.LessOrEqual(t, f.writes, 2) })
	})
}

func TestGroupWithoutSessionsHoldsNoMemory(t *testing.T) {
	runFixture(t, func(t *testing.T, f *fixture) {
		c := f.consumer("a")
		f.produce(0, 2)
		require.Equal(t, "0:0-1x1", c.fetch())
		c.disconnect()
		time.Sleep(time.Second)
		require.Empty(t, f.m.allGroups())
		require.Zero(t, f.m.Sessions())
		require.Zero(t, f.m.sessionPartitions.Load())
		require.Equal(t, "0:0-1x2", f.consumer("b").fetch())
	})
}

func TestPartitionWithAnErrorGetsNoRecords(t *testing.T) {
	runFixture(t, func(t *testing.T, f *fixture) {
		c := f.consumer("a")
		require.Empty(t, c.fetch())
		f.locked(func() { f.logs[0].failReads = 2 })
		f.produce(0, 1)
		for _, wait := range []time.Duration{0, time.Second} { // only a new error ends the wait
			began := time.Now()
			require.Equal(t, "0:error", c.fetch())
			require.Equal(t, wait, time.Since(began))
		}
		require.Equal(t, "0:0-0x1", c.fetch())
	})
}

func TestDownloadDelaysNoOtherPartitionAndWakesTheFetch(t *testing.T) {
	runFixture(t, func(t *testing.T, f *fixture) {
		const download = rereadInterval / 5
		c := f.consumer("a")
		require.Empty(t, c.fetch())
		f.locked(func() { f.logs[0].remote = true })
		f.produce(0, 1)
		f.produce(1, 1)
		began := time.Now()
		require.Equal(t, "1:0-0x1", c.fetch())
		time.AfterFunc(download, func() {
			f.locked(func() {
				f.logs[0].remote = false
				f.logs[0].downloaded.Wake()
			})
		})
		require.Equal(t, "0:0-0x1", c.fetch())
		require.Equal(t, download, time.Since(began))
	})
}

func TestDeadLettersResumeAfterARestartWithoutASession(t *testing.T) {
	runFixture(t, func(t *testing.T, f *fixture) {
		c := f.consumer("a")
		f.locked(func() { f.lettersDown = true })
		f.produce(0, 3)
		require.Equal(t, "0:0-2x1", c.fetch())
		require.NoError(t, c.acknowledge(1, 2, share.Reject))
		f.m.Close()
		f.start()
		go f.m.ResumeDeadLetters(t.Context())

		time.Sleep(recheckInterval + time.Second)
		blocked := f.m.Deliveries(testGroup)
		require.Len(t, blocked, 1)
		require.EqualValues(t, 2, blocked[0].Archiving)
		require.Contains(t, blocked[0].DeadLetterError, "connection refused")

		f.locked(func() { f.lettersDown = false })
		time.Sleep(2 * recheckInterval)
		synctest.Wait()
		f.locked(func() { assert.Equal(t, []string{"1", "2"}, f.letters) })
		require.Empty(t, f.m.allGroups())
	})
}

func TestCopiesWithoutAnAuthorContinueWithAWarning(t *testing.T) {
	deny := func(_, _, _ string) bool { return false }
	p := &sharePartition{topic: "jobs", g: &shareGroup{m: &Manager{opt: Options{MayRead: deny}}}}
	allowed, warning := p.mayCopy(metadata.ShareSettings{DeadLetterTopic: "dlq.jobs", DeadLetterCopy: true})
	require.True(t, allowed)
	require.Contains(t, warning, "without a check of ACLs")
}

func TestLocksOutliveALeaderEpochUnlessAnotherLeaderHasReadTheState(t *testing.T) {
	runFixture(t, func(t *testing.T, f *fixture) {
		id := record.PartitionID{Topic: jobs}
		raiseEpoch := func(by int32) {
			g := f.m.lockGroup(testGroup)
			defer g.mu.Unlock()
			next := *f.image.Load().Partition(id)
			next.LeaderEpoch += by
			g.partitions[id].followLeader(&next)
		}
		c := f.consumer("a")
		f.produce(0, 2)
		require.Equal(t, "0:0-1x1", c.fetch())
		raiseEpoch(1)
		require.Empty(t, f.consumer("b").fetch())
		require.NoError(t, c.acknowledge(0, 0, share.Accept))

		f.produce(0, 1)
		read := group.ShareRead{ID: id, LeaderEpoch: f.image.Load().Partition(id).LeaderEpoch}
		f.locked(func() { f.handle(group.NewShareReadRequest(testGroup, []group.ShareRead{read})) })
		raiseEpoch(3)
		require.Equal(t, "0:1-2x1", c.fetch())
	})
}
