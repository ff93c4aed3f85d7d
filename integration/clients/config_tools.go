package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/wait"
)

// brokerConfigs changes dynamic broker configs with kafka-configs, and checks their effect before and after a restart of all nodes.
// cluster is nil for external nodes, which are not restarted.
func (k kafkaTools) brokerConfigs(ctx context.Context, seeds []string, cluster *harness.Cluster, limit time.Duration) (rows []ToolRow) {
	const (
		tool, topic = "kafka-configs", "tool-broker-configs"
		all         = "--entity-type brokers --entity-default "
		node        = "--entity-type brokers --entity-name 2 "
		loggers     = "--entity-type broker-loggers --entity-name 2 "
	)
	ctx, cancel := context.WithTimeout(ctx, 5*limit)
	defer cancel()
	if err := createTopic(ctx, seeds, topic, 1); err != nil {
		return []ToolRow{{Tool: tool, Did: "create a topic", Fault: err}}
	}
	run := func(uses ...use) {
		for _, u := range uses {
			u.tool, u.class, u.args = tool, "ConfigCommand", strings.Fields(u.did)
			rows = append(rows, k.row(ctx, u, seeds, limit))
		}
	}
	produceEnds := func(want error) func(string) error {
		return func(string) error { return awaitProduceResult(ctx, seeds, topic, want) }
	}
	described := use{did: node + "--describe", also: produceEnds(kerr.MessageTooLarge), want: []string{
		`message\.max\.bytes=3000 sensitive=false synonyms=\{DYNAMIC_BROKER_CONFIG:message\.max\.bytes=3000, ` +
			`DYNAMIC_DEFAULT_BROKER_CONFIG:message\.max\.bytes=2000, DEFAULT_CONFIG:message\.max\.bytes=1048588\}`}}
	run(
		use{did: all + "--alter --add-config message.max.bytes=2000", also: produceEnds(kerr.MessageTooLarge)},
		use{did: node + "--alter --add-config message.max.bytes=3000", want: []string{`Completed updating config for broker 2`}},
		described,
		use{did: loggers + "--alter --add-config root=WARN"},
		use{did: loggers + "--describe", want: []string{`root=WARN`}},
	)
	if cluster != nil {
		err := errors.Join(cluster.Kill(cluster.Nodes...), cluster.Start(), cluster.WaitReady(ctx, limit))
		rows = append(rows, ToolRow{Tool: "all nodes", Did: "kill and restart", Fault: err})
		run(described, use{did: loggers + "--describe", want: []string{`root=INFO`}})
	}
	run(
		use{did: node + "--alter --delete-config message.max.bytes"},
		use{did: all + "--alter --delete-config message.max.bytes", also: produceEnds(nil)},
	)
	return rows
}

// awaitProduceResult writes records of 4,000 bytes until one ends with want: the leader may apply a change after the tool has exited.
func awaitProduceResult(ctx context.Context, seeds []string, topic string, want error) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite())
	if err != nil {
		return err
	}
	defer client.Close()
	return wait.Until(ctx, 100*time.Millisecond, func() error {
		err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: make([]byte, 4000)}).FirstErr()
		if !errors.Is(err, want) {
			return fmt.Errorf("a record of 4,000 bytes: got %s, want %s", fmt.Sprint(err), fmt.Sprint(want))
		}
		return nil
	})
}
