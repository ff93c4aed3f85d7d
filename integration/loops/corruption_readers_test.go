//go:build integration

package loops

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/ondisk"
	"cordwood/logstore/vfs"
	"cordwood/transport/client"
)

// In each case, the reader that it names is the first to meet the damage.
func TestCorruptionOnRunningNodes(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Settings: "storage: { compaction_interval: 500ms, scrub_period: 0s }\n" +
		"topics: { internal_partitions: 1 }"})
	sideBySide(t, c, map[string]func(*testing.T, *e2e.Cluster){
		"compacted":                  corruptCompacted,
		"transactional":              corruptTransactions,
		"share group":                corruptQueue,
		"offset by time":             corruptTimestamp,
		"backup":                     corruptBeforeBackup,
		"unreadable sector":          corruptSector,
		"scrub":                      corruptBeforeScrub,
		"every replica":              corruptEveryReplica,
		"every replica transactions": corruptEveryReplicaOfTransaction,
	})
}

func corruptCompacted(t *testing.T, c *e2e.Cluster) {
	l := newLedger(t, c, "compacted", smallSegments, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01").write(100)
	l.sent = 55 // the keys from here on are written again, so one batch keeps half of its records
	l.records = l.records[:l.sent]
	l.write(300)
	for _, n := range c.Nodes {
		e2e.AwaitEqual(t, len(l.records), func() (records int) {
			for _, b := range l.batches(n) {
				if !b.IsControl() {
					records += int(b.Count)
				}
			}
			return records
		})
	}
	leader := l.aged().leader()
	l.flip(50, leader)
	l.flip(55, c.Others(leader)[0])
	l.requireWhole()
}

func corruptTransactions(t *testing.T, c *e2e.Cluster) {
	l := newLedger(t, c, "transactional", smallSegments).writeTransactions().aged()
	leader := l.leader()
	abortMarker := l.batchAt(leader, l.records[20].Offset-1)
	require.True(t, abortMarker.IsControl())
	l.flip(50, leader)
	require.NoError(t, abortMarker.FlipValueBit())
	l.requireWhole()
}

func corruptQueue(t *testing.T, c *e2e.Cluster) {
	l := newLedger(t, c, "queue", smallSegments).write(300).aged()
	c.CLIf("group set workers share.auto.offset.reset=earliest").RequireExit(0)
	c.AwaitMetadata()
	l.flip(100, l.leader())
	worker := c.ManualClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics(l.topic), kgo.DisableFetchCRCValidation())
	ctx := e2e.Context(t, repairWait)
	var got []*kgo.Record
	for len(got) < len(l.records) && ctx.Err() == nil {
		got = append(got, worker.PollFetches(ctx).Records()...) // errors are retriable until the repair
	}
	slices.SortFunc(got, func(a, b *kgo.Record) int { return cmp.Compare(a.Offset, b.Offset) })
	l.requireLines("the share group", ledgerLines(got))
}

// corruptTimestamp makes a batch look too old for a search.
func corruptTimestamp(t *testing.T, c *e2e.Cluster) {
	const maxTimestampAt = 35
	l := newLedger(t, c, "timed", smallSegments).write(300).aged()
	wanted := l.records[105]
	b := l.batchAt(l.leader(), wanted.Offset)
	require.NoError(t, ondisk.Edit([]ondisk.Batch{b}, b.Pos+maxTimestampAt, b.Pos+maxTimestampAt+8, func(field []byte) { clear(field) }))
	found := (&tieredCluster{Cluster: c, t: t}).offsetAt(l.topic, 0, wanted.Timestamp.UnixMilli())
	require.Equal(t, wanted.Offset, found.Offset)
}

func corruptBeforeBackup(t *testing.T, c *e2e.Cluster) {
	l := newLedger(t, c, "saved", smallSegments).write(300).aged()
	l.flip(100, l.leader())
	dir := t.TempDir()
	c.CLIf("backup create %s --topics saved", dir).RequireExit(0)
	c.CLIf("backup restore %s --rename saved=restored", dir).RequireExit(0)
	l.requireLines("the backup", l.consume("restored"))
}

func corruptSector(t *testing.T, c *e2e.Cluster) {
	l := newLedger(t, c, "unreadable", smallSegments, "commit.rule=quorum").write(300)
	leader := l.leader()
	require.NoError(t, leader.SetRules(vfs.Rule{Path: "unreadable-0/*.log", BadSectors: true}))
	b := l.aged().batchAt(leader, l.records[100].Offset)
	f, err := vfs.OS{}.OpenExisting(b.File)
	require.NoError(t, err)
	require.NoError(t, vfs.MarkBadSectors(f, b.Pos, b.Pos+1))
	require.NoError(t, f.Close())
	l.requireWhole()
}

func corruptBeforeScrub(t *testing.T, c *e2e.Cluster) {
	l := newLedger(t, c, "scrubbed", smallSegments).write(300).aged()
	for _, r := range l.safety().Replicas {
		require.NotNil(t, r.Integrity)
		require.Zero(t, r.Integrity.Scrubbed)
	}
	repaired := func() (byNode []int) {
		for _, n := range l.scrub(0) {
			byNode = append(byNode, n.Repaired)
		}
		return byNode
	}
	began := time.Now()
	l.flip(100, c.Node(1))
	l.flip(200, c.Node(3)) // another batch, or the first repair's request could find it before the scrub
	require.Equal(t, []int{1, 0, 1}, repaired())
	require.Equal(t, []int{0, 0, 0}, repaired())
	for _, r := range l.safety().Replicas {
		require.Empty(t, r.Integrity.Damaged)
		require.WithinRange(t, time.UnixMilli(r.Integrity.Scrubbed), began.Add(-time.Second), time.Now())
	}
	require.Empty(t, l.healthDetails(client.RecordsDamaged))
	l.requireWhole()
}

func corruptEveryReplica(t *testing.T, c *e2e.Cluster) {
	l := newLedger(t, c, "everywhere", smallSegments).write(300).aged()
	lost := l.flip(100, c.Nodes...)
	l.requireOnlyLoss(lost)
	l.awaitHealth(client.RecordsDamaged, 0, lost)
	l.scrub(0)
}

func corruptEveryReplicaOfTransaction(t *testing.T, c *e2e.Cluster) {
	l := newLedger(t, c, "held", smallSegments).writeTransactions().aged()
	lost := l.flip(20, c.Nodes...)
	l.scrub(20)
	l.awaitHealth(client.RecordsDamaged, len(c.Nodes), lost)
	var damaged []client.OffsetRange
	for _, r := range l.safety().Ranges {
		if len(r.Damaged) == 0 {
			require.ElementsMatch(t, ids(c.Nodes), r.Holders)
			continue
		}
		require.ElementsMatch(t, ids(c.Nodes), r.Damaged)
		require.Empty(t, r.Holders)
		damaged = append(damaged, client.OffsetRange{From: r.From, End: r.End})
	}
	require.Equal(t, []client.OffsetRange{lost}, damaged)

	c.CLIf("partition give-up held/0").RequireExit(7)
	fetched := (&tieredCluster{Cluster: c, t: t}).fetch(l.leader(), l.topic, lost.From)
	require.Equal(t, kerr.KafkaStorageError, kerr.ErrorForCode(fetched.ErrorCode))
	require.Empty(t, fetched.RecordBatches)
	require.Empty(t, l.lossEvents(), "only an operator gives up transactional records")

	c.CLIf("partition give-up held/0 --accept-data-loss --yes").RequireExit(0)
	l.requireOnlyLoss(lost)
	l.awaitHealth(client.RecordsDamaged, 0, lost)
	l.scrub(0)
}

// Every replica is damaged in another place, so whichever leads must repair before it loads its state or serves.
func TestCorruptionOnStoppedNodes(t *testing.T) {
	e2e.OptIn(t, "damage")
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Settings: "topics: { internal_partitions: 1 }"})
	deleted := newLedger(t, c, "deleted-segment", smallSegments).write(600)
	markers := newLedger(t, c, "abort-markers").writeTransactions()
	const groups = 8
	for i := range int64(groups) {
		c.CommitOffset(fmt.Sprint("group", i), deleted.topic, 100+i)
	}
	internal := []*ledger{{t: t, c: c, topic: metadata.OffsetsTopic}, {t: t, c: c, topic: metadata.TransactionsTopic}}
	for _, l := range internal {
		l.awaitReplicas(groups)
	}
	require.NoError(t, c.Kill())
	for _, n := range c.Nodes {
		require.NoError(t, os.Remove(deleted.batchAt(n, int64(130*n.ID)).File))
		require.NoError(t, markers.batchAt(n, markers.records[ledgerBatch*n.ID].Offset-1).FlipValueBit())
		for _, l := range internal {
			require.NoError(t, l.batches(n)[n.ID].FlipValueBit())
		}
	}
	c.StartAll(e2e.LongWait)
	eachLedger(t, []*ledger{deleted, markers}, (*ledger).requireWhole)
	for i := range int64(groups) {
		require.Equal(t, e2e.Offsets{deleted.topic + "/0": 100 + i}, c.GroupOffsets(fmt.Sprint("group", i)))
	}
	markers.writeTransactions().requireRecords()
	c.CLIf("cluster scrub --timeout 1m").RequireExit(0)
	require.Empty(t, e2e.Events(c.LogsSince(nil), "DataLossPossible"))
}

func TestCorruptionOfTieredTopic(t *testing.T) {
	e2e.OptIn(t, "damage")
	e2e.Parallel(t)
	tiered := startTiered(t, 3)
	tiered.createTiered("probe", 1) // waits for the store
	sideBySide(t, tiered.Cluster, map[string]func(*testing.T, *e2e.Cluster){
		"only the store has a copy": func(t *testing.T, c *e2e.Cluster) {
			l := newLedger(t, c, "uploaded", smallSegments, "remote.storage.enable=true", "local.retention.ms=3600000").write(300).aged()
			e2e.AwaitValue(t, repairWait, "an upload", l.safety, func(s client.Safety) bool { return s.Ranges[0].InStore })
			l.flip(20, c.Nodes...)
			l.requireWhole()
		},
		"the uploader reads first": func(t *testing.T, c *e2e.Cluster) {
			l := newLedger(t, c, "pending", smallSegments).write(300).aged()
			l.flip(100, l.leader())
			c.AlterConfig(l.topic, "remote.storage.enable", "true")
			c.AlterConfig(l.topic, "local.retention.ms", "1")
			(&tieredCluster{Cluster: c, t: t}).awaitRemoteOnly(l.topic, 0, l.records[200].Offset)
			l.requireRecords()
		},
	})
}
