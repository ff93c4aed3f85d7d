package controller

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"cordwood/fsm"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

const testStallLimit = 10 * time.Second

// starvedMachine is a machine whose clock advances by a second whenever it is read, with a watchdog that runs at each of those times.
type starvedMachine struct {
	*machine
	t     *testing.T
	clock time.Time
	index uint64
	fatal error // the watchdog's first error
}

func newStarvedMachine(t *testing.T, publish func(*metadata.Image, metadata.Delta)) *starvedMachine {
	m := &starvedMachine{t: t, clock: time.Unix(1_700_000_000, 0)}
	m.machine = newMachine(fsm.Options{Publish: publish}, func() time.Time {
		m.advance(time.Second)
		return m.clock
	})
	return m
}

func (m *starvedMachine) advance(d time.Duration) {
	m.clock = m.clock.Add(d)
	if m.fatal == nil {
		m.fatal = checkStalls(0, m.stalled(m.clock), 0, testStallLimit)
	}
}

// apply applies one batch and returns how long it took.
func (m *starvedMachine) apply(commands ...metadata.Command) time.Duration {
	var batch []*raft.Log
	for _, cmd := range commands {
		data, err := metadata.EncodeCommand(cmd)
		require.NoError(m.t, err)
		m.index++
		batch = append(batch, &raft.Log{Index: m.index, Type: raft.LogCommand, Data: data})
	}
	began := m.clock
	for _, result := range m.ApplyBatch(batch) {
		r := result.(metadata.Result)
		require.NoError(m.t, r.Err)
		for _, err := range r.Items {
			require.NoError(m.t, err)
		}
	}
	return m.clock.Sub(began)
}

func TestSlowApplyThatMakesProgressIsNotFatal(t *testing.T) {
	const count = 30
	m := newStarvedMachine(t, nil)
	m.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel},
		&metadata.RegisterBroker{Broker: metadata.Broker{ID: 1, Incarnation: "i", DirectoryID: "d", MinLevel: 1, MaxLevel: metadata.LatestLevel}})
	broker := metadata.BrokerEpoch{ID: 1, Epoch: m.Image().BrokerEpoch(1)}
	unfence := []metadata.Command{&metadata.UnfenceBroker{Broker: broker}}
	topic := metadata.NewTopic{ID: record.TopicID{1, 6: 0x40, 8: 0x80}, Name: "t", Assignment: slices.Repeat([][]int32{{1}}, count)}

	for _, step := range []struct {
		name  string
		batch []metadata.Command
	}{
		{"many commands", slices.Repeat(unfence, count)},
		{"one creates many partitions", []metadata.Command{&metadata.CreateTopics{Topics: []metadata.NewTopic{topic}}}},
		{"one changes many partitions", []metadata.Command{&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{broker}, Reason: "test"}}},
		{"one deletes many partitions", []metadata.Command{&metadata.DeleteTopics{Topics: []record.TopicID{topic.ID}}}},
	} {
		require.Greater(t, m.apply(step.batch...), count*time.Second, step.name)
		require.NoError(t, m.fatal, step.name)
	}
	m.advance(time.Hour)
	require.NoError(t, m.fatal, "an idle machine is not stalled")
}

func TestApplyWithoutProgressIsFatal(t *testing.T) {
	var m *starvedMachine
	m = newStarvedMachine(t, func(*metadata.Image, metadata.Delta) {
		m.advance(testStallLimit)
		require.NoError(t, m.fatal)
		m.advance(time.Millisecond)
	})
	m.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	require.EqualError(t, m.fatal, "metadata: applying a batch has made no progress for 10s")
}
