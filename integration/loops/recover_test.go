//go:build integration && linux

package loops

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// TestClusterGoesOnWithItsLastDisk loses the disks of two nodes of three for good. The third has every record, and the blank ones wait for
// it, until an operator tells it to go on without them. One of the old disks comes back later and must be refused.
func TestClusterGoesOnWithItsLastDisk(t *testing.T) {
	e2e.Parallel(t)
	ctx := e2e.Context(t, 3*time.Minute)
	c := e2e.Start(t, 3, harness.Options{})
	left, gone, back := c.Nodes[2], c.Nodes[0], c.Nodes[1]
	writers := writeUnderBothRules(c)
	for _, w := range writers {
		require.NoError(t, w.WaitAcked(ctx, 300))
		require.NoError(t, w.Stop(30*time.Second))
	}
	for _, rule := range bothRules {
		c.AwaitInSync(rule)
	}
	require.NoError(t, c.Kill())
	old := copyData(t, back)
	require.NoError(t, gone.Wipe())
	require.NoError(t, back.Wipe())

	recoverLeft := func(flags ...string) e2e.Result {
		return e2e.At(t).CLI(append([]string{"cluster", "recover", "--data", left.DataDir()}, flags...)...)
	}
	require.NotZero(t, recoverLeft().Code)
	refused := recoverLeft("--accept-loss", "1000")
	require.NotZero(t, refused.Code)
	output := refused.Output()
	require.Contains(t, output, "nothing was changed")
	_, number, _ := strings.Cut(output, "error: ")
	number, _, _ = strings.Cut(number, " partition")
	t.Log(output)
	t.Log(recoverLeft("--accept-loss", number).RequireExit(0).Output())

	c.StartAll(60 * time.Second)
	for _, rule := range bothRules {
		c.AwaitInSync(rule)
		c.AwaitCertified(rule)
		w := c.StartWriter(rule, "after", 200)
		require.NoError(t, w.WaitAcked(ctx, 100))
		c.StopAndVerify(rule, w, writers[rule].File).RequireOK(t)
	}

	require.NoError(t, back.Kill())
	restore(t, back, old)
	require.NoError(t, back.Start())
	code, err := back.Wait(ctx)
	require.NoError(t, err)
	require.NotZero(t, code)
	require.Contains(t, back.LogTail(3), "the cluster was recovered without this data directory")
}

// TestRecoveryFromStaleSurvivorReportsLoss recovers from a voter that was down while the others went on. A non-voter keeps its disk.
func TestRecoveryFromStaleSurvivorReportsLoss(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 4, harness.Options{})
	var voters []int32
	var nonVoter int32
	e2e.Await(t, e2e.LongWait, "three voters", func() error {
		voters = nil
		for _, n := range c.Info().Nodes {
			if n.Voter {
				voters = append(voters, int32(n.ID))
			} else {
				nonVoter = int32(n.ID)
			}
		}
		return e2e.Check(len(voters) == 3, voters)
	})
	survivor := c.Nodes[voters[0]-1]
	var topics, wantEvents []string
	for _, rule := range bothRules {
		c.CreateTopicOn(rule+"-lost", [][]int32{voters}, "commit.rule="+rule)
		c.CreateTopicOn(rule+"-kept", [][]int32{{voters[0], voters[1], nonVoter}}, "commit.rule="+rule)
		topics = append(topics, rule+"-lost", rule+"-kept")
	}
	for _, topic := range topics {
		c.AwaitCertified(topic)
	}
	require.NoError(t, survivor.Kill())
	for _, topic := range topics {
		c.Send(topic, 0, "unseen")
		wantEvents = append(wantEvents, topic+"/0")
	}
	require.NoError(t, c.Kill())
	for _, id := range voters[1:] {
		require.NoError(t, c.Nodes[id-1].Wipe())
	}

	preview := e2e.At(t).CLI("cluster", "recover", "--data", survivor.DataDir(), "--accept-loss", "4").RequireExit(0)
	require.Regexp(t, `last heard from a controller of cluster \S+ at \d{4}-`, preview.Stdout)
	mark := c.MarkLogs()
	e2e.StartNode(t, survivor)
	for _, n := range c.Others(survivor) {
		e2e.StartNode(t, n)
	}
	for _, topic := range topics {
		c.AwaitInSync(topic)
		e2e.SendBatch(t, c.ManualClient(), topic, 0, "newProducer")
		c.Send(topic, 0, "oldProducer")
		want := `^\d:newProducer,\d:oldProducer$`
		if strings.HasSuffix(topic, "-kept") {
			want = `^\d:unseen,\d:newProducer,\d:oldProducer$`
		}
		require.Regexp(t, want, strings.Join(c.CommittedValues(topic), ","), topic)
	}
	var events []string
	for _, e := range e2e.Events(c.LogsSince(mark), metadata.EventDataLoss) {
		events = append(events, fmt.Sprintf("%s/%d", e.Topic, e.Partition))
	}
	slices.Sort(events)
	require.ElementsMatch(t, wantEvents, slices.Compact(events))
}

// Releases counted no loss for a partition whose only replica survives, and scripts pass that number.
func TestRecoveryOfQuietNodeShowsLastContactAndTakesReleasedCount(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{})
	c.CreateUnreplicated("orders", 2)
	n, lastChange := c.Node(1), time.Now().UTC().Format(time.RFC3339)
	file := filepath.Join(n.DataDir(), "raft", "last-contact")
	e2e.Await(t, e2e.LongWait, "a contact after the last change", func() error {
		contact, err := os.ReadFile(file)
		return e2e.Check(string(contact) > lastChange, string(contact), err)
	})
	require.NoError(t, n.Kill())
	contact := e2e.ReadFile(t, file)
	require.Contains(t, e2e.At(t).CLI("cluster", "recover", "--data", n.DataDir(), "--accept-loss", "1").Stderr, "nothing was changed")
	r := e2e.At(t).CLI("cluster", "recover", "--data", n.DataDir(), "--accept-loss", "0").RequireExit(0)
	require.Contains(t, r.Stdout, " at "+contact)
	require.Contains(t, r.Stderr, "2 partitions may lose records")
}

func TestTierRestartAfterRecoverySetsLocalRecordsAside(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startWithObjects(t, 1, "a")
	n := c.Nodes[0]
	c.AlterConfig("orders", "local.retention.ms", "-2")
	c.Send("orders", 0, "local")
	e2e.StopNodes(t, n)
	behind := copyData(t, n)

	e2e.StartNode(t, n)
	c.AlterConfig("orders", "local.retention.ms", "1")
	c.fill("orders", "c", "d")
	e2e.StopNodes(t, n)
	survivor := copyData(t, n)
	require.NoError(t, os.RemoveAll(filepath.Join(survivor, "orders-0")))
	e2e.Exec(t, "cp", "-a", filepath.Join(behind, "orders-0"), survivor).RequireExit(0)
	c.recoverFrom(survivor)

	require.Equal(t, []string{"0:a", "1:local", "2:c", "3:d"}, c.CommittedValues("orders"))
	kept, err := filepath.Glob(filepath.Join(n.DataDir(), "orders-0.*-stray", "*1.log"))
	require.NoError(t, err)
	require.Len(t, kept, 1)
	require.Contains(t, e2e.ReadFile(t, kept[0]), "local")
}
