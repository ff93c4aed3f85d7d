package kafkascript

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/client"
)

// The flags that narrow kafka-topics --describe.
const (
	underReplicated = "under-replicated-partitions"
	unavailable     = "unavailable-partitions"
	underMinISR     = "under-min-isr-partitions"
	atMinISR        = "at-min-isr-partitions"
	withOverrides   = "topics-with-overrides"
)

var partitionFilters = []string{underReplicated, unavailable, underMinISR, atMinISR}

// topicConfigs is what --describe needs of a topic's configs.
type topicConfigs struct {
	overrides []string // KEY=VALUE of all that are not built-in defaults, sorted
	minISR    int
}

func (t *topicsCommand) describe(ctx context.Context, c *client.Client, out io.Writer) error {
	names, err := t.existing(ctx, c)
	if err != nil || len(names) == 0 {
		return err
	}
	topics, err := c.Topics(ctx, names...)
	if err != nil {
		return err
	}
	configs, err := describeConfigs(ctx, c, names)
	if err != nil {
		return err
	}
	for i := range topics {
		if _, err := io.WriteString(out, t.description(&topics[i], configs[topics[i].Name])); err != nil {
			return err
		}
	}
	return nil
}

// describeConfigs sends its own request, because client.Describe does not keep the source of a value.
func describeConfigs(ctx context.Context, c *client.Client, names []string) (map[string]topicConfigs, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		resource := kmsg.NewDescribeConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, name
		req.Resources = append(req.Resources, resource)
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	all := map[string]topicConfigs{}
	for _, resource := range resp.Resources {
		if err := client.Refused(resource.ResourceName, resource.ErrorCode, resource.ErrorMessage); err != nil {
			return nil, err
		}
		var configs topicConfigs
		for _, config := range resource.Configs {
			value := "null"
			if config.Value != nil {
				value = *config.Value
			}
			if config.Source != kmsg.ConfigSourceDefaultConfig {
				configs.overrides = append(configs.overrides, config.Name+"="+value)
			}
			if config.Name == "min.insync.replicas" {
				if configs.minISR, err = strconv.Atoi(value); err != nil {
					return nil, fmt.Errorf("%s: min.insync.replicas: %w", resource.ResourceName, err)
				}
			}
		}
		slices.Sort(configs.overrides)
		all[resource.ResourceName] = configs
	}
	return all, nil
}

func (t *topicsCommand) description(topic *client.Topic, configs topicConfigs) string {
	if len(topic.Partitions) == 0 || t.has(withOverrides) && len(configs.overrides) == 0 {
		return ""
	}
	var text strings.Builder
	filtered := slices.ContainsFunc(partitionFilters, t.has)
	if !filtered {
		fmt.Fprintf(&text, "Topic: %s\tTopicId: %s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n",
			topic.Name, topic.ID, len(topic.Partitions), len(topic.Partitions[0].Present()), strings.Join(configs.overrides, ","))
	}
	if t.has(withOverrides) {
		return text.String()
	}
	for i := range topic.Partitions {
		if p := &topic.Partitions[i]; !filtered || t.selects(p, configs.minISR) {
			text.WriteString(partitionLine(p))
		}
	}
	return text.String()
}

// selects reports whether a partition passes any of the filters that were given.
func (t *topicsCommand) selects(p *client.Partition, minISR int) bool {
	return t.has(underReplicated) && p.UnderReplicated() ||
		t.has(unavailable) && !p.Led() ||
		t.has(underMinISR) && (!p.Led() || len(p.InSync()) < minISR) ||
		t.has(atMinISR) && len(p.InSync()) == minISR
}

func partitionLine(p *client.Partition) string {
	leader := "none"
	if p.Led() {
		leader = fmt.Sprint(p.Leader)
	}
	reassignment := ""
	if p.Transition == client.Reassignment {
		reassignment = "\tAdding Replicas: " + idList(p.Replicas, p.Present()...) + "\tRemoving Replicas: " + idList(p.Replicas, p.Target...)
	}
	// Nodes always report an empty last known ELR.
	return fmt.Sprintf("\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s%s\tElr: %s\tLastKnownElr: \n",
		p.Topic, p.Number, leader, idList(p.Replicas), idList(p.ISR), reassignment, idList(p.ELR))
}

// idList joins ids with commas. Unlike client.IDList, it is empty for none.
func idList(ids []int32, except ...int32) string {
	var words []string
	for _, id := range ids {
		if !slices.Contains(except, id) {
			words = append(words, fmt.Sprint(id))
		}
	}
	return strings.Join(words, ",")
}
