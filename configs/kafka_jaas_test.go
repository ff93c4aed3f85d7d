package configs

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTranslatesPlainUsers(t *testing.T) {
	const listeners = "KAFKA_LISTENERS=A://:9092,B://:9094 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT " +
		"KAFKA_SASL_ENABLED_MECHANISMS=PLAIN "
	login := func(listener, options string) string {
		return "KAFKA_LISTENER_NAME_" + listener + "_PLAIN_SASL_JAAS_CONFIG=" +
			"org.apache.kafka.common.security.plain.PlainLoginModule required " + options + ";"
	}
	a, b := login("A", `username="ann" password="hunter2" user_ann="hunter2"`), login("B", `user_ann="hunter2"`)
	runKafkaCases(t, map[string]kafkaCase{
		"inline": {env: listeners, variables: []string{a, b}, warning: "its users are stored",
			want: "listeners.a.login.mechanisms=PLAIN listeners.b.login.without_tls=true"},
		"other users":   {env: listeners, variables: []string{a, login("B", `user_bob="x"`)}, fault: "B has other users"},
		"no users":      {env: listeners, variables: []string{a}, fault: "listener B uses SASL"},
		"no node login": {env: listeners, variables: []string{login("A", `user_ann="hunter2"`), b}, fault: "nodes authenticate"},
		"malformed":     {env: listeners, variables: []string{a, login("B", `user_ann="x`)}, fault: "is not of the form"},
		"provider":      {env: listeners, variables: []string{a, login("B", `user_ann="${env:ANN}"`)}, fault: "refers to a config provider"},
		"missing file":  {env: listeners + "KAFKA_OPTS=-Djava.security.auth.login.config=/jaas.conf", fault: "/jaas.conf: no such file"},
		"own handler": {env: listeners + "KAFKA_LISTENER_NAME_B_PLAIN_SASL_SERVER_CALLBACK_HANDLER_CLASS=x", variables: []string{a, b},
			fault: "listener B uses SASL"},
	})
}

func TestReadsAJAASFileAsJavaDoes(t *testing.T) {
	m := machine{root: t.TempDir(), hostname: "box"}
	require.NoError(t, os.WriteFile(m.path("jaas.conf"), []byte(`KafkaServer {
		org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="${admin.pw}"
		user_admin="${admin.pw}" user_jörg="a${b" "user_ann@example.com"="c" user_host$="d";
	};`), 0o600))
	load := func(opts string) (*Sources, error) {
		_, src, err := m.load(readInput("", nil, []string{
			"KAFKA_LISTENERS=SASL_PLAINTEXT://:9092", "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN",
			"KAFKA_OPTS=-Djava.security.auth.login.config=/jaas.conf " + opts,
		}))
		return src, err
	}
	src, err := load("-Dadmin.pw=hunter2")
	require.NoError(t, err)
	passwords := map[string]string{"admin": "hunter2", "jörg": "a${b", "ann@example.com": "c", "host$": "d"}
	require.Equal(t, &JAAS{Passwords: passwords, NodeSecret: "admin:hunter2"}, src.JAAS())
	require.NotContains(t, ValidationErrors(src.Warnings()).Error(), "hunter2")

	_, err = load("")
	require.ErrorContains(t, err, "user_admin refers to a ${NAME} that has no value")
}
