package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
)

func TestAcceptsKafkaFlagSpellings(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "")
	run := func(command string) result {
		return cordwood(t, "127.0.0.1:1", "a\nb\n", strings.Fields(command+" --bootstrap-server "+node)...)
	}
	assert.Contains(t, run("topic create t --replication-factor 1 --acks -1 -o json").succeeded(t), `"minAcks": "all"`)
	assert.Contains(t, run("topic create u --acks leader").err, "a producer may still request more")
	run("produce t").succeeded(t)
	assert.Equal(t, "a\n", run("consume t --from-beginning --max-messages 1").succeeded(t))
	assert.Equal(t, cli.ExitUsage, run("consume t --from-beginning -O end").code)
	assert.Equal(t, "t\nu\n", cordwood(t, "", "", "--bootstrap-server", node, "topic", "list", "-o", "name").succeeded(t))
}

func TestCommandConfig(t *testing.T) {
	t.Parallel()
	n := serveSecured(t, "enforce")
	read := func(path string) string {
		b, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(b)
	}
	list := func(text string, flags ...string) result {
		return cordwood(t, "", "", append([]string{"topic", "list", "--command-config", clitest.FileWith(t, "c.properties", []byte(text))},
			flags...)...)
	}
	const jaas = "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username='admin' password=\"secret\";\n"
	scram := "bootstrap.servers=" + n.login + "\nsecurity.protocol=sasl_plaintext\nsasl.mechanism=SCRAM-SHA-256\n" + jaas
	secure := scram + "bootstrap.servers=" + n.secure + "\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n"
	trust := "ssl.truststore.type=PEM\nssl.truststore.location=" + n.ca + "\n"
	mutual := "bootstrap.servers=" + n.mutual + "\nsecurity.protocol=SSL\n" + trust
	trustJKS, trustP12, keyJKS, keyP12 := javaStores(t, n.ca, n.cert, n.key)
	keyStore := mutual + "ssl.keystore.password=store\nssl.keystore.location="
	jks := "ssl.truststore.location=" + clitest.FileWith(t, "trust.jks", []byte("\xfe\xed\xfe\xed"))
	for form, text := range savedForms(scram) {
		r := list(text)
		require.Equal(t, cli.ExitDone, r.code, "%s: %s", form, r.err)
	}
	for _, c := range []struct {
		text, flags string
		code        int
		err         string
	}{
		{secure + trust, "", cli.ExitDone, ""},
		{secure + "sasl.jaas.config=\nsasl.username=admin\nsasl.password=secret\nssl.ca.location=" + n.ca, "", cli.ExitDone, ""},
		{mutual + "ssl.keystore.type=PEM\nssl.keystore.location=" + clitest.FileWith(t, "pair", []byte(read(n.key)+read(n.cert))), "",
			cli.ExitDone, ""},
		{mutual + "ssl.certificate.location=" + n.cert + "\nssl.key.location=" + n.key, "", cli.ExitDone, ""},
		{scram + "linger.ms=5\n" + trust, "", cli.ExitDone, "ignoring linger.ms, ssl.truststore.location, ssl.truststore.type"},
		{scram + "bootstrap.servers=127.0.0.1:1", "-b " + n.login, cli.ExitDone, ""},
		{secure + jks, "--ca " + n.ca, cli.ExitDone, ""},
		{secure + jks, "", cli.ExitConfig, "cannot be read as JKS"},
		{secure + "ssl.truststore.location=" + trustJKS, "", cli.ExitDone, ""},
		{secure + "ssl.truststore.password=store\nssl.truststore.location=" + trustJKS, "", cli.ExitDone, ""},
		{secure + "ssl.truststore.password=secret\nssl.truststore.location=" + trustJKS, "", cli.ExitConfig, "password is wrong"},
		{secure + "ssl.truststore.password=store\nssl.truststore.location=" + trustP12, "", cli.ExitDone, ""},
		{secure + "ssl.truststore.password=secret\nssl.truststore.location=" + trustP12, "", cli.ExitConfig, "password is wrong"},
		{secure + "ssl.truststore.password=store\nssl.truststore.location=" + keyP12, "", cli.ExitDone, ""},
		{secure + "ssl.truststore.type=BCFKS\nssl.truststore.location=" + trustJKS, "", cli.ExitConfig, "BCFKS"},
		{keyStore + keyJKS + "\nssl.key.password=key", "", cli.ExitDone, ""},
		{keyStore + keyJKS, "", cli.ExitConfig, "password of its private key"},
		{keyStore + trustJKS, "", cli.ExitConfig, "one private key"},
		{keyStore + keyP12 + "\nssl.keystore.type=PKCS12", "", cli.ExitDone, ""},
		{secure + trust + "ssl.endpoint.identification.algorithm=", "", cli.ExitDone, "turns off the check of host names"},
		{secure, "", cli.ExitUnreachable, "not trusted"},
		{secure + "ssl.truststore.certificates=x", "", cli.ExitConfig, "ssl.truststore.certificates"},
		{scram, "--user bob", cli.ExitUsage, "there is no password"},
		{scram, "--profile a", cli.ExitUsage, "--profile"},
		{scram + "security.protocol=TLS", "", cli.ExitConfig, "security.protocol"},
		{scram + "sasl.mechanism=GSSAPI", "", cli.ExitConfig, "sasl.mechanism"},
		{scram + "sasl.jaas.config=M required password=\"secret", "", cli.ExitConfig, "sasl.jaas.config"},
		{scram + "sasl.jaas.config=M required\npassword=\"secret\";", "", cli.ExitConfig, "username"},
	} {
		r := list(c.text, strings.Fields(c.flags)...)
		assert.Equal(t, c.code, r.code, "%s\n%s", c.text, r.err)
		assert.Contains(t, r.err, c.err, c.text)
		assert.NotContains(t, r.err, "secret")
	}
}
