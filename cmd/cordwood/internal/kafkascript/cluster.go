package kafkascript

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/client"
)

// This file holds the scripts of health checks: kafka-broker-api-versions, kafka-cluster and cub.

const (
	pollInterval = 50 * time.Millisecond
	// probeTimeout replaces defaultTimeout in kafka-broker-api-versions, which in Kafka does not wait for a broker that is down.
	probeTimeout = 10 * time.Second
)

var apiVersionsScript = script{
	instead: "cordwood node list",
	flags: []flag{
		{name: "bootstrap-server", value: "HOST:PORT,..."},
		{name: "command-config", value: "FILE"},
	},
	build: func(a *arguments) (*Command, error) {
		return a.command(func(cmd *Command, p *properties) {
			cmd.Timeout = p.apiTimeout(probeTimeout)
			cmd.Admin = printAPIVersions
		})
	},
}

var clusterScript = script{
	operands: "cluster-id",
	instead:  "cordwood cluster info",
	flags: []flag{
		{name: "bootstrap-server", aliases: []string{"b"}, value: "HOST:PORT,..."},
		{name: "command-config", aliases: []string{"config", "c"}, value: "FILE"},
	},
	build: func(a *arguments) (*Command, error) {
		if !slices.Equal(a.operands, []string{"cluster-id"}) {
			return nil, fmt.Errorf("the command must be cluster-id, not %q: for others, use `cordwood node list` or `cordwood node remove`",
				strings.Join(a.operands, " "))
		}
		return a.command(func(cmd *Command, p *properties) {
			cmd.Timeout = p.apiTimeout(defaultTimeout)
			cmd.Admin = printClusterID
		})
	},
}

var cubScript = script{
	operands: "kafka-ready BROKERS SECONDS",
	instead:  "cordwood cluster health",
	flags: []flag{
		{name: "bootstrap-server", aliases: []string{"bootstrap_broker_list", "b"}, value: "HOST:PORT,..."},
		{name: "command-config", aliases: []string{"config", "c"}, value: "FILE"},
		{name: "security-protocol", aliases: []string{"s"}, value: "PROTOCOL", property: "security.protocol"},
		{name: "zookeeper_connect", aliases: []string{"z"}, rejected: "Cordwood has no ZooKeeper; use -b HOST:PORT with the address of a broker"},
	},
	build: buildCub,
}

func buildCub(a *arguments) (*Command, error) {
	if len(a.operands) > 0 && a.operands[0] != "kafka-ready" {
		return nil, fmt.Errorf("%s is not supported, only kafka-ready: wait for another service with nc -z HOST PORT", a.operands[0])
	}
	if len(a.operands) != 3 {
		return nil, errors.New("write cub kafka-ready -b HOST:PORT BROKERS SECONDS")
	}
	brokers, brokersErr := parseNumber("the number of brokers", a.operands[1], 0, math.MaxInt32)
	seconds, secondsErr := parseNumber("the timeout in seconds", a.operands[2], 1, math.MaxInt32)
	if err := cmp.Or(brokersErr, secondsErr); err != nil {
		return nil, err
	}
	return a.command(func(cmd *Command, _ *properties) {
		cmd.Timeout = time.Duration(seconds) * time.Second
		cmd.Admin = func(ctx context.Context, c *client.Client, _ io.Writer) error {
			return awaitBrokers(ctx, c, int(brokers))
		}
	})
}

// fetchBrokers sends a Metadata request for no topics, which needs no ACL. It lists only unfenced brokers.
func fetchBrokers(ctx context.Context, c *client.Client) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	return req.RequestWith(ctx, c)
}

func awaitBrokers(ctx context.Context, c *client.Client, want int) error {
	var last error
	for {
		resp, err := fetchBrokers(ctx, c)
		switch {
		case err == nil && len(resp.Brokers) >= want:
			return nil
		case err == nil:
			last = fmt.Errorf("expected %d brokers but found only %d", want, len(resp.Brokers))
		case last == nil || ctx.Err() == nil:
			last = err
		}
		if !client.Pause(ctx, pollInterval) {
			return last
		}
	}
}

func printClusterID(ctx context.Context, c *client.Client, out io.Writer) error {
	resp, err := fetchBrokers(ctx, c)
	if err != nil {
		return err
	}
	if resp.ClusterID == nil || *resp.ClusterID == "" {
		return errors.New("the broker reports no cluster id")
	}
	_, err = fmt.Fprintln(out, "Cluster ID:", *resp.ClusterID)
	return err
}

// printAPIVersions succeeds even if some brokers fail, like Kafka's tool: one dead broker must not fail the health checks of the others.
func printAPIVersions(ctx context.Context, c *client.Client, out io.Writer) error {
	resp, err := fetchBrokers(ctx, c)
	if err != nil {
		return err
	}
	if len(resp.Brokers) == 0 {
		return errors.New("no broker is ready")
	}
	slices.SortFunc(resp.Brokers, func(a, b kmsg.MetadataResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	sections := make([]string, len(resp.Brokers))
	var wg sync.WaitGroup
	for i, b := range resp.Brokers {
		wg.Go(func() {
			rack := "null"
			if b.Rack != nil {
				rack = *b.Rack
			}
			versions, err := apiVersions(ctx, c.Broker(int(b.NodeID)))
			if err != nil {
				versions = "ERROR: " + err.Error()
			}
			sections[i] = fmt.Sprintf("%s:%d (id: %d rack: %s isFenced: false) -> %s\n", b.Host, b.Port, b.NodeID, rack, versions)
		})
	}
	wg.Wait()
	_, err = io.WriteString(out, strings.Join(sections, ""))
	return err
}

// javaNames converts kmsg's names of APIs to Kafka's.
var javaNames = strings.NewReplacer("ACL", "Acl", "SASL", "Sasl", "ID", "Id", "SCRAM", "Scram",
	"AlterPartitionAssignments", "AlterPartitionReassignments")

func apiVersions(ctx context.Context, broker kmsg.Requestor) (string, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "cordwood", "unknown"
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return "", err
	}
	if err := client.Refused("", resp.ErrorCode, nil); err != nil {
		return "", err
	}
	slices.SortFunc(resp.ApiKeys, func(a, b kmsg.ApiVersionsResponseApiKey) int { return cmp.Compare(a.ApiKey, b.ApiKey) })
	var lines []string
	for _, api := range resp.ApiKeys {
		versions := fmt.Sprint(api.MinVersion)
		if api.MaxVersion != api.MinVersion {
			versions += fmt.Sprint(" to ", api.MaxVersion)
		}
		name := "UNKNOWN"
		if known := kmsg.RequestForKey(api.ApiKey); known != nil {
			name = javaNames.Replace(kmsg.NameForKey(api.ApiKey))
			versions += fmt.Sprintf(" [usable: %d]", min(api.MaxVersion, known.MaxVersion()))
		}
		lines = append(lines, fmt.Sprintf("\t%s(%d): %s", name, api.ApiKey, versions))
	}
	return "(\n" + strings.Join(lines, ",\n") + "\n)", nil
}
