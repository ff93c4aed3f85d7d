package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/wait"
	"cordwood/integration/load"
	"cordwood/integration/systems"
	"cordwood/transport/client"
)

// bench starts clusters and runs jobs on them.
type bench struct {
	options
	keys     keyStore      // zero: no TLS listener
	proxy    systems.Proxy // nil: the nodes connect directly
	volumes  bool          // each node has its data on a volume of its own
	topics   int
	failures []error

	kafkaProperties, cordwoodSettings string // more lines for the configuration of new clusters
}

// cluster is a started system.
type cluster struct {
	system interface {
		systems.System
		TLSSeeds() []string
		Terminate(ctx context.Context, node int32) error
	}
	subject  subject
	dir      string
	nodes    []*harness.Node // of Cordwood
	profiled []*harness.Node
	volumes  []*volume // by node, if bench.volumes is set
	reclaims bool      // the topics of each job are deleted after it, which also ends their write-back
}

// promptDeletion makes Kafka remove the files of a deleted topic at once.
const promptDeletion = "log.segment.delete.delay.ms=500\nlog.initial.task.delay.ms=500\n"

// onKafka calls f with a new Kafka cluster, and removes that afterwards.
func (b *bench) onKafka(ctx context.Context, f func(cluster) error) (err error) {
	kafka := &systems.Kafka{Script: b.kafka, Dir: filepath.Join(b.dir, "kafka"), KeyStore: b.keys.file, Proxy: b.proxy,
		Properties: promptDeletion + b.kafkaProperties}
	volumes, err := b.mountVolumes(ctx, kafka.Dir, "")
	defer func() { err = errors.Join(err, kafka.Stop(), removeVolumes(volumes), os.RemoveAll(kafka.Dir)) }()
	if err != nil {
		return err
	}
	if _, err := kafka.Start(ctx); err != nil {
		return err
	}
	return f(cluster{system: kafka, dir: kafka.Dir, volumes: volumes})
}

// onCluster is onKafka for any system.
func (b *bench) onCluster(ctx context.Context, who subject, f func(cluster) error) (err error) {
	if who.isKafka() {
		return b.onKafka(ctx, f)
	}
	ours := &systems.Cordwood{Binary: who.binary, Dir: filepath.Join(b.dir, "cordwood"), KeyStore: b.keys.file, Proxy: b.proxy,
		Pprof: b.fixedRate.profiles != "", Settings: b.cordwoodSettings}
	volumes, err := b.mountVolumes(ctx, ours.Dir, "n")
	defer func() { err = errors.Join(err, ours.Stop(), removeVolumes(volumes), os.RemoveAll(ours.Dir)) }()
	if err != nil {
		return err
	}
	if _, err := ours.Start(ctx); err != nil {
		return err
	}
	c := cluster{system: ours, subject: who, dir: ours.Dir, nodes: ours.Nodes(), volumes: volumes}
	if ours.Pprof {
		c.profiled = ours.Nodes()
	}
	return f(c)
}

// mountVolumes does nothing unless b.volumes is set. A node's directory in dir is named by a prefix and its id.
func (b *bench) mountVolumes(ctx context.Context, dir, prefix string) ([]*volume, error) {
	if !b.volumes {
		return nil, nil
	}
	var dataDirs []string
	for node := 1; node <= 3; node++ {
		dataDirs = append(dataDirs, filepath.Join(dir, fmt.Sprint(prefix, node), "data"))
	}
	return mountVolumes(ctx, dataDirs, b.fileSystem)
}

// warmMemory fills the page cache, unless -cold is set.
func (o options) warmMemory(ctx context.Context) error {
	if o.cold {
		return nil
	}
	return load.FillFreeMemory(ctx, o.dir)
}

const topicPrefix = "measured-"

// createTopic returns the name of a new topic whose replicas are in sync.
func (b *bench) createTopic(ctx context.Context, c cluster, partitions, replicas int, settings ...client.Setting) (string, error) {
	b.topics++
	topic := client.NewTopic{Name: fmt.Sprintf("%s%d", topicPrefix, b.topics), Partitions: int32(partitions), Replication: int16(replicas),
		Settings: []client.Setting{{Name: "min.insync.replicas", Value: "2"}, {Name: "file.delete.delay.ms", Value: "500"}}}
	topic.Settings = append(topic.Settings, settings...)
	if !c.subject.isKafka() {
		topic.Settings = append(topic.Settings, client.Setting{Name: "commit.rule", Value: c.subject.rule})
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	admin, err := client.Connect(ctx, client.Options{Seeds: c.system.Seeds(), Timeout: drainTimeout})
	if err != nil {
		return "", err
	}
	defer admin.Close()
	needsForce := c.subject.rule == "quorum" && replicas == 2
	created, err := admin.CreateTopics(ctx, []client.NewTopic{topic}, client.ChangeOptions{Force: needsForce})
	if err == nil {
		err = created[0].Err
	}
	if err != nil {
		return "", fmt.Errorf("create topic %s: %w", topic.Name, err)
	}
	return topic.Name, load.Settled(ctx, c.system.Seeds(), topic.Name, partitions, replicas)
}

// deleteTopics deletes the topics with topicPrefix, and waits until their files are gone.
func deleteTopics(ctx context.Context, seeds []string, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(seeds...))
	if err != nil {
		return err
	}
	defer admin.Close()
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return fmt.Errorf("list topics: %w", err)
	}
	names := slices.DeleteFunc(topics.Names(), func(name string) bool { return !strings.HasPrefix(name, topicPrefix) })
	deleted, err := admin.DeleteTopics(ctx, names...)
	if err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	for _, topic := range deleted {
		// A busy broker still lists a topic that an earlier call has deleted.
		alreadyDeleted := errors.Is(topic.Err, kerr.UnknownTopicOrPartition)
		if topic.Err != nil && !alreadyDeleted {
			return fmt.Errorf("delete topic %s: %w", topic.Topic, topic.Err)
		}
	}
	return wait.Until(ctx, 200*time.Millisecond, func() error {
		left, err := filepath.Glob(filepath.Join(dir, "*", "data", topicPrefix+"*"))
		if len(left) > 0 {
			return fmt.Errorf("%s is not deleted", left[0])
		}
		return wait.Final(err)
	})
}
