package main

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/cmd/cordwood/internal/kafkascript"
	"cordwood/transport/client/clienttest"
)

// invoke runs a command line whose first word is the program's name.
func invoke(t *testing.T, in, line string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out, errOut strings.Builder
	words := strings.Fields(line)
	code := runAs(ctx, words[0], words[1:], strings.NewReader(in), &out, &errOut)
	return result{code, out.String(), errOut.String()}
}

func TestScriptNamesAloneChangeTheProgram(t *testing.T) {
	assert.Equal(t, cordwood(t, "", "", "--help"), invoke(t, "", "/usr/bin/kafka --help"))
	assert.Equal(t, result{out: "cordwood " + cli.BuildVersion() + "\n"}, invoke(t, "", "/opt/kafka/bin/kafka-topics.sh --version"))
	const refusal = "kafka-features: this is Cordwood, which does not have this script: use `cordwood cluster upgrade`\n"
	assert.Equal(t, result{code: 1, err: refusal}, invoke(t, "", "kafka-features.sh describe"))
}

func TestScriptsRecommendCommandsThatExist(t *testing.T) {
	for _, name := range kafkascript.Names() {
		r := invoke(t, "", name+" --help")
		commands := regexp.MustCompile("`cordwood ([^`]+)`").FindAllStringSubmatch(r.out+r.err, -1)
		require.NotEmpty(t, commands, name)
		for _, command := range commands {
			cmd, rest, err := newRoot(&cli.App{}).Find(strings.Fields(strings.ReplaceAll(strings.ReplaceAll(command[1], " N", " 1"), "BYTES", "1")))
			require.NoError(t, err, command[1])
			cmd.InitDefaultHelpFlag()
			require.NoError(t, cmd.ParseFlags(rest), command[1])
			assert.False(t, cmd.HasSubCommands() && cmd.Flags().NArg() > 0, "there is no command %s", command[1])
		}
	}
}

func TestScriptsManageTopics(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "")
	topicID := regexp.MustCompile(`TopicId: [\w-]{22}`)
	const failed = "Error while executing topic command : "
	for _, step := range []struct {
		flags string
		want  result
	}{
		{"--list", result{out: "\n"}},
		{"--create --topic a --partitions 1 --replication-factor 1 --config retention.ms=1000", result{out: "Created topic a.\n"}},
		{"--create --if-not-exists --topic=ab --replica-assignment 1", result{out: "Created topic ab.\n"}},
		{"--create --if-not-exists --topic a", result{}},
		{"--create --topic a",
			result{1, failed + "Topic 'a' already exists.\n", "kafka-topics: TopicExistsException: Topic 'a' already exists.\n"}},
		{"--alter --topic a --partitions 2", result{}},
		{"--describe --topic a", result{out: "Topic: a\tTopicId: ID\tPartitionCount: 2\tReplicationFactor: 1" +
			"\tConfigs: min.insync.replicas=1,retention.ms=1000\n" +
			"\tTopic: a\tPartition: 0\tLeader: 1\tReplicas: 1\tIsr: 1\tElr: \tLastKnownElr: \n" +
			"\tTopic: a\tPartition: 1\tLeader: 1\tReplicas: 1\tIsr: 1\tElr: \tLastKnownElr: \n"}},
		{"--list --topic a.*", result{out: "a\nab\n"}},
		{"--delete --topic a,b", result{}},
		{"--delete --topic a --if-exists", result{}},
		{"--describe --topic a",
			result{1, failed + "Topic 'a' does not exist as expected\n", "kafka-topics: Topic 'a' does not exist as expected\n"}},
		{"--list", result{out: "ab\n"}},
	} {
		r := invoke(t, "", "kafka-topics --bootstrap-server PLAINTEXT://"+node+" "+step.flags)
		r.out = topicID.ReplaceAllString(r.out, "TopicId: ID")
		r.err = regexp.MustCompile(`.*waiting up to.*\n`).ReplaceAllString(r.err, "") // on a slow machine
		require.Equal(t, step.want, r, step.flags)
	}
	assert.Regexp(t, `^Cluster ID: [\w-]{22}\n$`, invoke(t, "", "kafka-cluster cluster-id -b "+node).succeeded(t))
	versions := invoke(t, "", "kafka-broker-api-versions --bootstrap-server "+node).succeeded(t)
	assert.Regexp(t, `^`+node+` \(id: 1 rack: null isFenced: false\) -> \(\n(\t\w+\(\d+\): \d+( to \d+)? \[usable: \d+\],?\n)+\)\n$`, versions)
	assert.Empty(t, invoke(t, "", "cub kafka-ready -b "+node+" 1 30").succeeded(t))
	assert.Equal(t, 1, invoke(t, "", "cub kafka-ready 2 1 -b "+node).code)
}

func TestScriptsProduceAndConsume(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "groups: { initial_rebalance_delay: 0s }")
	produce := func(in, flags string) result {
		return invoke(t, in, "kafka-console-producer --broker-list "+node+" "+flags)
	}
	consume := func(flags string) result {
		return invoke(t, "", "kafka-console-consumer --consumer-property default.api.timeout.ms=60000 --bootstrap-server "+node+" "+flags)
	}
	cordwood(t, node, "", "topic", "create", "t", "-p", "1", "-c", "max.message.bytes=1000").succeeded(t)

	assert.Empty(t, consume("--topic t --group late --timeout-ms 100").succeeded(t))
	assert.Empty(t, produce("a:1\nb:2\nc:3\n", "--topic t --property parse.key=true --property key.separator=:").succeeded(t))
	assert.Equal(t, "1\n", consume("--topic t --group late --max-messages 1").succeeded(t), "the group starts where its first run did")
	r := consume("--topic t --group late --max-messages 2 --property print.key=true")
	assert.Equal(t, "b\t2\nc\t3\n", r.succeeded(t))
	assert.Contains(t, r.err, "Processed a total of 2 messages\n")
	assert.Equal(t, "3\n", consume("--topic t --partition 0 --offset 2 --max-messages 1").succeeded(t))
	assert.Empty(t, consume("--topic t --timeout-ms 100").succeeded(t))
	assert.Contains(t, consume("--topic t --partition 1").err, "topic t has no partition 1")

	produce("new\n", "--topic u").succeeded(t)
	assert.ElementsMatch(t, []string{"1", "2", "3", "new"},
		strings.Fields(consume("--include t|u --group both --from-beginning --max-messages 4").succeeded(t)))
	for _, p := range describedGroup(t, node, "both").Partitions {
		assert.Equal(t, p.LogEnd, p.Committed, "%s/%d", p.Topic, p.Partition)
	}

	r = produce("4\n"+strings.Repeat("x", 2000)+"\nnever\n", "--topic t --sync")
	assert.Equal(t, 1, r.code)
	assert.Contains(t, r.err, "1 of 2 records not acknowledged")
	r = produce("e\t5\nno key\nf\tnever\n", "--topic t --property parse.key=true")
	assert.Equal(t, 1, r.code)
	assert.Contains(t, r.err, "line 2: no key separator")
	assert.Equal(t, "1\n2\n3\n4\n5\n", cordwood(t, node, "", "consume", "t", "-e").succeeded(t))
}

func TestScriptProducerFailsWithoutAcknowledgements(t *testing.T) {
	t.Parallel()
	f := clienttest.Start(t, "127.0.0.1:0")
	f.Topic("t", 1)
	f.Handle(kmsg.Produce, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.ProduceResponse)
		for _, topic := range r.(*kmsg.ProduceRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.ProduceResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID,
				Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.NotEnoughReplicas.Code}}})
		}
		return resp
	})
	r := invoke(t, "a\n", "kafka-console-producer --broker-list "+f.Addr+" --topic t --producer-property delivery.timeout.ms=1000")
	assert.Equal(t, 1, r.code)
	assert.Contains(t, r.err, "kafka-console-producer: 1 of 1 record not acknowledged: ")
}

func TestScriptsAuthenticate(t *testing.T) {
	t.Parallel()
	n := serveSecured(t, "enforce")
	const jaas = "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username='admin' password='secret';\n"
	secure := "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n" + jaas +
		"ssl.truststore.type=PEM\nssl.truststore.location=" + n.ca + "\n" +
		"retries=3\nbatch.size=1\nmax.poll.records=1\nschema.registry.url=x\nretry.backoff.ms=0\nmax.request.size=2000000000\n" +
		"ssl.protocol=TLSv1.2\nssl.enabled.protocols=TLSv1.2,TLSv1.3\nsasl.kerberos.service.name=kafka\n"
	to := func(configFlag, text string) string {
		return " --bootstrap-server " + n.secure + " " + configFlag + " " + clitest.FileWith(t, "client.properties", []byte(text))
	}
	invoke(t, "a\n", "kafka-console-producer --topic t"+to("--producer.config", secure)).succeeded(t)
	assert.Equal(t, "a\n",
		invoke(t, "", "kafka-console-consumer --topic t --from-beginning --max-messages 1"+to("--consumer.config", secure)).succeeded(t))
	for form, text := range savedForms(secure) {
		assert.Equal(t, "t\n", invoke(t, "", "kafka-topics --list --topic t"+to("--command-config", text)).succeeded(t), form)
	}
	for text, want := range map[string]string{
		strings.Replace(secure, "secret", "wrong", 1): "check security.protocol",
		secure + "ssl.cipher.suites=X\n":              "remove the unsupported client property ssl.cipher.suites",
		secure + "ssl.truststore.type=JKS\n":          "it is a PEM file",
	} {
		r := invoke(t, "", "kafka-console-consumer --topic t"+to("--command-config", text))
		assert.Equal(t, 1, r.code)
		assert.Contains(t, r.err, want)
	}
}
