package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/load"
	"cordwood/integration/systems"
	"cordwood/transport/client"
)

// migrate is make migrate. Its clients are in migrate_clients.go, and its checks in migrate_checks.go.
var migrate = tool{
	name: streams.name, title: "Migration from Kafka", version: "4.4.0",
	use:  "producers, consumer groups and a Streams application move to Cordwood",
	jars: streams.jars, once: streams.once, eos: true,
	run: func(ctx context.Context, s *stage) error {
		ctx, fail := context.WithCancelCause(ctx)
		defer fail(nil)
		m := migration{stage: s, fail: fail, history: newHistory(), producers: newWorkers(fail), consumers: newWorkers(fail)}
		return m.run(ctx)
	},
}

const (
	mirrorName = "old"

	plainTopic, compactedTopic, compressedTopic, transactionalTopic = "plain", "compacted", "compressed", "transactional"

	// WordCount.java determines these names.
	streamsGroup = "words"
)

// consumedTopics each have a consumer group of the same name.
var consumedTopics = []string{plainTopic, compactedTopic, compressedTopic, transactionalTopic}

// eagerCompaction makes a topic's offsets sparse within seconds.
var eagerCompaction = map[string]string{"cleanup.policy": "compact", "segment.ms": "5000", "min.cleanable.dirty.ratio": "0.01"}

// The heap, the JVM's options and the properties let three Kafka nodes run beside everything else on a small machine.
const sourceHeap, sourceJavaOptions = "320m", "-XX:+UseSerialGC -XX:TieredStopAtLevel=1"

const sourceProperties = `default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
transaction.abort.timed.out.transaction.cleanup.interval.ms=1000
group.initial.rebalance.delay.ms=0
log.cleaner.backoff.ms=2000
log.cleaner.dedupe.buffer.size=8388608`

// streamsConfigs outlast Kafka's failover on a busy machine. Streams can die if Kafka aborts a transaction that it is committing.
var streamsConfigs = []string{"transaction.timeout.ms=45000", "session.timeout.ms=45000", "commit.interval.ms=1000",
	"repartition.purge.interval.ms=15000"}

// migration moves the clients of a real Kafka, the source, to the stage's nodes, the target.
type migration struct {
	*stage
	fail           context.CancelCauseFunc // ends the run when a client fails
	old            *systems.Kafka
	source, target *kadm.Client
	mirrors        *client.Client
	topics         []string // of the source, with those of Streams

	copier, streams *process
	kills           int // of the copier

	*history
	producers, consumers *workers
}

func (m *migration) run(ctx context.Context) (err error) {
	progress("  starting Kafka")
	m.old = &systems.Kafka{Nodes: 3, Heap: sourceHeap, JavaOptions: sourceJavaOptions, Properties: sourceProperties}
	if err := m.startKafka(ctx, m.old); err != nil {
		return err
	}
	source, err := kgo.NewClient(patient(m.old.Seeds())...)
	if err != nil {
		return err
	}
	defer source.Close()
	if m.mirrors, err = client.Connect(ctx, client.Options{Seeds: m.cluster.Bootstrap(), Timeout: time.Minute}); err != nil {
		return err
	}
	defer m.mirrors.Close()
	m.source, m.target = kadm.NewClient(source), kadm.NewClient(m.client)
	err = inOrder(ctx, m.loadSource, m.startMirror, m.injectFaults, m.stopClients, m.promote, m.compareClusters,
		m.loadTarget, m.checkClients)
	err = errors.Join(err, context.Cause(ctx))
	if err != nil {
		m.fail(err) // a client may be in the middle of a step
	}
	m.producers.close()
	m.consumers.close()
	return err
}

// loadSource starts the clients on Kafka, and waits until all of them work and compaction has left gaps.
func (m *migration) loadSource(ctx context.Context) error {
	for _, topic := range append([]string{linesTopic, countsTopic}, consumedTopics...) {
		configs := map[string]map[string]string{compactedTopic: eagerCompaction}[topic]
		if err := load.CreateTopic(ctx, m.old.Seeds(), topic, wordPartitions, 3, configs); err != nil {
			return err
		}
	}
	if err := m.compile(ctx, "WordCount"); err != nil {
		return err
	}
	if err := m.startClients(ctx, "kafka", m.old.Seeds(), m.source); err != nil {
		return err
	}
	err := m.until(ctx, upLimit, "every group to commit offsets", func(ctx context.Context) error { return committing(ctx, m.source) })
	if err != nil {
		return err
	}
	topics, err := m.source.ListTopics(ctx)
	if err != nil {
		return err
	}
	m.topics = topics.Names()
	changelog := slices.IndexFunc(m.topics, isChangelog)
	if changelog < 0 {
		return fmt.Errorf("there is no changelog among the topics %v", m.topics)
	}
	if err := alterTopic(ctx, m.source, m.topics[changelog], eagerCompaction); err != nil {
		return err
	}
	return m.until(ctx, workLimit, "compaction", func(ctx context.Context) error {
		client.Pause(ctx, 2*time.Second) // each attempt reads both topics
		return errors.Join(hasGaps(ctx, m.old.Seeds(), compactedTopic), hasGaps(ctx, m.old.Seeds(), m.topics[changelog]))
	})
}

func isChangelog(topic string) bool { return strings.HasSuffix(topic, "-changelog") }

// startClients starts all clients. Streams gets an empty state directory.
func (m *migration) startClients(ctx context.Context, cluster string, seeds []string, admin *kadm.Client) (err error) {
	progress("  starting the clients on %s", cluster)
	name := "streams-" + cluster
	command := m.java("WordCount", strings.Join(seeds, ","), filepath.Join(m.dir, name))
	if m.streams, err = m.start(name, append(command, streamsConfigs...)...); err != nil {
		return err
	}
	err = m.until(ctx, upLimit, "Streams to join its group", func(ctx context.Context) error {
		client.Pause(ctx, time.Second)
		groups, err := admin.DescribeGroups(ctx, streamsGroup)
		if state := groups[streamsGroup].State; err == nil && state != "Stable" {
			err = fmt.Errorf("the group is %q", state)
		}
		return err
	})
	if err != nil {
		return err
	}
	m.producers, m.consumers = newWorkers(m.fail), newWorkers(m.fail)
	return errors.Join(m.startProducers(ctx, m.producers, seeds), m.startConsumers(ctx, m.consumers, seeds))
}

// mirror runs a mirror command that needs the source.
func (m *migration) mirror(ctx context.Context, verb string, args ...string) error {
	return run(ctx, m.binary, m.mirrorArgs(m.old, verb, args...)...)
}

func (s *stage) mirrorArgs(from *systems.Kafka, verb string, args ...string) []string {
	return append([]string{"-b", s.seeds, "mirror", verb, mirrorName, "--from-brokers", strings.Join(from.Seeds(), ",")}, args...)
}

func (m *migration) startMirror(ctx context.Context) error {
	progress("  starting the mirror")
	if err := m.mirror(ctx, "create"); err != nil {
		return err
	}
	return m.startCopier(ctx)
}

func (m *migration) startCopier(context.Context) (err error) {
	command := append([]string{m.binary}, m.mirrorArgs(m.old, "run", "--interval", "1s")...)
	m.copier, err = m.start(fmt.Sprint("copier-", m.kills), command...)
	return err
}

// killCopier kills the copier at a random moment of its work.
func (m *migration) killCopier(ctx context.Context) error {
	err := m.until(ctx, upLimit, "the copier to start", func(context.Context) error { return m.copier.requireOutput("copying from") })
	if err != nil {
		return err
	}
	delay := rand.N(time.Second)
	progress("  killing the copier in %v", delay.Round(time.Millisecond))
	if !client.Pause(ctx, delay) {
		return ctx.Err()
	}
	m.kills++
	return errors.Join(m.copier.Fault(), m.copier.Kill())
}

func (m *migration) injectFaults(ctx context.Context) error {
	restart := func(ctx context.Context) error { return inOrder(ctx, m.killCopier, m.startCopier) }
	// The first kill hits the start and the initial copy.
	if err := inOrder(ctx, restart, m.advances, restart, m.advances); err != nil {
		return err
	}
	topics, err := m.source.ListTopics(ctx, transactionalTopic)
	if err != nil {
		return err
	}
	leader := topics[transactionalTopic].Partitions[0].Leader
	progress("  killing Kafka's node %d", leader)
	if err := m.old.Kill(leader); err != nil {
		return err
	}
	revive := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, upLimit)
		defer cancel()
		return m.old.Revive(ctx, leader)
	}
	if err := inOrder(ctx, m.advances, m.killCopier, revive, m.startCopier, m.advances); err != nil {
		return err
	}
	if leader, err = m.leader(ctx, transactionalTopic); err != nil {
		return err
	}
	if err := m.without(ctx, leader, m.advances, restart, m.advances); err != nil {
		return err
	}
	if err := inOrder(ctx, restart, m.advances); err != nil {
		return err
	}
	return m.until(ctx, workLimit, "the copier to commit group offsets", func(ctx context.Context) error {
		return errors.Join(m.supervise(ctx), committing(ctx, m.target))
	})
}

// advances waits until every partition of the target has passed the source's present end, which takes every producer, Streams and
// the copier.
func (m *migration) advances(ctx context.Context) error {
	var goal kadm.ListedOffsets
	return m.until(ctx, workLimit, "every partition of the mirror to advance", func(ctx context.Context) error {
		if goal == nil {
			ends, err := listed(m.source.ListEndOffsets(ctx, m.topics...))
			if err != nil {
				return err
			}
			goal = ends
		}
		if err := m.supervise(ctx); err != nil {
			return err
		}
		ends, err := listed(m.target.ListEndOffsets(ctx, m.topics...))
		goal.Each(func(g kadm.ListedOffset) {
			if end, _ := ends.Lookup(g.Topic, g.Partition); err == nil && end.Offset <= g.Offset {
				err = fmt.Errorf("%s/%d ends at %d, not beyond %d", g.Topic, g.Partition, end.Offset, g.Offset)
			}
		})
		return err
	})
}

// supervise fails the run if a partition has stopped.
func (m *migration) supervise(ctx context.Context) error {
	state, err := m.mirrors.Mirror(ctx, mirrorName)
	if err != nil {
		return err
	}
	for name, topic := range state.Topics {
		for n, p := range topic.Partitions {
			if p.Stop != nil {
				m.fail(fmt.Errorf("%s/%d has stopped as %s: %s", name, n, p.Stop.Reason, p.Stop.Detail))
				return ctx.Err()
			}
		}
	}
	return nil
}

// stopClients leaves every group in the middle of its input, and Streams in the middle of a transaction.
func (m *migration) stopClients(ctx context.Context) error {
	progress("  stopping the clients")
	m.consumers.pause()
	if err := errors.Join(m.streams.Kill(), m.producers.work(ctx, abortEvery+1)); err != nil {
		return err
	}
	m.producers.close()
	// A last poll of less than a batch, so that a consumer usually has to resume inside one.
	if err := m.consumers.step(ctx, batchRecords-2); err != nil {
		return err
	}
	m.consumers.close()
	return m.inTheMiddle(ctx)
}

// promote cuts over with the product's own checks, which wait until Kafka has aborted the transaction of Streams and expired its member.
func (m *migration) promote(ctx context.Context) error {
	progress("  promoting")
	err := m.until(ctx, workLimit, "promote --dry-run", func(ctx context.Context) error {
		client.Pause(ctx, 2*time.Second) // each attempt starts a process
		return errors.Join(m.supervise(ctx), m.mirror(ctx, "promote", "--dry-run"))
	})
	if err != nil {
		return err
	}
	if err := m.mirror(ctx, "verify"); err != nil {
		return err
	}
	if err := m.mirror(ctx, "promote", "--settle", "2s"); err != nil {
		return err
	}
	m.note("%d kills of the copier", m.kills)
	return errors.Join(m.copier.Fault(), m.copier.Stop(syscall.SIGTERM, stopTimeout), m.copier.Err())
}

// loadTarget stops Kafka, runs the clients on Cordwood, and changes a commit rule under their load.
func (m *migration) loadTarget(ctx context.Context) error {
	if err := errors.Join(m.old.Stop(), m.startClients(ctx, "cordwood", m.cluster.Bootstrap(), m.target)); err != nil {
		return err
	}
	if err := m.producers.work(ctx, 2*abortEvery); err != nil {
		return err
	}
	progress("  switching %s to commit.rule=quorum", transactionalTopic)
	if err := run(ctx, m.binary, "-b", m.seeds, "topic", "alter", transactionalTopic, "-c", "commit.rule=quorum"); err != nil {
		return err
	}
	if err := inOrder(ctx, m.usesQuorum, func(ctx context.Context) error { return m.producers.work(ctx, 2*abortEvery) }); err != nil {
		return err
	}
	m.producers.close()
	return nil
}
