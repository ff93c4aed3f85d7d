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
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/tierall"
	"cordwood/integration/internal/wait"
	"cordwood/integration/load"
	"cordwood/transport/client"
)

// stage is where one program runs: three nodes of its own, and a directory for all that it writes.
type stage struct {
	cluster   *harness.Cluster
	binary    string // path of cordwood
	seeds     string // addresses of the nodes, separated by commas
	installed string // directory of what was downloaded
	kafka     string // path of integration/kafka/kafka.sh
	sources   string // directory of java/ and python/
	dir       string
	eos       bool // the program runs in exactly-once mode
	client    *kgo.Client
	processes []*process
	after     []func() error // called by close
	notes     []string       // for the table
}

// nodeSettings make the nodes compact often, and let groups begin soon.
const nodeSettings = `storage: { compaction_interval: 500ms }
groups: { initial_rebalance_delay: 500ms }`

// newStage starts the nodes. adjust may be nil. close must follow, also after an error.
func newStage(ctx context.Context, binary, dir string, adjust func(*harness.Options) error) (*stage, error) {
	s := &stage{dir: dir, binary: binary}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return s, err
	}
	nodes := harness.Options{Binary: binary, Nodes: 3, Dir: dir, Settings: nodeSettings, Production: true}
	if adjust != nil {
		if err := adjust(&nodes); err != nil {
			return s, err
		}
	}
	var err error
	s.cluster, err = harness.New(nodes)
	if err != nil {
		return s, err
	}
	s.seeds = strings.Join(s.cluster.Bootstrap(), ",")
	if err := errors.Join(s.cluster.Start(), s.cluster.WaitReady(ctx, time.Minute)); err != nil {
		return s, err
	}
	s.client, err = kgo.NewClient(kgo.SeedBrokers(s.cluster.Bootstrap()...))
	return s, err
}

// tierAllTopics tiers the program's topics until the stage closes, and then notes how much was read from the store.
func (s *stage) tierAllTopics(ctx context.Context) error {
	tierer, err := tierall.Start(ctx, s.cluster)
	if err != nil {
		return err
	}
	s.after = append(s.after, func() error {
		summary, err := tierer.Stop()
		s.note("%s", summary)
		return err
	})
	return nil
}

// close ends all processes, the program's first.
func (s *stage) close() error {
	var err error
	for _, p := range slices.Backward(s.processes) {
		err = errors.Join(err, p.Stop(p.farewell, stopTimeout))
	}
	for _, f := range slices.Backward(s.after) {
		err = errors.Join(err, f())
	}
	if s.client != nil {
		s.client.Close()
	}
	if s.cluster != nil {
		err = errors.Join(err, s.cluster.Close())
	}
	return err
}

// tails returns the end of every process's output, to explain a fault.
func (s *stage) tails() string {
	var b strings.Builder
	for _, p := range s.processes {
		fmt.Fprintf(&b, "--- %s\n%s\n", p.Log, p.Tail(12))
	}
	return b.String()
}

// note adds a finding to the program's row in the table.
func (s *stage) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

// until polls until met returns nil. It ends early when a process of the program has ended by itself. what completes the
// sentence "waited for …".
func (s *stage) until(ctx context.Context, limit time.Duration, what string, met func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := wait.Until(ctx, 100*time.Millisecond, func() error {
		err := met(ctx)
		if err == nil {
			return nil
		}
		for _, p := range s.processes {
			if fault := p.Fault(); fault != nil {
				return wait.Final(fault)
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("waited up to %v for %s: %w", limit, what, err)
	}
	return nil
}

// inOrder runs steps until one fails.
func inOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// createTopics creates topics with three replicas.
func (s *stage) createTopics(ctx context.Context, partitions int, topics ...string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, t := range topics {
		if err := load.CreateTopic(ctx, s.cluster.Bootstrap(), t, partitions, 3, nil); err != nil {
			return err
		}
	}
	return nil
}

// alter changes settings of a topic.
func (s *stage) alter(ctx context.Context, topic string, settings map[string]string) error {
	return alterTopic(ctx, kadm.NewClient(s.client), topic, settings)
}

func alterTopic(ctx context.Context, cluster *kadm.Client, topic string, settings map[string]string) error {
	var changes []kadm.AlterConfig
	for name, value := range settings {
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	altered, err := cluster.AlterTopicConfigs(ctx, changes, topic)
	if err == nil {
		_, err = altered.On(topic, func(r *kadm.AlterConfigsResponse) error { return r.Err })
	}
	return err
}

// compactNow lets the nodes compact all of a topic soon, even a tombstone at its end.
func (s *stage) compactNow(ctx context.Context, topic string) error {
	return s.alter(ctx, topic, map[string]string{
		"segment.ms": "1", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "1000", "max.compaction.lag.ms": "60000",
	})
}

// write writes records and waits until all are acknowledged.
func (s *stage) write(ctx context.Context, records ...*kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := s.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("write %d records to %s: %w", len(records), records[0].Topic, err)
	}
	return nil
}

// group describes a group.
func (s *stage) group(ctx context.Context, name string) (client.Group, error) {
	query, err := client.Connect(ctx, client.Options{Seeds: s.cluster.Bootstrap(), Timeout: 5 * time.Second})
	if err != nil {
		return client.Group{}, err
	}
	defer query.Close()
	groups, err := query.DescribeGroups(ctx, name)
	if err != nil {
		return client.Group{}, err
	}
	return groups[0], nil
}

// joined waits until a group is stable with so many members.
func (s *stage) joined(ctx context.Context, name string, members int) error {
	return s.until(ctx, upLimit, fmt.Sprintf("%d members in group %s", members, name), func(ctx context.Context) error {
		g, err := s.group(ctx, name)
		if err == nil && (g.State != "Stable" || len(g.Members) != members) {
			err = fmt.Errorf("it has %d and is %s", len(g.Members), g.State)
		}
		return err
	})
}

const (
	upLimit   = 4 * time.Minute // for a program to start on a busy machine
	workLimit = 3 * time.Minute // for a program to do its work, with a member and a node dead
)

// pair starts two processes of a program, which join a group. kill kills the first.
func (s *stage) pair(ctx context.Context, group string, command func(name string) []string) (kill func() error, err error) {
	first, err := s.start("first", command("first")...)
	if err != nil {
		return nil, err
	}
	if _, err := s.start("second", command("second")...); err != nil {
		return nil, err
	}
	return first.Kill, s.joined(ctx, group, 2)
}

// withoutCoordinator kills the node that coordinates a group, runs steps, and starts the node again.
func (s *stage) withoutCoordinator(ctx context.Context, group string, steps ...func(context.Context) error) error {
	var g client.Group
	err := s.until(ctx, time.Minute, "group "+group, func(ctx context.Context) (err error) {
		g, err = s.group(ctx, group)
		return err
	})
	if err != nil {
		return err
	}
	return s.without(ctx, g.Coordinator, steps...)
}

// leader returns the node that leads the first partition of a topic.
func (s *stage) leader(ctx context.Context, topic string) (int32, error) {
	query, err := client.Connect(ctx, client.Options{Seeds: s.cluster.Bootstrap(), Timeout: 5 * time.Second})
	if err != nil {
		return 0, err
	}
	defer query.Close()
	leaders, err := query.Leaders(ctx, topic)
	if err != nil {
		return 0, err
	}
	return leaders.Nodes[0], nil
}

// without kills a node, runs steps, and starts the node again.
func (s *stage) without(ctx context.Context, id int32, steps ...func(context.Context) error) error {
	n := s.cluster.Node(int(id))
	if n == nil {
		return fmt.Errorf("there is no node %d", id)
	}
	progress("  killing node %d", id)
	if err := n.Kill(); err != nil {
		return err
	}
	if err := errors.Join(inOrder(ctx, steps...), n.Start()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return n.WaitReady(ctx)
}

// java returns the command line of a Java program. It ends with the class and its arguments.
func (s *stage) java(args ...string) []string {
	return slices.Concat([]string{"java", fmt.Sprint("-Deos=", s.eos)}, javaFlags,
		[]string{"-cp", filepath.Join(s.installed, "jars", "*") + ":" + s.dir}, args)
}

// javaFlags let two processes start soon on two cores, and load the native libraries of the codecs and of RocksDB.
var javaFlags = []string{"-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx256m", "-Dlog4j2.level=warn",
	"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "--enable-native-access=ALL-UNNAMED"}

// compile compiles a program of java/ for this stage.
func (s *stage) compile(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return run(ctx, "javac", "-J-XX:TieredStopAtLevel=1", "-parameters", "-cp", filepath.Join(s.installed, "jars", "*"), "-d", s.dir,
		filepath.Join(s.sources, "java", name+".java"))
}

// python returns the command line of a program of python/.
func (s *stage) python(name string, args ...string) []string {
	return slices.Concat([]string{filepath.Join(s.installed, "python", "bin", "python"), filepath.Join(s.sources, "python", name)}, args)
}
