//go:build integration

package loops

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/e2e"
)

func TestShareReadsTheObjectStore(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	c := startTiered(t, 1)
	c.createTiered("jobs", 1)
	c.CreateTopic("dlq.jobs", 1, deadLetterConfig)
	q := newJobQueue(t, c.Cluster, "jobs", "share.isolation.level=read_committed", "errors.deadletterqueue.topic.name=dlq.jobs",
		"errors.deadletterqueue.copy.record.enable=true")
	c.BeginTransaction("jobs", "aborted")(kgo.TryAbort)
	c.fill("jobs", "a", "b")
	c.fill("jobs", "c")

	s := q.session("a")
	s.minBytes = 150 // more than the last object has
	require.Equal(t, "2-3x1", s.next())
	s.must(2, 2, kgo.AckAccept)
	s.must(3, 3, kgo.AckReject)
	awaitDeadLetters(t, c.Cluster, "dlq.jobs", "3:b")
	require.Equal(t, []string{"c"}, drainQueue(c.Endpoint, "jobs", "jobs"))
}

func TestShareWhileTheObjectStoreIsDown(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	c := startTiered(t, 1)
	node := c.Nodes[0]
	c.createTiered("jobs", 1)
	for range 2 { // so that only the store knows the first leader epoch
		c.fill("jobs", "remote")
		e2e.RestartAs(t, node, e2e.Binary(t))
	}
	c.fill("jobs", "remote")
	away := filepath.Join(t.TempDir(), "away")
	e2e.StopNodes(t, node)
	require.NoError(t, os.Rename(c.store, away))
	require.NoError(t, os.Mkdir(c.store, 0o700))
	e2e.StartNode(t, node)
	q := newJobQueue(t, c.Cluster, "jobs")
	q.reset(3)
	c.Send("jobs", 0, "local")
	s := q.session("a")
	require.Equal(t, "3-3x1", s.fetch(10*time.Second), "a group that has caught up does not need the store")
	s.close()

	q.reset(0)
	e2e.AwaitEqual(t, "KAFKA_STORAGE_ERROR", func() string { return s.fetch(time.Second) })
	require.Equal(t, "start 0, lag 4", q.progress())
	require.NoError(t, os.Remove(c.store))
	require.NoError(t, os.Rename(away, c.store))
	s.close()
	require.Equal(t, []string{"local", "remote", "remote", "remote"}, drainQueue(c.Endpoint, "jobs", "jobs"))
}

// A fetch must not wait for the download of one partition after another (see KAFKA-19133): the locks that it has taken would expire.
func TestShareServesLocalRecordsWhileTheObjectStoreHangs(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	const remote = 12
	c := startTiered(t, 1)
	c.createTiered("jobs", 1+remote)
	allowShortLocks(c.Endpoint)
	q := newJobQueue(t, c.Cluster, "jobs", "share.record.lock.duration.ms=4000")
	for p := int32(1); p <= remote; p++ {
		c.Send("jobs", p, "remote")
	}
	for p := int32(1); p <= remote; p++ {
		c.awaitRemoteOnly("jobs", p, 1)
	}
	c.AlterConfig("jobs", "local.retention.ms", fmt.Sprint(time.Hour.Milliseconds()))
	for _, object := range c.storedKeys(".object") { // opening a pipe blocks, as on a network file system that is gone
		require.NoError(t, os.Remove(object))
		require.NoError(t, syscall.Mkfifo(object, 0o600))
	}
	c.Send("jobs", 0, "local")

	s := q.session("a")
	for p := int32(1); p <= remote; p++ {
		s.partitions = append(s.partitions, p)
	}
	require.Equal(t, "0-0x1", s.next())
	s.must(0, 0, kgo.AckAccept)
}
