package kafkascript

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/client"
)

// propagationTimeout bounds the wait for a change to reach every broker.
const propagationTimeout = 2 * time.Second

var topicsScript = script{
	instead: "cordwood topic",
	flags: []flag{
		{name: "bootstrap-server", value: "HOST:PORT,..."},
		{name: "command-config", value: "FILE"},
		{name: "create"}, {name: "list"}, {name: "describe"}, {name: "alter"}, {name: "delete"},
		{name: "topic", value: "NAME|REGEXP"},
		{name: "partitions", value: "N"},
		{name: "replication-factor", value: "N"},
		{name: "replica-assignment", value: "ID:ID,ID:ID,..."},
		{name: "config", value: "KEY=VALUE", repeated: true},
		{name: "if-not-exists"}, {name: "if-exists"}, {name: "exclude-internal"},
		{name: underReplicated}, {name: unavailable}, {name: underMinISR}, {name: atMinISR}, {name: withOverrides},
		{name: "delete-config", rejected: "use `cordwood topic alter NAME --delete-config KEY`"},
		{name: "topic-id", rejected: "use --topic NAME"},
	},
	build: buildTopics,
}

// topicsCommand is a command line of kafka-topics.
type topicsCommand struct {
	*arguments
	pattern *regexp.Regexp  // nil: all topics
	topic   client.NewTopic // of --create; --alter uses its partitions
}

func buildTopics(a *arguments) (*Command, error) {
	t := &topicsCommand{arguments: a}
	actions := map[string]func(context.Context, *client.Client, io.Writer) error{
		"create": t.create, "list": t.list, "describe": t.describe, "alter": t.alter, "delete": t.delete,
	}
	given := slices.DeleteFunc(slices.Collect(maps.Keys(actions)), func(name string) bool { return !a.has(name) })
	if len(given) != 1 {
		return nil, errors.New("give exactly one of --create, --list, --describe, --alter and --delete")
	}
	if err := cmp.Or(t.checkCombination(), t.parseTopic(), t.parsePattern()); err != nil {
		return nil, err
	}
	return a.command(func(cmd *Command, p *properties) {
		cmd.Timeout = p.apiTimeout(defaultTimeout)
		cmd.ErrorPrefix = "Error while executing topic command : "
		cmd.Admin = actions[given[0]]
	})
}

func (t *topicsCommand) checkCombination() error {
	if t.has("alter") && t.has("config") {
		return errors.New("--alter does not take --config: use `cordwood topic alter NAME -c KEY=VALUE`")
	}
	if t.has("alter") && (t.has("replica-assignment") || t.has("replication-factor")) {
		return errors.New("--alter changes only --partitions: use `cordwood topic alter NAME -r N` or `cordwood partition move`")
	}
	err := cmp.Or(
		t.needs("create", "topic"), t.needs("alter", "topic"), t.needs("delete", "topic"), t.needs("alter", "partitions"),
		t.needs("partitions", "create", "alter"), t.needs("replication-factor", "create"), t.needs("replica-assignment", "create"),
		t.needs("config", "create"), t.needs("if-not-exists", "create"),
		t.needs("if-exists", "alter", "delete", "describe"), t.needs("if-exists", "topic"),
		t.needs("exclude-internal", "list", "describe"), t.needs(withOverrides, "describe"),
		t.exclusive("replica-assignment", "partitions"), t.exclusive("replica-assignment", "replication-factor"),
	)
	for _, filter := range partitionFilters {
		err = cmp.Or(err, t.needs(filter, "describe"), t.exclusive(filter, withOverrides))
	}
	return err
}

func (t *topicsCommand) parseTopic() error {
	partitions, partitionsErr := t.number("partitions", 1, math.MaxInt32)
	replication, replicationErr := t.number("replication-factor", 1, math.MaxInt16)
	configs, configsErr := t.pairs("config")
	if err := cmp.Or(partitionsErr, replicationErr, configsErr); err != nil {
		return err
	}
	t.topic = client.NewTopic{Name: t.value("topic"), Partitions: int32(partitions), Replication: int16(replication)}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		t.topic.Settings = append(t.topic.Settings, client.Setting{Name: key, Value: strings.TrimSpace(configs[key])})
	}
	if !t.has("replica-assignment") {
		return nil
	}
	for partition := range strings.SplitSeq(t.value("replica-assignment"), ",") {
		var replicas []int32
		for replica := range strings.SplitSeq(partition, ":") {
			id, err := parseNumber("a broker id in --replica-assignment", strings.TrimSpace(replica), 0, math.MaxInt32)
			if err != nil {
				return err
			}
			replicas = append(replicas, int32(id))
		}
		t.topic.Assignment = append(t.topic.Assignment, replicas)
	}
	return nil
}

// parsePattern reads --topic as Kafka does, except with --create: a regular expression in which a comma separates alternatives.
func (t *topicsCommand) parsePattern() (err error) {
	if t.has("topic") && !t.has("create") {
		pattern := strings.NewReplacer(",", "|", " ", "").Replace(strings.TrimSpace(t.value("topic")))
		t.pattern, err = wholeName("--topic", strings.Trim(pattern, `"'`))
	}
	return err
}

// wholeName compiles a pattern that must match a whole topic name.
func wholeName(flag, pattern string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(pattern); err != nil { // on its own, so that a stray parenthesis cannot escape the anchors
		return nil, fmt.Errorf("%s: %w", flag, err)
	}
	return regexp.Compile("^(?:" + pattern + ")$")
}

// matching returns the sorted names of the topics that --topic and --exclude-internal select.
func (t *topicsCommand) matching(ctx context.Context, c *client.Client) ([]string, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, topic := range resp.Topics {
		excluded := topic.Topic == nil || topic.IsInternal && t.has("exclude-internal")
		if !excluded && (t.pattern == nil || t.pattern.MatchString(*topic.Topic)) {
			names = append(names, *topic.Topic)
		}
	}
	slices.Sort(names)
	return names, nil
}

// existing is matching, but --topic must match a topic unless --if-exists is given.
func (t *topicsCommand) existing(ctx context.Context, c *client.Client) ([]string, error) {
	names, err := t.matching(ctx, c)
	if err == nil && len(names) == 0 && t.has("topic") && !t.has("if-exists") {
		return nil, &KafkaError{Text: fmt.Sprintf("Topic '%s' does not exist as expected", t.value("topic"))}
	}
	return names, err
}

// KafkaError is a failure in the words of Kafka's tool, because scripts search for them.
type KafkaError struct {
	Text      string
	Exception string // the Java class that Kafka's tool logs with it; may be empty
}

func (e *KafkaError) Error() string { return e.Text }

func (t *topicsCommand) list(ctx context.Context, c *client.Client, out io.Writer) error {
	names, err := t.matching(ctx, c)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(out, strings.Join(names, "\n")) // a blank line if there are none, as in Kafka
	return err
}

func (t *topicsCommand) create(ctx context.Context, c *client.Client, out io.Writer) error {
	name := t.topic.Name
	err := firstError(c.CreateTopics(ctx, []client.NewTopic{t.topic}, client.ChangeOptions{}))
	switch {
	case errors.Is(err, kerr.TopicAlreadyExists) && t.has("if-not-exists"):
		return nil
	case errors.Is(err, kerr.TopicAlreadyExists):
		return &KafkaError{Text: fmt.Sprintf("Topic '%s' already exists.", name), Exception: "TopicExistsException"}
	case err != nil:
		return err
	}
	awaitPropagation(ctx, c, []string{name}, func(partitions int) bool { return partitions > 0 })
	_, err = fmt.Fprintf(out, "Created topic %s.\n", name)
	return err
}

func (t *topicsCommand) alter(ctx context.Context, c *client.Client, _ io.Writer) error {
	names, err := t.existing(ctx, c)
	if err != nil || len(names) == 0 {
		return err
	}
	if err := firstError(c.AddPartitions(ctx, names, t.topic.Partitions, client.ChangeOptions{})); err != nil {
		return err
	}
	awaitPropagation(ctx, c, names, func(partitions int) bool { return partitions >= int(t.topic.Partitions) })
	return nil
}

func (t *topicsCommand) delete(ctx context.Context, c *client.Client, _ io.Writer) error {
	names, err := t.existing(ctx, c)
	if err != nil || len(names) == 0 {
		return err
	}
	if err := firstError(c.DeleteTopics(ctx, names)); err != nil {
		return err
	}
	awaitPropagation(ctx, c, names, func(partitions int) bool { return partitions == 0 })
	return nil
}

func firstError(results []client.TopicResult, err error) error {
	for _, r := range results {
		err = cmp.Or(err, r.Err)
	}
	return err
}

// awaitPropagation waits until every reachable broker shows a committed change, judged by each topic's number of partitions. Scripts
// written for Kafka expect their next command to see it, because starting a JVM takes longer than propagation. Failing to observe the
// change does not undo it, so that is no error.
func awaitPropagation(ctx context.Context, c *client.Client, topics []string, done func(partitions int) bool) {
	ctx, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	stale := func(topic kmsg.MetadataResponseTopic) bool { return !done(len(topic.Partitions)) }
	var wg sync.WaitGroup
	for _, broker := range c.DiscoveredBrokers() {
		wg.Go(func() {
			for {
				resp, err := metadataRequest(topics).RequestWith(ctx, broker)
				if err != nil || !slices.ContainsFunc(resp.Topics, stale) || !client.Pause(ctx, pollInterval) {
					return
				}
			}
		})
	}
	wg.Wait()
}

func metadataRequest(topics []string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, topic)
	}
	return req
}
