package configs

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKafkaImageAlwaysTakesKafkasDefaults(t *testing.T) {
	const image = kafkaImageMarker + " "
	runKafkaCases(t, map[string]kafkaCase{
		"no variables": {files: image, want: "topics.auto_create=true topics.replication=1 listeners.internal.advertise=localhost:9092"},
		"file":         {files: image, yaml: "topics.partitions: 4", want: "topics.auto_create=true topics.partitions=4"},
		"ZooKeeper": {files: image, env: "KAFKA_ZOOKEEPER_CONNECT=z:2181", want: "listeners.internal.advertise=box:9092",
			warning: "ZooKeeper is not used"},
		"data of the other image": {files: image + "/var/lib/cordwood/session.json", untranslated: true, warning: "ignored, because"},
		"wurstmeister's volume":   {files: image, mounts: "/kafka", want: "node.data_dir=/kafka/kafka-logs"},
		"host and port": {files: image, env: "KAFKA_ADVERTISED_HOST_NAME=k KAFKA_PORT=9093 KAFKA_ADVERTISED_PORT=29092",
			want: "listeners.plaintext.bind=0.0.0.0:9093 listeners.plaintext.advertise=k:29092 raft.bind=127.0.0.1:9094"},
		"invalid port": {files: image, env: "KAFKA_PORT=x", fault: "KAFKA_PORT"},
		"port beside listeners": {files: image, env: "KAFKA_LISTENERS=PLAINTEXT://:1 KAFKA_PORT=2", want: "listeners.plaintext.bind=0.0.0.0:1",
			warning: "KAFKA_PORT: has no counterpart"},
		"kafka-server-start": {files: image + serverStartFile + "=num.partitions=2", env: "KAFKA_NUM_PARTITIONS=5", want: "topics.partitions=2"},
	})
	for script, path := range map[string]string{"kafka-server-start": serverStartFile, "install": "$here/kafka-image"} {
		text, err := os.ReadFile("docker/kafka/scripts/" + script)
		require.NoError(t, err)
		require.Contains(t, string(text), path)
	}
}

func TestSummarizesVariablesForJava(t *testing.T) {
	in := &input{environ: []string{
		"KAFKA_HEAP_OPTS=-Xmx1G", "KAFKA_OPTS=-Dpassword=hunter2", "KAFKA_JMX_PORT=1", "KAFKA_JMX_HOSTNAME=h", "KAFKA_HOME=/opt/kafka",
		"KAFKA_LOG4J_LOGGERS=a=WARN", "KAFKA_TOOLS_LOG4J_LOGLEVEL=ERROR", "KAFKA_NUM_NETWORK_THREADS=8",
	}}
	require.Equal(t, []ValidationError{
		{Origin: "KAFKA_HEAP_OPTS, KAFKA_JMX_HOSTNAME, KAFKA_JMX_PORT, KAFKA_LOG4J_LOGGERS, KAFKA_OPTS, KAFKA_TOOLS_LOG4J_LOGLEVEL",
			Text: "ignored: Cordwood has no JVM, JMX or Log4j"},
		{Origin: "KAFKA_NUM_NETWORK_THREADS", Text: "has no counterpart in Cordwood and is ignored"},
	}, translate(in, kafkaVariables(in.environ), "box", nil).warnings)
}
