package scenarios

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// Franz names the client that runs in this process.
const Franz = "franz-go"

// The subjects of streams, besides the names of the commit rules.
const (
	Uninvolved    = "uninvolved"
	OffsetCommits = "offset commits"
	Transactions  = "transactions"
)

// The load. Rates are in records per second, of each stream.
const (
	partitionCount = 12
	recordBytes    = 1000

	fullRate  = 1000 // of franz-go under each rule
	lightRate = 200  // of franz-go in events that mostly wait, which share the cores
	relayRate = 50   // of the other clients, which send nearly a request per record
	probeRate = 20   // of the uninvolved topic, the offset commits and the transactions
)

// pauseTopic is a topic with one stream.
type pauseTopic struct {
	Stream
	name       string
	rule       metadata.CommitRule
	ofRule     bool // the stream's subject is the rule
	assignment [][]int32
	rate       int
	connect    func(seeds []string, topic string, c *consumption) (produceClient, error)
}

// assignment places partitions on the replicas in every order, so that each node leads, and each follower comes first somewhere.
// The target leads partition 0.
func (s *site) assignment(partitions int) (all [][]int32) {
	t, p, l := s.target, s.peer, s.slow
	orders := [][]int32{{t, l, p}, {p, t, l}, {l, p, t}, {t, p, l}, {p, l, t}, {l, t, p}}
	for i := range partitions {
		all = append(all, orders[i%len(orders)])
	}
	return all
}

// planTopics returns the topics of the event.
func (r *pauseRun) planTopics() (topics []pauseTopic) {
	rules := []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum}
	if r.cordwood == nil {
		rules = rules[:1]
	}
	for _, rule := range rules {
		t := pauseTopic{Stream: Stream{Client: Franz, Subject: string(rule)}, name: string(rule), rule: rule, ofRule: true,
			assignment: r.assignment(partitionCount), rate: fullRate, connect: r.connectFranz}
		if r.Waits {
			t.rate = lightRate
		}
		if r.moves {
			t.assignment = r.assignment(1)
		}
		topics = append(topics, t)
		if !r.allClients {
			continue
		}
		for _, relay := range r.opt.Relays {
			t.Client = relay.Client
			t.name = string(rule) + "-" + relay.Client
			t.rate = relayRate
			t.connect = relay.connect
			topics = append(topics, t)
		}
	}
	if len(r.spares) > 0 {
		topics = append(topics, pauseTopic{Stream: Stream{Client: Franz, Subject: Uninvolved}, name: "uninvolved", rule: metadata.RuleISR,
			assignment: [][]int32{r.spares}, rate: probeRate, connect: r.connectFranz})
	}
	topics = append(topics, r.transactionsTopic(Franz, "transactions", kmsg.Produce))
	if r.freezes {
		topics = append(topics, r.transactionsTopic(FranzInEndTxn, "transactions-end", kmsg.EndTxn))
	}
	return topics
}

// transactionsTopic has the rule quorum. Under isr, a slow follower would delay each transaction several times over, and that would hide
// the event.
func (r *pauseRun) transactionsTopic(clientName, topic string, heldBefore kmsg.Key) pauseTopic {
	connect := func(seeds []string, topic string, seen *consumption) (produceClient, error) {
		return r.connectTransactions(seeds, topic, seen, heldBefore)
	}
	return pauseTopic{Stream: Stream{Client: clientName, Subject: Transactions}, name: topic, rule: metadata.RuleQuorum,
		assignment: r.assignment(1), rate: probeRate, connect: connect}
}

func (r *pauseRun) topicNames() (names []string) {
	for _, t := range r.topics {
		names = append(names, t.name)
	}
	return names
}

// ruleTopics returns the topics to which an operation on topics applies.
func (r *pauseRun) ruleTopics() (names []string) {
	for _, t := range r.topics {
		if t.ofRule {
			names = append(names, t.name)
		}
	}
	return names
}

func (r *pauseRun) createTopics(ctx context.Context) error {
	var topics []client.NewTopic
	for _, t := range r.topics {
		settings := []client.Setting{{Name: metadata.SettingMinISR, Value: "2"}}
		if r.cordwood != nil {
			settings = append(settings, client.Setting{Name: metadata.SettingCommitRule, Value: string(t.rule)})
		}
		topics = append(topics, client.NewTopic{Name: t.name, Partitions: -1, Replication: -1, Assignment: t.assignment, Settings: settings})
	}
	return topicErrors(r.admin.CreateTopics(ctx, topics, client.ChangeOptions{}))
}

// throttleSpares limits the rate at which the spare nodes copy each rule's topic.
func (r *pauseRun) throttleSpares(ctx context.Context) error {
	nodes, err := r.admin.Cluster(ctx)
	if err != nil {
		return err
	}
	rate := []client.Setting{{Name: metadata.SettingFollowerRate, Value: strconv.Itoa(moveThrottle)}}
	for _, id := range r.spares {
		if err := r.admin.AlterBrokerConfigs(ctx, nodes, id, rate, nil, client.ChangeOptions{}); err != nil {
			return err
		}
	}
	return r.alter(ctx, r.ruleTopics(), metadata.SettingFollowerThrottled, "*")
}

// fill writes movedBytes of unmeasured records to each rule's topic.
func (r *pauseRun) fill(ctx context.Context) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(r.nodes.Seeds()...), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, c.Close) // ProduceSync ignores ctx once a record is in flight
	defer stop()
	value := make([]byte, recordBytes)
	var records []*kgo.Record
	for _, topic := range r.ruleTopics() {
		for range movedBytes / len(value) {
			records = append(records, &kgo.Record{Topic: topic, Value: value})
		}
	}
	return c.ProduceSync(ctx, records...).FirstErr()
}

type coordinatorLookup func(ctx context.Context, ids ...string) kadm.FindCoordinatorResponses

// findCoordinated returns at least n group ids or transactional ids whose coordinator is the target. The first call creates the internal
// topic.
func (r *pauseRun) findCoordinated(ctx context.Context, find coordinatorLookup, n int) ([]string, error) {
	ids := make([]string, metadata.InternalPartitions)
	for i := range ids {
		ids[i] = "pauses-" + strconv.Itoa(i)
	}
	var found []string
	err := poll(ctx, setupTimeout, func(ctx context.Context) error {
		found = nil
		for _, c := range find(ctx, ids...).Sorted() {
			if c.Err == nil && c.NodeID == r.target {
				found = append(found, c.Name)
			}
		}
		if len(found) < n {
			return fmt.Errorf("node %d coordinates %d of %d ids, and the load needs %d", r.target, len(found), len(ids), n)
		}
		return nil
	})
	return found, err
}

// startStreams starts the clients of every topic, and the offset commits.
func (r *pauseRun) startStreams(ctx context.Context) error {
	r.origin = time.Now()
	for _, t := range r.topics {
		s := newStream(t.Stream, r.origin)
		c, err := t.connect(r.nodes.Seeds(), t.name, s.consumption)
		if err != nil {
			return err
		}
		s.countLost = func(ctx context.Context, writes []write) (int, error) { return r.countLostRecords(ctx, t, writes) }
		s.start(ctx, c, t.rate)
		r.streams = append(r.streams, s)
	}
	s := newStream(Stream{Client: Franz, Subject: OffsetCommits}, r.origin)
	c, err := r.connectCommits(s.consumption)
	if err != nil {
		return err
	}
	s.countLost = r.countLostCommits
	s.start(ctx, c, probeRate)
	r.streams = append(r.streams, s)
	return nil
}

// countLostRecords reads a topic back. An error means that the number is unknown.
func (r *pauseRun) countLostRecords(ctx context.Context, t pauseTopic, writes []write) (lost int, err error) {
	for number := range t.assignment {
		l := measureLoss(ctx, r.admin, client.TopicPartition{Topic: t.name, Partition: int32(number)}, writes, recoveryTimeout)
		if !l.known() {
			return 0, fmt.Errorf("read %s/%d back: %s", t.name, number, l.reason)
		}
		lost += len(l.lost)
	}
	return lost, nil
}
