package kafkascript

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/transport/client"
)

// discoveryInterval is how soon a consumer notices new topics and partitions.
const discoveryInterval = 5 * time.Second

var consumerScript = script{
	instead: "cordwood consume",
	flags: []flag{
		{name: "bootstrap-server", value: "HOST:PORT,..."},
		{name: "topic", value: "NAME"},
		{name: "include", aliases: []string{"whitelist"}, value: "REGEXP"},
		{name: "command-config", aliases: []string{"consumer.config"}, value: "FILE"},
		{name: "command-property", aliases: []string{"consumer-property"}, value: "KEY=VALUE", repeated: true},
		{name: "property", aliases: []string{"formatter-property"}, value: "KEY=VALUE", repeated: true},
		{name: "from-beginning"},
		{name: "max-messages", value: "N"},
		{name: "timeout-ms", value: "MS"},
		{name: "group", value: "GROUP"},
		{name: "partition", value: "N"},
		{name: "offset", value: "N|earliest|latest"},
		{name: "isolation-level", value: "LEVEL", property: "isolation.level"},
		{name: "formatter", value: "DefaultMessageFormatter"},
		{name: "key-deserializer", value: "CLASS"},
		{name: "value-deserializer", value: "CLASS"},
		{name: "formatter-config", rejected: "pass each property with --property KEY=VALUE"},
		{name: "new-consumer", rejected: "remove it"},
		{name: "skip-message-on-error", rejected: "remove it; only a deserializer for numbers can fail"},
	},
	build: buildConsumer,
}

// Consumer is a command line of kafka-console-consumer. The Command's options subscribe the client.
type Consumer struct {
	Formatter
	Group         string // empty: none
	Commit        bool   // commit printed records for Group
	FromBeginning bool   // where Group starts without a committed offset
	ReadCommitted bool
	MaxMessages   int64         // -1: no limit
	IdleTimeout   time.Duration // negative: none

	topic     string
	pattern   *regexp.Regexp // replaces topic
	partition int32          // -1: all
	offset    *kgo.Offset    // of partition; nil: as FromBeginning says
}

func buildConsumer(a *arguments) (*Command, error) {
	if a.value("topic") == "" && a.value("include") == "" {
		return nil, errors.New("--topic NAME or --include REGEXP is required")
	}
	limit, limitErr := a.number("max-messages", -1, math.MaxInt32)
	idle, idleErr := a.number("timeout-ms", -1, math.MaxInt64/int64(time.Millisecond))
	partition, partitionErr := a.number("partition", 0, math.MaxInt32)
	offset, offsetErr := a.offset()
	formatter, formatterErr := a.formatter()
	err := cmp.Or(a.exclusive("topic", "include"), a.exclusive("from-beginning", "offset"), a.needs("partition", "topic"),
		a.needs("offset", "partition"), limitErr, idleErr, partitionErr, offsetErr, formatterErr)
	if err != nil {
		return nil, err
	}
	consumer := &Consumer{
		Formatter: formatter, Group: a.value("group"), FromBeginning: a.has("from-beginning"), MaxMessages: limit,
		IdleTimeout: time.Duration(idle) * time.Millisecond, topic: a.value("topic"), partition: int32(partition), offset: offset,
	}
	if a.has("include") {
		if consumer.pattern, err = wholeName("--include", a.value("include")); err != nil {
			return nil, err
		}
	}
	return a.command(consumer.configure)
}

func (a *arguments) offset() (*kgo.Offset, error) {
	if !a.has("offset") {
		return nil, nil
	}
	switch text := strings.ToLower(a.value("offset")); text {
	case "earliest":
		return new(kgo.NewOffset().AtStart()), nil
	case "latest":
		return new(kgo.NewOffset().AtEnd()), nil
	default:
		n, err := parseNumber("--offset, unless it is earliest or latest,", text, 0, math.MaxInt64)
		return new(kgo.NewOffset().At(n)), err
	}
}

func (consumer *Consumer) configure(cmd *Command, p *properties) {
	cmd.Consumer = consumer
	timeout := defaultTimeout
	if consumer.IdleTimeout >= 0 { // a short one must not cut off the handshake
		timeout = min(timeout, max(consumer.IdleTimeout, probeTimeout))
	}
	cmd.Timeout = p.apiTimeout(timeout)
	group := p.text("group.id", consumer.Group)
	_, hasReset := p.lookup("auto.offset.reset")
	earliest := p.choice("auto.offset.reset", "latest", "earliest") == "earliest"
	switch {
	case consumer.Group != "" && group != consumer.Group:
		p.err = cmp.Or(p.err, fmt.Errorf("--group %s contradicts group.id=%s", consumer.Group, group))
	case group != "" && consumer.partition >= 0:
		p.err = cmp.Or(p.err, errors.New("a group and --partition exclude each other"))
	case consumer.FromBeginning && hasReset && !earliest:
		p.err = cmp.Or(p.err, errors.New("--from-beginning contradicts auto.offset.reset=latest"))
	}
	if consumer.offset == nil && consumer.partition >= 0 && !consumer.FromBeginning {
		consumer.offset = new(kgo.NewOffset().AtEnd()) // Kafka's tool seeks there, whatever auto.offset.reset says
	}
	consumer.Group = group
	consumer.Commit = !p.disabled("enable.auto.commit") && group != ""
	consumer.FromBeginning = consumer.FromBeginning || earliest
	consumer.ReadCommitted = p.choice("isolation.level", "read_uncommitted", "read_committed") == "read_committed"
	cmd.Options = append(cmd.Options, kgo.Rack(p.text("client.rack", "")), kgo.MetadataMaxAge(discoveryInterval))
	cmd.Options = append(cmd.Options, consumer.subscription(p.millis("session.timeout.ms", time.Second, 45*time.Second))...)
}

// subscription returns the options that say what to consume. The caller, which connects, adds the one that names the group.
func (consumer *Consumer) subscription(sessionTimeout time.Duration) []kgo.Opt {
	start := kgo.NewOffset().AtEnd()
	if consumer.FromBeginning {
		start = kgo.NewOffset().AtStart()
	}
	opts := []kgo.Opt{kgo.ConsumeStartOffset(start), kgo.ConsumeResetOffset(start), kgo.AllowAutoTopicCreation()}
	switch {
	case consumer.pattern != nil:
		opts = append(opts, kgo.ConsumeRegex(), kgo.ConsumeTopics(consumer.pattern.String()))
	case consumer.partition >= 0:
		at := *cmp.Or(consumer.offset, &start)
		opts = append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{consumer.topic: {consumer.partition: at}}))
	default:
		opts = append(opts, kgo.ConsumeTopics(consumer.topic))
	}
	if consumer.Group != "" {
		opts = append(opts, kgo.SessionTimeout(sessionTimeout), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
			kgo.Balancers(kgo.RangeBalancer(), kgo.CooperativeStickyBalancer())) // those of Kafka's tool, which may be in the group too
	}
	return opts
}

// Topics returns the existing topics of the subscription. Like any consumer, it lets the broker create a missing one automatically.
func (consumer *Consumer) Topics(ctx context.Context, c *client.Client) ([]string, error) {
	if consumer.pattern != nil {
		names, err := c.TopicNames(ctx)
		return slices.DeleteFunc(names, func(name string) bool { return !consumer.pattern.MatchString(name) }), err
	}
	req := metadataRequest([]string{consumer.topic})
	req.AllowAutoTopicCreation = true
	if _, err := req.RequestWith(ctx, c); err != nil {
		return nil, err
	}
	leaders, err := c.Leaders(ctx, consumer.topic)
	if _, missing := errors.AsType[*client.NoTopicError](err); missing {
		return nil, nil
	}
	if err == nil && consumer.partition >= 0 {
		err = leaders.Check(consumer.topic, consumer.partition)
	}
	return []string{consumer.topic}, err
}
