//go:build integration

package loops

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// scriptClasses are the main classes of Kafka's scripts. cub is Confluent's, and not among Kafka's jars.
var scriptClasses = map[string]string{
	"kafka-topics":              "org.apache.kafka.tools.TopicCommand",
	"kafka-broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
	"kafka-cluster":             "org.apache.kafka.tools.ClusterTool",
	"kafka-console-producer":    "org.apache.kafka.tools.ConsoleProducer",
	"kafka-console-consumer":    "org.apache.kafka.tools.consumer.ConsoleConsumer",
}

// scriptSteps run in order. $PLAIN and $SASL stand for the flags that connect to a listener.
var scriptSteps = []struct {
	line, stdin string
	ownWording  bool // the text of the error differs, so only its prefix is compared
}{
	{line: "kafka-topics $PLAIN --list"},
	{line: "kafka-topics $PLAIN --create --topic keyed --partitions 3 --replication-factor 1 --config retention.ms=86400000 " +
		"--config cleanup.policy=compact,delete"},
	{line: "kafka-topics $SASL --create --if-not-exists --topic=plain.v1 -partitions 1 --replication-factor=1"},
	{line: "kafka-topics $PLAIN --create --if-not-exists --topic keyed"},
	{line: "kafka-topics $PLAIN --create --topic keyed", ownWording: true}, // ours has the words of Kafka's broker, not the node's
	{line: "kafka-topics $PLAIN --create --topic wide --replication-factor 3", ownWording: true},
	{line: "kafka-topics $PLAIN --alter --topic keyed --partitions 4"},
	{line: "kafka-topics $PLAIN --describe --topic keyed"},
	{line: "kafka-topics $PLAIN --describe --topic missing"},
	{line: "kafka-topics $PLAIN --describe --at-min-isr-partitions --topic plain.*"},
	{line: "kafka-topics --zookeeper localhost:2181 --list"},
	{line: "kafka-cluster cluster-id $SASL"},
	{line: "kafka-broker-api-versions $PLAIN"},
	{line: "kafka-console-producer $SASL --topic plain.v1 --compression-codec", stdin: "one\r\n\ntwo \rgrüße\nlast"},
	{line: "kafka-console-producer $PLAIN --topic keyed --reader-property parse.key=true --reader-property key.separator=: " +
		"--reader-property null.marker=NULL", stdin: "a:1\nb:2:3\nc:NULL\nd:\ne:5\n:6\nno separator\nf:never\n"},
	{line: "kafka-console-producer $PLAIN --topic plain.v1 --sync --property parse.headers=true --property parse.key=true " +
		"--property ignore.error=true", stdin: "h:1,i:2,\tk\tv\nj\tw\n"},
	{line: "kafka-console-consumer $SASL --topic plain.v1 --from-beginning --max-messages 7 --formatter-property print.timestamp=true " +
		"--formatter-property print.partition=true --formatter-property print.offset=true --formatter-property print.headers=true " +
		"--formatter-property print.key=true"},
	{line: "kafka-console-consumer $PLAIN --topic plain.v1 --partition 0 --offset 5 --timeout-ms 10000 --property print.key=true " +
		"--property key.separator=- --property null.literal=none"},
	{line: "kafka-console-consumer $PLAIN --topic plain.v1 --group g --from-beginning --max-messages 3"},
	{line: "kafka-console-consumer $PLAIN --include plain.* --group g --max-messages 2 --isolation-level read_committed"},
	{line: "kafka-console-consumer $PLAIN --topic plain.v1 --timeout-ms 3000"},
	{line: "kafka-topics $PLAIN --list"},
	{line: "kafka-topics $PLAIN --delete --topic plain.*"},
	{line: "kafka-topics $PLAIN --delete --if-exists --topic plain.v1"},
	{line: "kafka-topics $PLAIN --list --exclude-internal"},
}

// Kafka's tools and ours each get a node of their own. Exit codes, standard output and the stored records must be equal.
func TestScriptsMatchKafkasTools(t *testing.T) {
	e2e.OptIn(t, "kafka-scripts")
	dir := t.TempDir()
	const logToStderr = "appender.e.type=Console\nappender.e.name=e\nappender.e.target=SYSTEM_ERR\n" +
		"rootLogger.level=warn\nrootLogger.appenderRef.e.ref=e\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "log4j2.properties"), []byte(logToStderr), 0o600))
	theirs := newScriptSide(t, func(name string) []string {
		return []string{*kafkaScript, "tool", "-XX:TieredStopAtLevel=1", "-Dlog4j2.configurationFile=" + dir + "/log4j2.properties",
			scriptClasses[name]}
	})
	ours := newScriptSide(t, func(name string) []string { return []string{filepath.Join(dir, name+".sh")} })
	for name := range scriptClasses {
		require.NoError(t, os.Symlink(e2e.Binary(t), filepath.Join(dir, name+".sh")))
	}
	for _, step := range scriptSteps {
		want, got := theirs.run(t, step.line, step.stdin), ours.run(t, step.line, step.stdin)
		if step.ownWording {
			want.Stdout, _, _ = strings.Cut(want.Stdout, " : ")
			got.Stdout, _, _ = strings.Cut(got.Stdout, " : ")
		}
		t.Logf("%s: exit code %d\n%s", step.line, want.Code, want.Stdout)
		require.Equal(t, want.Code, got.Code, "%s\nKafka: %s\nCordwood: %s", step.line, want.Stderr, got.Stderr)
		assert.Equal(t, want.Stdout, got.Stdout, step.line)
		for _, parsed := range []string{`Processed a total of \d+ messages`, "TimeoutException", "TopicExistsException"} {
			re := regexp.MustCompile(parsed)
			assert.Equal(t, re.FindString(want.Stderr), re.FindString(got.Stderr), step.line)
		}
		if words := strings.Fields(step.line); step.stdin != "" {
			topic := words[slices.Index(words, "--topic")+1]
			assert.Equal(t, theirs.records(topic), ours.records(topic), step.line)
		}
	}
}

// scriptSide is one implementation of the scripts, with its node.
type scriptSide struct {
	cluster *e2e.Cluster
	program func(name string) []string
	flags   *strings.Replacer
}

func newScriptSide(t *testing.T, program func(name string) []string) *scriptSide {
	c := e2e.Start(t, 1, e2e.WithSASL(t))
	c.CLIf("user add alice --super --new-password-file %s", e2e.SecretFile(t, "secret")).RequireExit(0)
	config := e2e.SecretFile(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config="+
		"org.apache.kafka.common.security.scram.ScramLoginModule required \\\n  username=\"alice\" password=\"secret\";\n")
	return &scriptSide{cluster: c, program: program, flags: strings.NewReplacer(
		"$PLAIN", "--bootstrap-server "+c.Seeds()[0],
		"$SASL", "--bootstrap-server "+c.Nodes[0].More["login"]+" --command-config "+config)}
}

var (
	// nodeSpecific is what differs between two nodes.
	nodeSpecific = regexp.MustCompile(`(TopicId: |Cluster ID: )[\w-]{22}|(CreateTime:|127\.0\.0\.1:)\d+`)
	// omittedLines are those that configs/docker/kafka/scripts.md lists as left out: warnings, and APIs that the node lacks.
	omittedLines = regexp.MustCompile(`(?m)^(WARNING: Due to|Warning: --|Option --\S+ is deprecated).*\n|,\n\t\w+\(\d+\): UNSUPPORTED`)
	// configList is in the order of a Java hash map.
	configList = regexp.MustCompile(`\tConfigs: .*`)
)

func (s *scriptSide) run(t *testing.T, line, stdin string) e2e.Result {
	words := strings.Fields(s.flags.Replace(line))
	args := append(s.program(words[0]), words[1:]...)
	cmd := exec.CommandContext(e2e.Context(t, 3*time.Minute), args[0], args[1:]...)
	var stdout, stderr strings.Builder
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = harness.Environment(), strings.NewReader(stdin), &stdout, &stderr
	err := cmd.Run()
	require.NotNil(t, cmd.ProcessState, "%s did not start: %v", cmd, err)
	out := omittedLines.ReplaceAllString(nodeSpecific.ReplaceAllString(stdout.String(), "$1$2*"), "")
	out = configList.ReplaceAllStringFunc(out, func(list string) string {
		entries := strings.Split(strings.TrimPrefix(list, "\tConfigs: "), ",")
		slices.Sort(entries)
		return "\tConfigs: " + strings.Join(entries, ",")
	})
	return e2e.Result{Stdout: out, Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}
}

// records returns the sorted records of a topic. Lengths tell null from empty.
func (s *scriptSide) records(topic string) []string {
	out := s.cluster.CLI("consume", topic, "-e", "-f", `%p:%o %h %K:%k %S:%v\n`).RequireExit(0).Stdout
	return slices.Sorted(strings.Lines(out))
}
