package main

import (
	"context"
	"os"
	"slices"

	"github.com/IBM/sarama"
)

// The names of assignors are those of the protocol. All clients that share one can be in the same group.
const (
	byRange     = "range"
	cooperative = "cooperative-sticky"
	roundRobin  = "RoundRobinAssigner" // only kafkajs has it

	platformaticRoundRobin = "roundrobin"

	// uniform belongs to the consumer protocol (group.protocol=consumer, KIP-848): the cluster assigns the partitions.
	uniform = "uniform"
)

// groupClients are all clients that read as members of a group, in the order of the table.
func (opt options) groupClients() []GroupClient {
	goClient := script{name: "confluent-kafka-go", command: words(opt.confluent)}
	python := script{name: "confluent-kafka (Python)", command: words(opt.python, "python/client.py")}
	kafkajs := script{name: "kafkajs", command: words("node", opt.kafkajs)}
	java := console{opt.kafkaTools()}
	return []GroupClient{
		inProgram(franz{}, "franz-go-range", byRange),
		inProgram(franz{}, "franz-go-cooperative", cooperative),
		inProgram(franz{}, "franz-go-uniform", uniform),
		inProgram(saramaClient{"sarama", sarama.DefaultVersion}, "sarama", byRange),
		inProgram(saramaClient{"sarama (newest protocol)", sarama.MaxVersion}, "sarama-newest", byRange),
		inProgram(saramaClient{"sarama (Kafka 2.1 protocol)", sarama.V2_1_0_0}, "sarama-2.1", byRange),
		careless(inProgram(kafkaGo{}, "kafka-go", byRange)),
		withoutGroup(kafkaGo{}, "kafka-go-lag"), withoutGroup(kafkaGoConn{}, "kafka-go-conn"),
		{Name: "kcat -G", Assignor: byRange, Version: kcat{}.Version, Command: kcatMember},
		goClient.member(byRange), goClient.member(cooperative), static(goClient.member(byRange)), goClient.member(uniform),
		python.member(byRange), python.member(cooperative), static(python.member(byRange)), python.member(uniform),
		kafkajs.member(roundRobin),
		// It commits nothing while it rejoins, so a rebalance during the writes can repeat records. A larger -count provokes that.
		careless(opt.platformaticClient().member(platformaticRoundRobin)),
		java.member(byRange), java.member(uniform),
		java.verifiable(cooperative), static(java.verifiable(byRange)), java.verifiable(uniform),
	}
}

// mixedGroups are clients that share a group. The first one is killed, and the fourth one joins then.
var mixedGroups = [][]choice{
	with(byRange, "sarama", "Java console consumer", "confluent-kafka (Python)", "franz-go"),
	with(byRange, "franz-go", "kafka-go", "kcat -G", "Java console consumer"),
	with(cooperative, "Java verifiable consumer", "confluent-kafka-go", "franz-go", "confluent-kafka (Python)"),
	with(uniform, "confluent-kafka-go", "franz-go", "Java verifiable consumer", "confluent-kafka (Python)"),
	append(with(byRange, "franz-go", "sarama"), with(uniform, "Java verifiable consumer", "confluent-kafka (Python)")...),
	append(with(uniform, "franz-go", "confluent-kafka-go"), with(byRange, "Java console consumer", "confluent-kafka (Python)")...),
}

// movedGroups are clients whose members are restarted one by one with the consumer protocol, and then with the old one again.
var movedGroups = []struct {
	choice
	static bool
}{
	{choice{byRange, "franz-go"}, false},
	{choice{cooperative, "confluent-kafka (Python)"}, false},
	{choice{byRange, "confluent-kafka-go"}, true},
	{choice{byRange, "Java console consumer"}, false},
}

// choice names one of the clients.
type choice struct{ assignor, name string }

func with(assignor string, names ...string) (all []choice) {
	for _, name := range names {
		all = append(all, choice{assignor, name})
	}
	return all
}

// inProgram returns a client that is a library in Go: its members run this program.
func inProgram(c Client, library, assignor string) GroupClient {
	return GroupClient{Name: c.Name(), Assignor: assignor, Version: c.Version, Command: func(m Membership) []string {
		self, err := os.Executable()
		if err != nil {
			return nil
		}
		return []string{self, "member", library, m.Seeds, m.Topic, m.Group}
	}}
}

// withoutGroup returns a Go client that only reads the sparse topics.
func withoutGroup(c Client, library string) GroupClient {
	g := inProgram(c, library, "no group")
	g.NoGroup = true
	return g
}

// member returns the members of a script: member SEEDS TOPIC GROUP ASSIGNOR [INSTANCE], which prints lines as parseEvent reads them.
func (s script) member(assignor string) GroupClient {
	return GroupClient{Name: s.name, Assignor: assignor, Version: s.Version, Command: func(m Membership) []string {
		if len(s.command) == 0 {
			return nil
		}
		line := s.line("member", m.Seeds, m.Topic, m.Group, assignor)
		if m.Instance != "" {
			line = append(line, m.Instance)
		}
		return line
	}}
}

// kcatMember commits at intervals, and when its partitions go to another member. It prints without a buffer, so that what it commits is
// told.
func kcatMember(m Membership) []string {
	return []string{"kcat", "-G", m.Group, "-b", m.Seeds, "-q", "-u", "-f", `read\t%p\t%o\t%k\t%s\n`, "-X", "auto.offset.reset=earliest",
		"-X", "session.timeout.ms=6000", "-X", "heartbeat.interval.ms=1000", "-X", "auto.commit.interval.ms=200",
		"-X", "partition.assignment.strategy=range", m.Topic}
}

// javaAssignors are the settings of Kafka's Java client, by the name of the assignor.
var javaAssignors = map[string]string{
	byRange:     "org.apache.kafka.clients.consumer.RangeAssignor",
	cooperative: "org.apache.kafka.clients.consumer.CooperativeStickyAssignor",
}

// member returns Kafka's console consumer, which commits at intervals, and when its partitions go to another member.
func (c console) member(assignor string) GroupClient {
	properties := []string{"auto.offset.reset=earliest", "auto.commit.interval.ms=200"}
	if assignor == uniform {
		properties = append(properties, "group.protocol=consumer", "group.remote.assignor="+assignor)
	} else {
		properties = append(properties, "session.timeout.ms=6000", "heartbeat.interval.ms=1000",
			"partition.assignment.strategy="+javaAssignors[assignor])
	}
	return GroupClient{Name: "Java console consumer", Assignor: assignor, Version: c.Version, Parse: parseConsoleEvent,
		Command: func(m Membership) []string {
			line := c.line("consumer.ConsoleConsumer", "--bootstrap-server", m.Seeds, "--topic", m.Topic, "--group", m.Group)
			for _, property := range properties {
				line = append(line, "--command-property", property)
			}
			for _, field := range []string{"partition", "offset", "headers", "key"} {
				line = append(line, "--formatter-property", "print."+field+"=true")
			}
			return line
		}}
}

// verifiable returns Kafka's verifiable consumer, which commits after each poll.
func (c console) verifiable(assignor string) GroupClient {
	return GroupClient{Name: "Java verifiable consumer", Assignor: assignor, Version: c.Version, Parse: parseVerifiable,
		Command: func(m Membership) []string {
			line := c.line("VerifiableConsumer", "--bootstrap-server", m.Seeds, "--topic", m.Topic, "--group-id", m.Group, "--verbose",
				"--reset-policy", "earliest")
			if assignor == uniform {
				line = append(line, "--group-protocol", "consumer", "--group-remote-assignor", assignor)
			} else {
				line = append(line, "--session-timeout", "6000", "--assignment-strategy", javaAssignors[assignor])
			}
			if m.Instance != "" {
				line = append(line, "--group-instance-id", m.Instance)
			}
			return line
		}}
}

// chosen returns the clients of a group.
func chosen(all []GroupClient, choices ...choice) (group []GroupClient) {
	for _, x := range choices {
		i := slices.IndexFunc(all, func(c GroupClient) bool { return c.Name == x.name && c.Assignor == x.assignor && !c.Static })
		group = append(group, all[i])
	}
	return group
}

// installed returns an error if one of the clients cannot run.
func installed(ctx context.Context, clients []GroupClient) error {
	for i, c := range clients {
		if slices.ContainsFunc(clients[:i], func(x GroupClient) bool { return x.Name == c.Name }) {
			continue
		}
		if _, err := c.Version(ctx); err != nil {
			return err
		}
	}
	return nil
}

func static(c GroupClient) GroupClient {
	c.Static = true
	return c
}

func careless(c GroupClient) GroupClient {
	c.Careless = true
	return c
}
