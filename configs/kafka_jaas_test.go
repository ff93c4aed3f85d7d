package configs

import "testing"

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
		"missing file":  {env: listeners + "KAFKA_OPTS=-Djava.security.auth.login.config=/jaas.conf", fault: "/jaas.conf: no such file"},
		"own handler": {env: listeners + "KAFKA_LISTENER_NAME_B_PLAIN_SASL_SERVER_CALLBACK_HANDLER_CLASS=x", variables: []string{a, b},
			fault: "listener B uses SASL"},
	})
}
