package client

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/promise"
	"cordwood/transport/dialect"
)

// Topic is one topic with its partitions. Topics fills in names, ids and partitions; Describe fills in the rest.
type Topic struct {
	Name string `json:"name"`
	ID   string `json:"id"` // as Kafka's tools write it
	Commit
	Transition string            `json:"transition"` // of its partitions, each once; empty: nothing is being changed
	AckRaised  *int64            `json:"ackRaised,omitempty"`
	Configs    map[string]string `json:"configs"`            // effective configs
	NoEffect   map[string]string `json:"noEffect,omitempty"` // by setting, why the topic's own value changes nothing
	Partitions []Partition       `json:"partitions"`         // by number
	ReadOnly   string            `json:"readOnly,omitempty"` // why clients cannot write to it

	Internal bool `json:"-"`
}

// Partition is one partition as a node's metadata has it, and the offsets that its leader knows.
type Partition struct {
	Number         int32           `json:"partition"`
	Leader         int32           `json:"leader"` // metadata.NoNode: none
	LeaderEpoch    int32           `json:"leaderEpoch"`
	PartitionEpoch int32           `json:"partitionEpoch"` // -1: unknown, as on Apache Kafka
	Replicas       []int32         `json:"replicas"`       // also those that are only being added
	ISR            []int32         `json:"isr"`
	ELR            []int32         `json:"elr"`
	LogStartOffset int64           `json:"logStartOffset"` // -1: unknown, as without a leader
	HighWatermark  int64           `json:"highWatermark"`  // -1: unknown
	LogEndOffsets  map[int32]int64 `json:"logEndOffsets"`  // by node; a node whose log end is unknown is absent
	Transition     string          `json:"transition"`     // what is being changed: a setting or Reassignment; empty: nothing
	Target         []int32         `json:"target"`         // replicas that a reassignment leads to
	// Uncleanable reports by node why its replica of a compacted topic cannot be compacted at present.
	Uncleanable map[int32]string `json:"uncleanable,omitempty"`
	Blocker     *Blocker         `json:"blocker,omitempty"` // the oldest open transaction
	Tiers       *Tiers           `json:"tiers,omitempty"`   // nil unless the topic is tiered

	Topic   string                 `json:"-"`
	Offline []int32                `json:"-"` // replicas whose nodes are not alive, or do not respond while there is no controller
	Info    metadata.PartitionInfo `json:"-"` // what only Cordwood reports; zero on Apache Kafka
}

// Reassignment is the transition of a partition whose replicas are being changed.
const Reassignment = "reassignment"

// String is the partition's name: orders/0.
func (p *Partition) String() string { return partitionName(p.Topic, p.Number) }

func partitionName(topic string, number int32) string { return fmt.Sprintf("%s/%d", topic, number) }

// Present returns the current replicas, without the adding ones.
func (p *Partition) Present() []int32 {
	if len(p.Info.Present) > 0 {
		return p.Info.Present
	}
	return p.Replicas
}

// Led reports whether the partition has a reachable leader. Without a controller, dead leaders stay in the metadata.
func (p *Partition) Led() bool { return p.Leader >= 0 && !slices.Contains(p.Offline, p.Leader) }

// InSync returns the live members of the ISR. Without a controller, dead nodes stay in the ISR.
func (p *Partition) InSync() []int32 {
	if !p.Led() {
		return p.ISR
	}
	return without(p.ISR, p.Offline)
}

// UnderReplicated reports whether a current replica is not in sync.
func (p *Partition) UnderReplicated() bool { return len(without(p.Present(), p.InSync())) > 0 }

// Live counts the current replicas whose nodes are alive.
func (p *Partition) Live() int { return len(without(p.Present(), p.Offline)) }

// WriteQuorum is how many replicas commit a record under the quorum rule.
func (p *Partition) WriteQuorum() int { return metadata.WriteQuorum(len(p.Present()), p.Info.MinISR) }

// Untrusted returns the replicas that may not vote in a quorum-rule election, because they may have lost records since the leader last
// certified them. On Apache Kafka, which certifies none, these are the replicas out of sync.
func (p *Partition) Untrusted() []int32 {
	if p.Info.Rule == "" {
		return without(p.Replicas, p.ISR)
	}
	return without(p.Replicas, p.Info.Trusted)
}

// without returns the ids that are not among others.
func without(ids, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(others, id) })
}

// transitionOf names what is being changed on a partition, and the replicas that a reassignment leads to.
func transitionOf(info *metadata.PartitionInfo) (what string, target []int32) {
	switch {
	case len(info.NewReplicas) > 0:
		return Reassignment, info.NewReplicas
	case len(info.Adding) > 0:
		return Reassignment, info.Adding
	case info.Rule.Changing():
		return metadata.SettingCommitRule, []int32{}
	case info.Durability.Target() != info.Durability:
		return metadata.SettingCommitDurability, []int32{}
	}
	return "", []int32{}
}

// propagationTimeout is how long a new topic may take to appear in every node's metadata.
const propagationTimeout = 500 * time.Millisecond

// retryUnknownTopic retries fn for up to propagationTimeout while the topic is unknown.
func retryUnknownTopic[T any](ctx context.Context, fn func() (T, error)) (T, error) {
	for deadline := time.Now().Add(propagationTimeout); ; {
		v, err := fn()
		var unknown *NoTopicError
		if !errors.As(err, &unknown) || !mayRetry(ctx, deadline) {
			return v, err
		}
	}
}

// Topics returns the metadata of topics, by name; without names, of all topics.
func (c *Client) Topics(ctx context.Context, names ...string) ([]Topic, error) {
	return retryUnknownTopic(ctx, func() ([]Topic, error) { return describeTopics(ctx, c.anyBroker(), names) })
}

// Partition returns the metadata of one partition.
func (c *Client) Partition(ctx context.Context, topic string, number int32) (*Partition, error) {
	topics, err := c.Topics(ctx, topic)
	if err != nil {
		return nil, err
	}
	return topics[0].partition(number)
}

// partition returns one partition, else a *NoPartitionError.
func (t *Topic) partition(number int32) (*Partition, error) {
	if number < 0 || int(number) >= len(t.Partitions) {
		return nil, &NoPartitionError{Topic: t.Name, Partition: number, Partitions: len(t.Partitions)}
	}
	return &t.Partitions[number], nil
}

// partitionPageSize bounds one response of DescribeTopicPartitions; the rest follows by its cursor.
const partitionPageSize = 2000

// describeTopics pages through DescribeTopicPartitions. No names select all topics.
func describeTopics(ctx context.Context, to kmsg.Requestor, names []string) ([]Topic, error) {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.ResponsePartitionLimit = partitionPageSize
	for _, n := range names {
		t := kmsg.NewDescribeTopicPartitionsRequestTopic()
		t.Topic = n
		req.Topics = append(req.Topics, t)
	}
	var out []Topic
	for {
		resp, err := req.RequestWith(ctx, to)
		if err != nil {
			return nil, err
		}
		for i := range resp.Topics {
			if out, err = addTopic(out, &resp.Topics[i]); err != nil {
				return nil, err
			}
		}
		if resp.NextCursor == nil {
			break
		}
		next := kmsg.NewDescribeTopicPartitionsRequestCursor()
		next.Topic, next.Partition = resp.NextCursor.Topic, resp.NextCursor.Partition
		if req.Cursor != nil && req.Cursor.Topic == next.Topic && req.Cursor.Partition == next.Partition {
			return nil, errors.New("the DescribeTopicPartitions cursor did not advance")
		}
		req.Cursor = &next
	}
	slices.SortFunc(out, func(a, b Topic) int { return cmp.Compare(a.Name, b.Name) })
	return out, nil
}

// addTopic appends one topic of a response, which may begin in the middle of the last topic of out.
func addTopic(out []Topic, t *kmsg.DescribeTopicPartitionsResponseTopic) ([]Topic, error) {
	name := ""
	if t.Topic != nil {
		name = *t.Topic
	}
	if t.ErrorCode == unknownTopic {
		return nil, &NoTopicError{name}
	}
	if err := Refused(name, t.ErrorCode, nil); err != nil {
		return nil, err
	}
	if len(out) == 0 || out[len(out)-1].Name != name {
		out = append(out, Topic{
			Name: name, ID: topicID(t.TopicID), Configs: map[string]string{}, Partitions: []Partition{}, Internal: t.IsInternal,
		})
	}
	last := &out[len(out)-1]
	for i := range t.Partitions {
		p, err := partitionOf(name, &t.Partitions[i])
		if err != nil {
			return nil, err
		}
		last.Partitions = append(last.Partitions, p)
	}
	slices.SortFunc(last.Partitions, func(a, b Partition) int { return int(a.Number - b.Number) })
	return out, nil
}

func partitionOf(topic string, p *kmsg.DescribeTopicPartitionsResponseTopicPartition) (Partition, error) {
	out := Partition{
		Topic: topic, Number: p.Partition, Leader: p.LeaderID, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: -1,
		Replicas: orEmpty(p.Replicas), ISR: orEmpty(p.ISR), ELR: orEmpty(p.EligibleLeaderReplicas), Offline: p.OfflineReplicas,
		LogStartOffset: -1, HighWatermark: -1, LogEndOffsets: map[int32]int64{},
	}
	if body, found := dialect.Field(&p.UnknownTags, dialect.TagPartitionInfo); found {
		info, err := dialect.DecodePartitionInfo(body)
		if err != nil {
			return out, err
		}
		out.Info, out.PartitionEpoch = info, info.PartitionEpoch
	}
	out.Transition, out.Target = transitionOf(&out.Info)
	return out, nil
}

func orEmpty(list []int32) []int32 {
	if list == nil {
		return []int32{}
	}
	return list
}

const unknownTopic = 3 // UNKNOWN_TOPIC_OR_PARTITION

func topicID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// Commit holds a topic's settings about commits. All are empty on Apache Kafka.
type Commit struct {
	Rule       string           `json:"commitRule,omitempty"`
	Durability string           `json:"commitDurability,omitempty"`
	MinAcks    string           `json:"minAcks,omitempty"`
	Recovery   string           `json:"recoveryPolicy,omitempty"`
	Promise    *promise.Promise `json:"promise,omitempty"`
}
