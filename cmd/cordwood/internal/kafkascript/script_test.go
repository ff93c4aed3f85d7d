package kafkascript

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

func parseLine(line string) (*Command, error) {
	words := strings.Fields(line)
	return Parse(words[0], words[1:])
}

func mustParse(t testing.TB, line string) *Command {
	t.Helper()
	cmd, err := parseLine(line)
	require.NoError(t, err, line)
	return cmd
}

func TestImageLinksEveryName(t *testing.T) {
	list, err := os.ReadFile("../../../../configs/docker/kafka-scripts.txt")
	require.NoError(t, err)
	assert.Equal(t, strings.Join(Names(), "\n")+"\n", string(list))
}

func TestPageNamesEveryScriptAndFlag(t *testing.T) {
	page, err := os.ReadFile("../../../../configs/docker/kafka/scripts.md")
	require.NoError(t, err)
	for _, name := range Names() {
		assert.Contains(t, string(page), "`"+name)
	}
	for name, s := range scripts {
		for _, f := range s.flags {
			if f.rejected == "" {
				assert.Contains(t, string(page), "`--"+f.name+"`", name)
			}
		}
	}
}

func TestLookup(t *testing.T) {
	for program, want := range map[string]bool{
		"kafka-topics": true, "/opt/kafka/bin/kafka-topics.sh": true, "./cub": true, "kafka-acls.sh": true,
		"cordwood": false, "kafka": false, "kafka-topics.bak": false, "my-kafka-topics": false, "/kafka-topics/cordwood": false, "": false,
	} {
		_, found := Lookup(program)
		assert.Equal(t, want, found, program)
	}
}

func TestFlagSpellings(t *testing.T) {
	want := map[string][]string{"bootstrap-server": {"b:1"}, "create": {""}, "partitions": {"3"}, "config": {"a=b", "c=d=e"}}
	for _, args := range [][]string{
		{"--bootstrap-server", "b:1", "--create", "--partitions", "3", "--config", "a=b", "--config", "c=d=e"},
		{"--bootstrap-server=b:1", "--create", " ", "--partitions=3", "--config=a=b", "--config=c=d=e", "\r"},
		{"-bootstrap-server", "b:1", "-create", "-partitions", "3", "-config", "a=b", "-config=c=d=e"},
	} {
		parsed, err := topicsScript.parse(args)
		require.NoError(t, err, args)
		assert.Equal(t, want, parsed.flags, args)
	}
}

func TestRejections(t *testing.T) {
	const (
		topics   = "kafka-topics --bootstrap-server b:1 "
		producer = "kafka-console-producer --broker-list b:1 --topic t "
		consumer = "kafka-console-consumer --bootstrap-server b:1 --topic t "
	)
	for _, c := range [][2]string{
		{"kafka-topics --zookeeper z:2181 --list",
			"--zookeeper is not supported: Cordwood has no ZooKeeper; use --bootstrap-server HOST:PORT with the address of a broker"},
		{"kafka-topics --list", "--bootstrap-server HOST:PORT is required"},
		{topics + "--list --force", "--force is not supported: --help lists the flags; for more, use `cordwood topic`"},
		{topics + "--list --create", "give exactly one of --create, --list, --describe, --alter and --delete"},
		{topics + "--delete", "--delete needs --topic"},
		{topics + "--list=true", "--list takes no value"},
		{topics + "--create --topic", "--topic needs a value: NAME|REGEXP"},
		{topics + "--create --topic --partitions 1", `unexpected argument "1"`},
		{topics + "--create --topic a --topic b", "--topic is given more than once"},
		{topics + "--create --topic a --partitions 0", `--partitions must be a number from 1 to 2147483647, not "0"`},
		{topics + "--create --topic a --replication-factor 65537", `--replication-factor must be a number from 1 to 32767, not "65537"`},
		{topics + "--create --topic a --config compact", "--config takes KEY=VALUE"},
		{topics + "--alter --topic a --config a=b", "--alter does not take --config: use `cordwood topic alter NAME -c KEY=VALUE`"},
		{topics + "--delete --topic a)|(.*", "--topic: error parsing regexp: unexpected ): `a)|(.*`"},
		{producer + "--property parse.key=yes", "parse.key=yes is not supported: use false or true"},
		{producer + "--property print.key=true", "remove the unsupported reader property print.key; supported are headers.delimiter, " +
			"headers.key.separator, headers.separator, ignore.error, key.separator, null.marker, parse.headers, parse.key"},
		{producer + "--producer-property transactional.id=x", "remove the unsupported client property transactional.id; supported are acks, " +
			"client.id, compression.type, delivery.timeout.ms, enable.idempotence, linger.ms, max.block.ms, " +
			"max.request.size, request.timeout.ms, retry.backoff.ms"},
		{producer + "--request-required-acks 2", "acks=2 is not supported: use all or -1 or 0 or 1"},
		{producer + "--request-required-acks 1 --producer-property enable.idempotence=true", "enable.idempotence=true needs acks=all"},
		{consumer + "--offset 3", "--offset needs --partition"},
		{consumer + "--partition 0 --group g", "a group and --partition exclude each other"},
		{consumer + "--group g --consumer-property group.id=h", "--group g contradicts group.id=h"},
		{consumer + "--from-beginning --consumer-property auto.offset.reset=latest", "--from-beginning contradicts auto.offset.reset=latest"},
		{"cub kafka-ready -z z:2181 1 20", "-z is not supported: Cordwood has no ZooKeeper; use -b HOST:PORT with the address of a broker"},
		{"cub sr-ready registry 8081 20", "sr-ready is not supported, only kafka-ready: wait for another service with nc -z HOST PORT"},
		{"cub kafka-ready -b b:1 1", "write cub kafka-ready -b HOST:PORT BROKERS SECONDS"},
		{"kafka-dump-log --files x", "this is Cordwood, which does not have this script: use `cordwood log dump`"},
	} {
		_, err := parseLine(c[0])
		assert.EqualError(t, err, c[1], c[0])
	}
}

func TestFlagsOverridePropertiesWhichOverrideTheFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client.properties")
	text := "acks=0\ncompression.type=lz4\nmax.block.ms=5\ngroup.id=g\nsecurity.protocol=SSL\nbootstrap.servers=other:1\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	cmd := mustParse(t, "kafka-console-producer --compression-codec --broker-list b:1 --topic t --producer.config "+file+
		" --producer-property acks=1 --producer-property compression.type=zstd")
	assert.Equal(t, []any{"b:1", int16(1), "gzip", 5 * time.Millisecond, map[string]string{"security.protocol": "SSL"}},
		[]any{cmd.Brokers, cmd.Producer.Acks, cmd.Producer.Compression, cmd.Timeout, cmd.Security})
	assert.Equal(t, "g", mustParse(t, "kafka-console-consumer --bootstrap-server b:1 --topic t --consumer.config "+file).Consumer.Group)
}

func TestDescriptionOfUnhealthyPartitions(t *testing.T) {
	all := []int32{1, 2, 3}
	topic := &client.Topic{Name: "t", ID: "id", Partitions: []client.Partition{
		{Topic: "t", Number: 0, Leader: 1, Replicas: all, ISR: all},
		{Topic: "t", Number: 1, Leader: 1, Replicas: all, ISR: []int32{1, 2}},
		{Topic: "t", Number: 2, Leader: -1, Replicas: all, ELR: []int32{3}},
		{Topic: "t", Number: 3, Leader: 1, Replicas: []int32{1, 2, 4, 3}, ISR: all, Transition: client.Reassignment, Target: []int32{1, 2, 4},
			Info: metadata.PartitionInfo{Present: all}},
	}}
	const (
		header    = "Topic: t\tTopicId: id\tPartitionCount: 4\tReplicationFactor: 3\tConfigs: a=1,b=2\n"
		healthy   = "\tTopic: t\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,2,3\tElr: \tLastKnownElr: \n"
		atMinimum = "\tTopic: t\tPartition: 1\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,2\tElr: \tLastKnownElr: \n"
		offline   = "\tTopic: t\tPartition: 2\tLeader: none\tReplicas: 1,2,3\tIsr: \tElr: 3\tLastKnownElr: \n"
		moving    = "\tTopic: t\tPartition: 3\tLeader: 1\tReplicas: 1,2,4,3\tIsr: 1,2,3\tAdding Replicas: 4\tRemoving Replicas: 3" +
			"\tElr: \tLastKnownElr: \n"
	)
	for filter, want := range map[string]string{
		"describe": header + healthy + atMinimum + offline + moving, withOverrides: header,
		underReplicated: atMinimum + offline, unavailable: offline, underMinISR: offline, atMinISR: atMinimum,
	} {
		cmd := &topicsCommand{arguments: &arguments{flags: map[string][]string{filter: {""}}}}
		assert.Equal(t, want, cmd.description(topic, topicConfigs{overrides: []string{"a=1", "b=2"}, minISR: 2}), filter)
	}
}

func FuzzScriptArguments(f *testing.F) {
	f.Add("--bootstrap-server b:1 --create --topic t --replica-assignment 1:2,2:1 --config a=b")
	f.Add("--bootstrap-server b:1 --topic t --partition 0 --offset 7 --property print.key=true")
	f.Add("--broker-list=b:1 --topic t --compression-codec --property headers.separator=;")
	f.Add("kafka-ready -b b:1 1 20")
	f.Fuzz(func(t *testing.T, line string) {
		for name, s := range scripts {
			parsed, err := s.parse(strings.Split(line, " "))
			if err != nil || parsed.has("command-config") { // it would read any file
				continue
			}
			cmd, err := s.build(parsed)
			if err != nil {
				continue
			}
			assert.NotEmpty(t, cmd.Brokers, name)
			assert.Positive(t, cmd.Timeout, name)
			assert.True(t, cmd.Admin != nil || cmd.Producer != nil || cmd.Consumer != nil, name)
		}
	})
}
