package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/loop"
	"cordwood/configs"
	"cordwood/fsm/metadata"
)

const (
	declaredCreateVersion = 7
	declaredCreateTimeout = 10 * time.Second
	declaredPollInterval  = 200 * time.Millisecond
	// declaredNodesTimeout is how long creation waits for all nodes of cluster.join, so that each gets its share of the partitions.
	declaredNodesTimeout = 10 * time.Second
	// declaredOpenTimeout is how long a node delays its readiness for the topics.
	declaredOpenTimeout = 15 * time.Second
)

var errTooFewNodes = errors.New("too few nodes have joined")

// declaredTopics creates the topics of topics.create, once in each run of a node.
//
// All nodes try, and the controller lets one of them succeed. Clients must not get there first, because automatic creation would use
// the default number of partitions. Delaying the client listeners is not enough: the inter-broker listener serves clients from the
// start, and a topic may wait for other nodes for any time. So a topic is pending, and exempt from automatic creation on this node,
// from before any listener opens until it exists or was permanently refused.
type declaredTopics struct {
	topics  []configs.DeclaredTopic
	next    atomic.Pointer[[]configs.DeclaredTopic] // the pending ones; run replaces the slice and never changes it
	tried   atomic.Bool                             // every topic has had its first attempt
	invalid []error

	expectedNodes   int // the entries of cluster.join
	defaultReplicas int
	image           func() *metadata.Image
	send            func(context.Context, kmsg.Request) kmsg.Response
	log             *slog.Logger
	logLimit        *loop.LogLimiter
}

func (b *Broker) newDeclaredTopics() *declaredTopics {
	d := &declaredTopics{
		expectedNodes: max(1, len(b.cfg.Cluster.Join)), defaultReplicas: int(b.cfg.Topics.Replication),
		image: b.controller.Image,
		send:  func(ctx context.Context, req kmsg.Request) kmsg.Response { return b.handlers.Self(ctx, req) },
		log:   b.log, logLimit: loop.NewLogLimiter(time.Minute),
	}
	d.topics, d.invalid = b.cfg.Topics.Declared()
	d.next.Store(&d.topics)
	d.tried.Store(len(d.topics) == 0)
	return d
}

// pending reports whether this node still intends to create the topic.
func (d *declaredTopics) pending(name string) bool {
	return slices.ContainsFunc(*d.next.Load(), func(t configs.DeclaredTopic) bool { return t.Name == name })
}

// run returns when no topic is pending or ctx has ended. The node must have replayed the metadata.
func (d *declaredTopics) run(ctx context.Context) {
	for _, err := range d.invalid {
		d.log.Error("skipping an invalid entry of topics.create", "err", err)
	}
	d.awaitNodes(ctx)
	for {
		var remaining []configs.DeclaredTopic
		for _, t := range *d.next.Load() {
			if !d.settle(ctx, t) {
				remaining = append(remaining, t)
			}
		}
		d.next.Store(&remaining)
		d.tried.Store(true)
		if len(remaining) == 0 || !loop.Sleep(ctx, declaredPollInterval) {
			return
		}
	}
}

// awaitNodes waits until the expected nodes are alive, unless there is nothing to create. This node is always among them.
func (d *declaredTopics) awaitNodes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, declaredNodesTimeout)
	defer cancel()
	for {
		image, alive := d.image(), 0
		for node := range image.Brokers() {
			if node.Alive() {
				alive++
			}
		}
		missing := slices.ContainsFunc(d.topics, func(t configs.DeclaredTopic) bool { return image.Topic(t.Name) == nil })
		if !missing || alive >= d.expectedNodes || !loop.Sleep(ctx, declaredPollInterval/10) {
			return
		}
	}
}

// settle creates a topic unless it exists, and logs the outcome. It returns false if another attempt is needed.
func (d *declaredTopics) settle(ctx context.Context, t configs.DeclaredTopic) bool {
	if existing := d.image().Topic(t.Name); existing != nil {
		d.compare(t, existing)
		return true
	}
	err := d.create(ctx, t)
	switch {
	case err == nil:
		d.log.Info("created a topic of topics.create", "topic", t.Name)
		return true
	case errors.Is(err, kerr.TopicAlreadyExists):
		// Another node was faster. A second attempt would create the topic again if a client has deleted it meanwhile.
		if existing := d.image().Topic(t.Name); existing != nil {
			d.compare(t, existing)
		}
		return true
	case ctx.Err() != nil:
		return false
	case !d.mayRecover(err):
		d.log.Error("cannot create a topic of topics.create: correct its entry and restart", "topic", t.Name, "err", err)
		return true
	}
	if suppressed, ok := d.logLimit.Pass(t.Name, time.Now()); ok {
		d.log.Warn("cannot create a topic of topics.create yet: retrying", "topic", t.Name, "err", err, "suppressed", suppressed)
	}
	return false
}

// mayRecover reports whether a later attempt can succeed without a change of the configuration.
func (d *declaredTopics) mayRecover(err error) bool {
	var code *kerr.Error
	return !errors.As(err, &code) || code.Retriable || code == kerr.InvalidReplicationFactor && d.expectedNodes > 1
}

// compare warns if an existing topic is not as declared. It is never changed: more partitions would move keys.
func (d *declaredTopics) compare(t configs.DeclaredTopic, existing *metadata.Topic) {
	partitions, replicas := len(existing.Partitions), len(existing.Partitions[0].Replicas)
	policy, set := existing.Configs[metadata.SettingCleanupPolicy]
	if !set {
		policy = "delete"
	}
	samePartitions := t.Partitions < 0 || int(t.Partitions) == partitions
	sameReplicas := t.Replicas < 0 || int(t.Replicas) == replicas
	samePolicy := t.CleanupPolicy == "" || slices.Equal(sortedPolicies(t.CleanupPolicy), sortedPolicies(policy))
	if !samePartitions || !sameReplicas || !samePolicy {
		d.log.Warn("a topic of topics.create exists with other values and is left unchanged", "topic", t.Name,
			"detail", fmt.Sprintf("%d partitions, %d replicas, cleanup.policy=%s", partitions, replicas, policy))
	}
}

func sortedPolicies(list string) []string {
	return slices.Sorted(strings.SplitSeq(strings.ReplaceAll(list, " ", ""), ","))
}

// expectedBrokers is expectedNodes without those that have registered as controller-only, but at least 1.
func (d *declaredTopics) expectedBrokers(image *metadata.Image) int {
	expected := d.expectedNodes
	for node := range image.Brokers() {
		if !node.HostsReplicas() {
			expected--
		}
	}
	return max(1, expected)
}

// create sends a request for one topic, so that an error of the whole request affects no other.
func (d *declaredTopics) create(ctx context.Context, t configs.DeclaredTopic) error {
	// The controller caps the default replication factor at the nodes that it knows, which are few while a cluster forms.
	image := d.image()
	needed := int(t.Replicas)
	if needed < 0 {
		needed = min(image.DynamicConfigs(metadata.NoNode).Int(metadata.SettingReplicationFactor, d.defaultReplicas), d.expectedBrokers(image))
	}
	if joined := image.PlaceableBrokers(); joined < needed && d.expectedNodes > 1 {
		return fmt.Errorf("%w: %d, for %d replicas", errTooFewNodes, joined, needed)
	}

	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = t.Name, t.Partitions, t.Replicas
	if t.CleanupPolicy != "" {
		topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: metadata.SettingCleanupPolicy, Value: &t.CleanupPolicy}}
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.SetVersion(declaredCreateVersion)
	req.TimeoutMillis = int32(declaredCreateTimeout.Milliseconds())
	req.Topics = append(req.Topics, topic)
	resp, ok := d.send(ctx, req).(*kmsg.CreateTopicsResponse)
	if !ok || len(resp.Topics) != 1 {
		return errors.New("no response from the local handler")
	}
	result := resp.Topics[0]
	err := kerr.ErrorForCode(result.ErrorCode)
	if err != nil && result.ErrorMessage != nil {
		return explain(err, "%s", *result.ErrorMessage)
	}
	return err
}
