//go:build integration

package loops

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

var committedOffsets = flag.Int("offsets", 100_000, "committed offsets of TestKilledCoordinatorOfManyOffsets")

const (
	offsetsPerGroup = 100
	// offsetLoadTimeout is far more than a node should need to take over. It only has to tell slow from stuck.
	offsetLoadTimeout = 20 * time.Second
	groupClients      = 4
)

// TestKilledCoordinatorOfManyOffsets commits very many offsets and kills their coordinator while clients fetch them. Each response must
// be correct or retriable: an offset that is missing would make a consumer start over.
func TestKilledCoordinatorOfManyOffsets(t *testing.T) {
	e2e.Parallel(t)
	table := resultTable(t, "offsets", "in", "round", "first right answer after", "all clients served after", "told to ask again")
	for _, x := range []struct {
		where string
		named func(i int) string
	}{
		{"one partition", func(i int) string { return inPartition(7, i) }},
		{"all partitions", func(i int) string { return fmt.Sprint("group-", i) }},
	} {
		t.Run(x.where, func(t *testing.T) {
			c := e2e.Start(t, 3, harness.Options{Production: true})
			c.CreateTopic("read", offsetsPerGroup)
			m := &manyOffsets{c: c}
			for i := range *committedOffsets / offsetsPerGroup {
				m.groups = append(m.groups, x.named(i))
			}
			m.commit(t)
			for round := range e2e.Rounds(1) {
				c.AwaitInSync("__consumer_offsets")
				victim := m.coordinator(t.Context(), 0)
				require.NotNil(t, victim)
				first, all, again := m.kill(t, victim)
				table.Add(len(m.groups)*offsetsPerGroup, x.where, round+1, first, all, again)
				require.Less(t, all, offsetLoadTimeout)
				e2e.StartNode(t, victim)
			}
			for i := range m.groups {
				e2e.Await(t, offsetLoadTimeout, "the offsets of "+m.groups[i], func() error {
					correct, err := m.request(t.Context(), i)
					require.NoError(t, err)
					return e2e.Check(correct, "a retriable error")
				})
			}
		})
	}
}

// inPartition returns a name for the i-th group of a partition of __consumer_offsets.
func inPartition(partition int32, i int) string {
	for n := 0; ; n++ {
		if name := fmt.Sprintf("group-%d-%d", i, n); group.PartitionOf(name, 50) == partition {
			return name
		}
	}
}

// manyOffsets is a cluster whose groups have committed an offset for every partition of the topic read.
type manyOffsets struct {
	c      *e2e.Cluster
	groups []string
}

// offsetOf is what a group has committed for a partition. No two are the same.
func offsetOf(group int, partition int32) int64 {
	return int64(group+1)*offsetsPerGroup + int64(partition)
}

// commit commits everything, and returns when all of it is certain.
func (m *manyOffsets) commit(t *testing.T) {
	t.Helper()
	e2e.Await(t, 30*time.Second, "the groups have a coordinator", func() error {
		return e2e.Check(m.coordinator(t.Context(), 0) != nil, "none")
	})
	errs := make([]error, groupClients)
	var wg sync.WaitGroup
	for k := range errs {
		wg.Go(func() {
			for i := k; i < len(m.groups) && errs[k] == nil; i += groupClients {
				errs[k] = m.commitOne(t.Context(), i)
			}
		})
	}
	wg.Wait()
	for _, err := range errs {
		require.NoError(t, err)
	}
}

// commitOne commits the offsets of one group, and tries again where the coordinator says so.
func (m *manyOffsets) commitOne(ctx context.Context, i int) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation = m.groups[i], -1
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "read"}}
	for n := range int32(offsetsPerGroup) {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = n, offsetOf(i, n), kmsg.StringPtr("")
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	for {
		if n := m.coordinator(ctx, i); n != nil {
			resp, err := e2e.TryRequest(ctx, n, 8, req)
			if err != nil {
				return err
			}
			code := errorOf(resp)
			if code == 0 {
				return nil
			}
			if !kerr.IsRetriable(kerr.ErrorForCode(code)) {
				return fmt.Errorf("group %s: %w", m.groups[i], kerr.ErrorForCode(code))
			}
		}
		if err := harness.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
}

// coordinator looks up a group's coordinator on the running nodes; nil if none knows it.
func (m *manyOffsets) coordinator(ctx context.Context, i int) *harness.Node {
	for _, n := range m.c.Answering() {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorKeys = []string{m.groups[i]}
		resp, err := e2e.TryRequest(ctx, n, 4, req)
		if err != nil {
			continue
		}
		if at := resp.(*kmsg.FindCoordinatorResponse).Coordinators[0]; at.ErrorCode == 0 {
			return m.c.Node(int(at.NodeID))
		}
	}
	return nil
}

// request fetches all offsets of a group. It returns false for a retriable error, and an error for a wrong response.
func (m *manyOffsets) request(ctx context.Context, i int) (correct bool, err error) {
	n := m.coordinator(ctx, i)
	if n == nil {
		return false, nil
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	of := kmsg.NewOffsetFetchRequestGroup()
	of.Group = m.groups[i]
	req.Groups = []kmsg.OffsetFetchRequestGroup{of}
	resp, err := e2e.TryRequest(ctx, n, 8, req)
	if err != nil {
		return false, nil //nolint:nilerr // the node may have been killed
	}
	g := &resp.(*kmsg.OffsetFetchResponse).Groups[0]
	switch err := kerr.ErrorForCode(g.ErrorCode); {
	case err != nil && kerr.IsRetriable(err):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("group %s: %w", of.Group, err)
	case len(g.Topics) != 1 || len(g.Topics[0].Partitions) != offsetsPerGroup:
		return false, fmt.Errorf("group %s: offsets are missing", of.Group)
	}
	for _, p := range g.Topics[0].Partitions {
		if p.ErrorCode != 0 || p.Offset != offsetOf(i, p.Partition) {
			return false, fmt.Errorf("group %s, partition %d: offset %d (error code %d), want %d", of.Group, p.Partition, p.Offset, p.ErrorCode,
				offsetOf(i, p.Partition))
		}
	}
	return true, nil
}

// kill kills the coordinator of the first group while clients fetch offsets of it and of others that it coordinates. It returns how
// long it took until one and until each of them got a correct response, and the number of retries.
func (m *manyOffsets) kill(t *testing.T, victim *harness.Node) (first, all time.Duration, again int) {
	t.Helper()
	var queried []int
	for i := 0; len(queried) < groupClients; i++ {
		if m.coordinator(t.Context(), i) == victim {
			queried = append(queried, i)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*offsetLoadTimeout)
	defer cancel()
	took, retries, errs := make([]time.Duration, len(queried)), make([]int, len(queried)), make([]error, len(queried))
	began := time.Now()
	require.NoError(t, victim.Kill())
	var wg sync.WaitGroup
	for k, i := range queried {
		wg.Go(func() {
			for correct := false; !correct && errs[k] == nil; {
				if correct, errs[k] = m.request(ctx, i); !correct && errs[k] == nil {
					retries[k]++
					errs[k] = harness.Sleep(ctx, 5*time.Millisecond)
				}
			}
			took[k] = time.Since(began)
		})
	}
	wg.Wait()
	first = took[0]
	for k := range queried {
		require.NoError(t, errs[k])
		first, all, again = min(first, took[k]), max(all, took[k]), again+retries[k]
	}
	return first, all, again
}
