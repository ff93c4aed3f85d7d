package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// kafkaTools runs the tools of Apache Kafka, with the script that installs them.
type kafkaTools struct {
	script string
	tiered bool // the nodes may keep no record of a topic on their disks
}

func (opt options) kafkaTools() kafkaTools { return kafkaTools{script: opt.kafka, tiered: opt.tier} }

// logSize is the pattern of the size of a replica with records.
func (k kafkaTools) logSize() string {
	if k.tiered {
		return `\d+`
	}
	return `[1-9]\d*`
}

func (k kafkaTools) run(ctx context.Context, stdin io.Reader, class string, args ...string) (string, error) {
	if k.script == "" {
		return "", absent{"Kafka's tools"}
	}
	if _, err := exec.LookPath("java"); err != nil {
		return "", absent{"java"}
	}
	line := k.line(class, args...)
	return run(ctx, stdin, line[0], line[1:]...)
}

// line returns the command line of a tool.
func (k kafkaTools) line(class string, args ...string) []string {
	return append([]string{k.script, "tool", "org.apache.kafka.tools." + class}, args...)
}

// console is Kafka's Java client, by the console producer and the console consumer.
type console struct{ kafkaTools }

func (console) Name() string   { return "Java console tools" }
func (console) Traits() Traits { return Traits{Codecs: Codecs} }

func (c console) Version(ctx context.Context) (string, error) {
	out, err := c.run(ctx, nil, "TopicCommand", "--version")
	version, _, _ := strings.Cut(strings.TrimSpace(out), " ")
	return version, err
}

func (c console) Produce(ctx context.Context, j Job) error {
	in := lines(j, func(r Record) string {
		return fmt.Sprintf("%s:%s,%s:%s\t%s\t%s", headerClient, r.Headers[headerClient], headerNumber, r.Headers[headerNumber], r.Key, r.Value)
	})
	args := append(j.Login.commandProperties(), "--bootstrap-server", strings.Join(j.Seeds, ","), "--topic", j.Topic,
		"--compression-codec", j.Codec, "--reader-property", "parse.key=true", "--reader-property", "parse.headers=true")
	_, err := c.run(j.Login.in(ctx), in, "ConsoleProducer", args...)
	return err
}

func (c console) Consume(ctx context.Context, j Job) ([]Record, error) {
	return everyPartition(j, func(p int, end int64) ([]Record, error) {
		args := append(j.Login.commandProperties(), "--bootstrap-server", strings.Join(j.Seeds, ","), "--topic", j.Topic,
			"--partition", strconv.Itoa(p), "--offset", "earliest", "--max-messages", strconv.FormatInt(end, 10),
			"--timeout-ms", strconv.FormatInt((30*time.Second).Milliseconds(), 10))
		for _, field := range []string{"partition", "offset", "headers", "key"} {
			args = append(args, "--formatter-property", "print."+field+"=true")
		}
		out, err := c.run(j.Login.in(ctx), nil, "consumer.ConsoleConsumer", args...)
		if err != nil {
			return nil, err
		}
		return parseConsole(out)
	})
}

var consoleLine = regexp.MustCompile(`(?m)^Partition:(\d+)\tOffset:(\d+)\t([^\t\n]*)\t([^\t\n]*)\t([^\t\n]*)$`)

// parseConsole reads the output of the console consumer. It ignores other lines, because the tool also prints its log there. Compare finds
// missing records.
func parseConsole(out string) ([]Record, error) {
	var got []Record
	for _, m := range consoleLine.FindAllStringSubmatch(out, -1) {
		partition, err := strconv.ParseInt(m[1], 10, 32)
		if err != nil {
			return got, err
		}
		offset, err := strconv.ParseInt(m[2], 10, 64)
		if err != nil {
			return got, err
		}
		got = append(got, Record{Partition: int32(partition), Offset: offset, Headers: parseHeaders(m[3], ":"), Key: m[4], Value: m[5]})
	}
	return got, nil
}

// ToolRow is the result of one call of one of Kafka's tools.
type ToolRow struct {
	Tool, Did string
	Fault     error
}

// use is one call of a tool, with its expected output.
type use struct {
	tool, did, class string
	args             []string
	want             []string // regular expressions that must match
	never            string   // regular expression that must not match; may be empty
	member           bool     // while a member of the group has read the topic and stays
	also             func(out string) error
}

const (
	toolTopic   = "kafka-tools"
	toolGroup   = "kafka-tools-group"
	toolRecords = 10_000
	toolDeleted = 10
)

// uses returns all calls, in order. They create, change and delete one topic, so each depends on those before it.
func (k kafkaTools) uses(deleteFile string) []use {
	topic := []string{"--topic", toolTopic}
	entity := []string{"--entity-type", "topics", "--entity-name", toolTopic}
	group := []string{"--group", toolGroup}
	groupEntity := []string{"--entity-type", "groups", "--entity-name", toolGroup}
	clientEntity := []string{"--entity-type", "users", "--entity-name", toolGroup, "--entity-type", "clients", "--entity-name", toolGroup}
	addresses := []string{"--entity-type", "ips", "--entity-default"}
	const groupClass = "consumer.group.ConsumerGroupCommand"
	return []use{
		{tool: "kafka-topics", did: "--create, with a setting", class: "TopicCommand",
			args: append(topic, "--create", "--partitions", "3", "--replication-factor", "3", "--config", "retention.ms=86400000"),
			want: []string{`Created topic ` + toolTopic}},
		{tool: "kafka-topics", did: "--list", class: "TopicCommand", args: []string{"--list"}, want: []string{`(?m)^` + toolTopic + `$`}},
		{tool: "kafka-topics", did: "--describe", class: "TopicCommand", args: append(topic, "--describe"), want: []string{
			`PartitionCount: 3\tReplicationFactor: 3\tConfigs: .*retention\.ms=86400000`,
			`Partition: 0\tLeader: [123]\tReplicas: [123],[123],[123]\tIsr: [123],[123],[123]\t`, `Partition: 1\tLeader: [123]\t`,
			`Partition: 2\tLeader: [123]\t`}},
		{tool: "kafka-configs", did: "--alter a topic", class: "ConfigCommand",
			args: append(entity, "--alter", "--add-config", "segment.bytes=2097152"),
			want: []string{`Completed updating config for topic ` + toolTopic}},
		{tool: "kafka-configs", did: "--describe it", class: "ConfigCommand", args: append(entity, "--describe"), want: []string{
			`retention\.ms=86400000 sensitive=false synonyms=\{DYNAMIC_TOPIC_CONFIG:retention\.ms=86400000`,
			`segment\.bytes=2097152 sensitive=false synonyms=\{DYNAMIC_TOPIC_CONFIG:segment\.bytes=2097152, DEFAULT_CONFIG:log\.segment\.bytes=`}},
		{tool: "kafka-configs", did: "--alter a group", class: "ConfigCommand",
			args: append(groupEntity, "--alter", "--add-config", "consumer.session.timeout.ms=50000"),
			want: []string{`Completed updating config for group ` + toolGroup}},
		{tool: "kafka-configs", did: "--describe it", class: "ConfigCommand", args: append(groupEntity, "--describe"), want: []string{
			`consumer\.session\.timeout\.ms=50000 sensitive=false synonyms=\{DYNAMIC_GROUP_CONFIG:consumer\.session\.timeout\.ms=50000, ` +
				`(STATIC_BROKER_CONFIG:[^,]*, )?DEFAULT_CONFIG:group\.consumer\.session\.timeout\.ms=45000\}`}},
		{tool: "kafka-configs", did: "--alter quotas of a user's client", class: "ConfigCommand",
			args: append(clientEntity, "--alter", "--add-config", "producer_byte_rate=100000000,consumer_byte_rate=200000000"),
			want: []string{`Completed updating config for user ` + toolGroup}},
		{tool: "kafka-configs", did: "--describe them", class: "ConfigCommand", args: append(clientEntity, "--describe"), want: []string{
			`client-id '` + toolGroup + `' are consumer_byte_rate=2\.0E8, producer_byte_rate=1\.0E8`}},
		{tool: "kafka-configs", did: "--alter the quota of all addresses", class: "ConfigCommand",
			args: append(addresses, "--alter", "--add-config", "connection_creation_rate=1000000"),
			want: []string{`Completed updating default config for ips`}},
		{tool: "kafka-configs", did: "--delete-config it", class: "ConfigCommand",
			args: append(addresses, "--alter", "--delete-config", "connection_creation_rate"),
			want: []string{`Completed updating default config for ips`}},
		{tool: "kafka-producer-perf-test", did: fmt.Sprintf("%d records, acks=all", toolRecords), class: "ProducerPerformance",
			args: append(topic, "--num-records", strconv.Itoa(toolRecords), "--record-size", "200", "--throughput", "-1", "--command-property",
				"acks=all"),
			want: []string{fmt.Sprintf(`(?m)^%d records sent, .* ms 99\.9th\.$`, toolRecords)}, never: `Exception`},
		{tool: "kafka-get-offsets", did: "ends: together what was written", class: "GetOffsetShell", args: topic, also: endsAddUp},
		{tool: "kafka-delete-records", did: "partition 0 below offset 10", class: "DeleteRecordsCommand",
			args: []string{"--offset-json-file", deleteFile},
			want: []string{`partition: ` + toolTopic + `-0\tlow_watermark: 10`}},
		{tool: "kafka-get-offsets", did: "--time earliest: 10 in partition 0", class: "GetOffsetShell", args: append(topic, "--time", "earliest"),
			want: []string{toolTopic + `:0:10`, toolTopic + `:1:0`, toolTopic + `:2:0`}},
		{tool: "kafka-log-dirs", did: "--describe: three replicas on three nodes", class: "LogDirsCommand",
			args:  []string{"--describe", "--topic-list", toolTopic},
			want:  []string{`from brokers 1,2,3`, `(?s)(` + toolTopic + `-\d","size":` + k.logSize() + `,"offsetLag":\d+,"isFuture":false.*){9}`},
			never: `"error":"`},
		{tool: "kafka-metadata-quorum", did: "describe --status", class: "MetadataQuorumCommand", args: []string{"describe", "--status"},
			want: []string{`LeaderId: +[123]\n`, `CurrentVoters: .*"id": 1.*"id": 2.*"id": 3`, `CurrentObservers: +\[\]`}},
		{tool: "kafka-metadata-quorum", did: "describe --replication", class: "MetadataQuorumCommand",
			args: []string{"describe", "--replication"},
			want: []string{`Leader`, `(?s)Follower.*Follower`}},
		{tool: "kafka-reassign-partitions", did: "--list", class: "reassign.ReassignPartitionsCommand", args: []string{"--list"},
			want: []string{`No partition reassignments found`}},
		{tool: "kafka-consumer-groups", did: "--describe --members", class: groupClass, member: true,
			args: append(group, "--describe", "--members", "--verbose"), want: []string{toolGroup + ` .* 3 +.*` + toolTopic}},
		{tool: "kafka-consumer-groups", did: "--reset-offsets: refused while there is a member", class: groupClass, member: true,
			args: append(group, "--reset-offsets", "--to-earliest", "--execute", "--topic", toolTopic),
			want: []string{`can only be reset if the group '` + toolGroup + `' is inactive, but the current state is Stable`}},
		{tool: "kafka-consumer-groups", did: "--describe: everything is read", class: groupClass, args: append(group, "--describe"),
			want: []string{`(?s)(` + toolGroup + ` +` + toolTopic + ` +\d +[1-9]\d* +[1-9]\d* +0 .*){3}`}},
		{tool: "kafka-consumer-groups", did: "--list --state", class: groupClass, args: []string{"--list", "--state"},
			want: []string{`(?m)^` + toolGroup + ` .*Empty`}},
		{tool: "kafka-consumer-groups", did: "--reset-offsets --to-earliest", class: groupClass,
			args: append(group, "--reset-offsets", "--to-earliest", "--execute", "--topic", toolTopic),
			want: []string{toolGroup + ` +` + toolTopic + ` +0 +10`, toolGroup + ` +` + toolTopic + ` +1 +0`}},
		{tool: "kafka-consumer-groups", did: "--delete-offsets", class: groupClass,
			args: append(group, "--delete-offsets", "--topic", toolTopic+":0"), want: []string{toolTopic + ` +0 +Successful`}},
		{tool: "kafka-consumer-groups", did: "--delete", class: groupClass, args: append(group, "--delete"),
			want: []string{`Deletion of requested consumer groups \('` + toolGroup + `'\) was successful`}},
		{tool: "kafka-topics", did: "--alter, to 4 partitions", class: "TopicCommand", args: append(topic, "--alter", "--partitions", "4"),
			never: `(?i)error`},
		{tool: "kafka-topics", did: "--describe: there are 4", class: "TopicCommand", args: append(topic, "--describe"),
			want: []string{`PartitionCount: 4\t`, `Partition: 3\tLeader: [123]\t`}},
		{tool: "kafka-topics", did: "--delete", class: "TopicCommand", args: append(topic, "--delete"), never: `(?i)error`},
		{tool: "kafka-topics", did: "--list: it is gone", class: "TopicCommand", args: []string{"--list"}, never: `(?m)^` + toolTopic + `$`},
	}
}

func endsAddUp(out string) error {
	sum := 0
	for _, m := range regexp.MustCompile(`(?m)^`+toolTopic+`:[012]:(\d+)$`).FindAllStringSubmatch(out, -1) {
		n, err := strconv.Atoi(m[1])
		if err != nil {
			return err
		}
		sum += n
	}
	if sum != toolRecords {
		return fmt.Errorf("the ends add up to %d, not %d", sum, toolRecords)
	}
	return nil
}

// all makes all calls and returns a row for each. dir is for input files of the tools.
func (k kafkaTools) all(ctx context.Context, seeds []string, dir string, limit time.Duration) []ToolRow {
	file := filepath.Join(dir, "delete-records.json")
	deletion := fmt.Sprintf(`{"version":1,"partitions":[{"topic":%q,"partition":0,"offset":%d}]}`, toolTopic, toolDeleted)
	if err := os.WriteFile(file, []byte(deletion), 0o644); err != nil {
		return []ToolRow{{Tool: "kafka-delete-records", Did: "its file", Fault: err}}
	}
	var rows []ToolRow
	var reader *member
	for _, u := range k.uses(file) {
		if err := toolMember(ctx, &reader, u.member, seeds, limit); err != nil {
			return append(rows, ToolRow{Tool: "a member", Did: "read the topic", Fault: err})
		}
		rows = append(rows, k.row(ctx, u, seeds, limit))
	}
	return rows
}

// toolMember starts or ends the member of the group that the tools look at, if wanted has changed.
func toolMember(ctx context.Context, running **member, wanted bool, seeds []string, limit time.Duration) (err error) {
	if (*running != nil) == wanted {
		return nil
	}
	if !wanted {
		err = (*running).end(syscall.SIGTERM, limit)
		*running = nil
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	a := newAccount()
	m := Membership{Seeds: strings.Join(seeds, ","), Topic: toolTopic, Group: toolGroup}
	if *running, err = inProgram(franz{}, "franz-go-range", byRange).startMember("the member", m, a.addEvents); err != nil {
		return err
	}
	if err := a.wait(ctx, func() bool { return len(a.readers) == toolRecords-toolDeleted }); err != nil {
		return errors.Join(err, (*running).end(syscall.SIGKILL, limit))
	}
	return nil
}

func (k kafkaTools) row(ctx context.Context, u use, seeds []string, limit time.Duration) ToolRow {
	row := ToolRow{Tool: u.tool, Did: u.did, Fault: k.use(ctx, u, seeds, limit)}
	if row.Fault != nil {
		progress("%s %s: %v", u.tool, u.did, row.Fault)
	}
	return row
}

func (k kafkaTools) use(ctx context.Context, u use, seeds []string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	out, err := k.run(ctx, nil, u.class, append([]string{"--bootstrap-server", strings.Join(seeds, ",")}, u.args...)...)
	if err != nil {
		return err
	}
	return u.evaluate(out)
}

func (u use) evaluate(out string) error {
	for _, want := range u.want {
		if !regexp.MustCompile(want).MatchString(out) {
			return fmt.Errorf("%q is missing in the output: %s", want, tail(out, 1500))
		}
	}
	if u.never != "" && regexp.MustCompile(u.never).MatchString(out) {
		return fmt.Errorf("%q must not be in the output: %s", u.never, tail(out, 1500))
	}
	if u.also != nil {
		return u.also(out)
	}
	return nil
}
