package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/load"
	"cordwood/integration/systems"
	"cordwood/transport/client"
)

// migrations are make migrate. Their steps are in the files migrate_*.go: the commands of the guide, security, clients and checks.
var migrations = []tool{
	{
		name: "migrate-2.8", title: "Migration from Kafka with ZooKeeper", version: "2.8.2",
		use:  "producers, consumer groups and a Streams application move to Cordwood, over SASL_SSL",
		jars: streams.jars, once: streams.once, eos: true,
		nodes: secureNodes, run: migrateFromZooKeeper,
	},
	{
		name: "migrate-4.4", title: "Migration from Kafka", version: "4.4.0",
		use:  "the same clients move after faults, and keep their passwords",
		jars: streams.jars, wheels: []string{"confluent-kafka==2.16.2"}, once: streams.once, eos: true,
		nodes: secureNodes, run: migrateFromKRaft,
	},
}

// migrateFromZooKeeper names its source with a client.properties file. It has a single broker and no faults, to save time.
func migrateFromZooKeeper(ctx context.Context, s *stage) error {
	m := &migration{stage: s, fromProperties: true}
	m.old = &systems.Kafka{Version: "2.8.2", Nodes: 1, Properties: "authorizer.class.name=kafka.security.authorizer.AclAuthorizer"}
	return m.run(ctx, m.secureSource, m.prepare, m.createSourceTopics, m.warnsOfAllowEveryone, m.loadSource,
		m.startMirror, m.advances, m.awaitInSync, m.missesUsers, m.addUsers, m.verifyAll,
		m.stopClients, m.promote, m.verifyAll, m.compareClusters,
		m.loadTarget, m.checkClients, m.verifyAll)
}

// migrateFromKRaft names its source with a profile.
func migrateFromKRaft(ctx context.Context, s *stage) error {
	m := &migration{stage: s}
	m.old = &systems.Kafka{Nodes: 3, Properties: `authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
default.replication.factor=3
min.insync.replicas=2`}
	stopSource := func(context.Context) error { return m.old.Stop() }
	return m.run(ctx, m.secureSource, m.prepare, m.createSourceTopics, m.loadSource,
		m.startMirror, m.injectFaults, m.awaitInSync, m.missesUsers, m.importUsers, m.verifyAll,
		m.stopClients, m.rollProducers, m.promote, m.verifyAll, m.compareClusters,
		stopSource, m.loadTarget, m.checkClients)
}

const (
	mirrorName             = "old"
	sourceName, targetName = "kafka", "cordwood"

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

const sourceProperties = `offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
transaction.abort.timed.out.transaction.cleanup.interval.ms=1000
group.initial.rebalance.delay.ms=0
log.cleaner.backoff.ms=2000
log.cleaner.dedupe.buffer.size=8388608
`

// streamsConfigs outlast Kafka's failover on a busy machine. Streams can die if Kafka aborts a transaction that it is committing.
// With a shorter commit interval, a busy machine leaves it no time between the commits.
var streamsConfigs = []string{"transaction.timeout.ms=45000", "session.timeout.ms=45000", "commit.interval.ms=5000",
	"repartition.purge.interval.ms=15000"}

// migration moves the clients of a real Kafka, the source, to the stage's nodes, the target.
type migration struct {
	*stage
	fail           context.CancelCauseFunc // ends the run when a client fails
	old            *systems.Kafka
	from, to       *endpoint    // for the applications and the mirror
	fromProperties bool         // the commands name the source with --from-config
	commands       io.Writer    // the transcript of the guide's commands
	source, target *kadm.Client // of super users
	mirrors        *client.Client
	topics         []string // of the source, with those of Streams

	copier, streams *process
	kills           int // of the copier

	*history
	producers, consumers *workers
}

// run starts Kafka, and runs the steps.
func (m *migration) run(ctx context.Context, steps ...func(context.Context) error) (err error) {
	ctx, m.fail = context.WithCancelCause(ctx)
	defer m.fail(nil)
	m.history, m.producers, m.consumers = newHistory(), newWorkers(m.fail), newWorkers(m.fail)
	commands, err := os.Create(filepath.Join(m.dir, "commands.log"))
	if err != nil {
		return err
	}
	m.commands, m.after = commands, append(m.after, commands.Close)
	if err := m.startSource(ctx); err != nil {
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
	err = errors.Join(inOrder(ctx, steps...), context.Cause(ctx))
	if err != nil {
		m.fail(err) // a client may be in the middle of a step
	}
	m.producers.close()
	m.consumers.close()
	return err
}

func (m *migration) startSource(ctx context.Context) error {
	progress("  starting Kafka")
	m.from = newEndpoint(sourceName, m.dir, m.old.TLSSeeds())
	m.to = newEndpoint(targetName, m.dir, m.cluster.BootstrapOf(secureListener))
	m.old.Heap, m.old.JavaOptions, m.old.KeyStore = sourceHeap, sourceJavaOptions, m.from.file("keystore.jks")
	m.old.Properties = sourceProperties + sourceSecurity + m.old.Properties
	if err := m.from.createKeyStore(ctx, m.old.KeyStore); err != nil {
		return err
	}
	if err := inOrder(ctx, m.from.createTrustStore, m.to.createTrustStore); err != nil {
		return err
	}
	return m.startKafka(ctx, m.old)
}

func (m *migration) createSourceTopics(ctx context.Context) error {
	for _, topic := range append([]string{linesTopic, countsTopic}, consumedTopics...) {
		configs := map[string]map[string]string{compactedTopic: eagerCompaction}[topic]
		if err := load.CreateTopic(ctx, m.old.Seeds(), topic, wordPartitions, m.old.Nodes, configs); err != nil {
			return err
		}
	}
	return nil
}

// loadSource starts the clients on Kafka, and waits until all of them work and compaction has left gaps.
func (m *migration) loadSource(ctx context.Context) error {
	if err := m.compile(ctx, "WordCount"); err != nil {
		return err
	}
	if err := m.startClients(ctx, m.from, m.source); err != nil {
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
func (m *migration) startClients(ctx context.Context, e *endpoint, admin *kadm.Client) error {
	progress("  starting the clients on %s", e.name)
	login, err := e.shopOptions()
	if err != nil {
		return err
	}
	name := "streams-" + e.name
	command := m.java("WordCount", strings.Join(e.seeds, ","), filepath.Join(m.dir, name))
	if m.streams, err = m.start(name, slices.Concat(command, streamsConfigs, e.javaProperties(streamsUser))...); err != nil {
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
	if err := e.enforcesACLs(ctx); err != nil {
		return err
	}
	return errors.Join(m.startProducers(ctx, m.producers, e.seeds, login), m.startConsumers(ctx, m.consumers, e.seeds, login))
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
	m.note("%d kills of the copier", m.kills)
	return nil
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

// loadTarget runs the clients on Cordwood, and changes a commit rule under their load.
func (m *migration) loadTarget(ctx context.Context) error {
	if err := m.startClients(ctx, m.to, m.target); err != nil {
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
