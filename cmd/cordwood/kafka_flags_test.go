package main

import (
	"os"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
	assert.Equal(t, exitUsage, run("consume t --from-beginning -O end").code)
	assert.Equal(t, "t\nu\n", cordwood(t, "", "", "--bootstrap-server", node, "topic", "list", "-o", "name").succeeded(t))
}

func FuzzJAASOptions(f *testing.F) {
	f.Add(`a "b" \ $1; username='c'`)
	f.Fuzz(func(t *testing.T, password string) {
		if !utf8.ValidString(password) {
			t.Skip("properties are decoded to UTF-8")
		}
		options, err := jaasOptions(`M required username=u password="` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(password) + `";`)
		require.NoError(t, err)
		require.Equal(t, map[string]string{"username": "u", "password": password}, options)
	})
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
		return cordwood(t, "", "", append([]string{"topic", "list", "--command-config", fileWith(t, "c.properties", []byte(text))}, flags...)...)
	}
	const jaas = "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username='admin' password=\"secret\";\n"
	scram := "bootstrap.servers=" + n.login + "\nsecurity.protocol=sasl_plaintext\nsasl.mechanism=SCRAM-SHA-256\n" + jaas
	secure := scram + "bootstrap.servers=" + n.secure + "\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n"
	trust := "ssl.truststore.type=PEM\nssl.truststore.location=" + n.ca + "\n"
	mutual := "bootstrap.servers=" + n.mutual + "\nsecurity.protocol=SSL\n" + trust
	trustJKS, trustP12, keyJKS, keyP12 := javaStores(t, n.ca, n.cert, n.key)
	keyStore := mutual + "ssl.keystore.password=store\nssl.keystore.location="
	jks := "ssl.truststore.location=" + fileWith(t, "trust.jks", []byte("\xfe\xed\xfe\xed"))
	for form, text := range savedForms(scram) {
		r := list(text)
		require.Equal(t, exitDone, r.code, "%s: %s", form, r.err)
	}
	for _, c := range []struct {
		text, flags string
		code        int
		err         string
	}{
		{secure + trust, "", exitDone, ""},
		{secure + "sasl.jaas.config=\nsasl.username=admin\nsasl.password=secret\nssl.ca.location=" + n.ca, "", exitDone, ""},
		{mutual + "ssl.keystore.type=PEM\nssl.keystore.location=" + fileWith(t, "pair", []byte(read(n.key)+read(n.cert))), "", exitDone, ""},
		{mutual + "ssl.certificate.location=" + n.cert + "\nssl.key.location=" + n.key, "", exitDone, ""},
		{scram + "linger.ms=5\n" + trust, "", exitDone, "ignoring linger.ms, ssl.truststore.location, ssl.truststore.type"},
		{scram + "bootstrap.servers=127.0.0.1:1", "-b " + n.login, exitDone, ""},
		{secure + jks, "--ca " + n.ca, exitDone, ""},
		{secure + jks, "", exitConfig, "cannot be read as JKS"},
		{secure + "ssl.truststore.location=" + trustJKS, "", exitDone, ""},
		{secure + "ssl.truststore.password=store\nssl.truststore.location=" + trustJKS, "", exitDone, ""},
		{secure + "ssl.truststore.password=secret\nssl.truststore.location=" + trustJKS, "", exitConfig, "password is wrong"},
		{secure + "ssl.truststore.password=store\nssl.truststore.location=" + trustP12, "", exitDone, ""},
		{secure + "ssl.truststore.password=secret\nssl.truststore.location=" + trustP12, "", exitConfig, "password is wrong"},
		{secure + "ssl.truststore.password=store\nssl.truststore.location=" + keyP12, "", exitDone, ""},
		{secure + "ssl.truststore.type=BCFKS\nssl.truststore.location=" + trustJKS, "", exitConfig, "BCFKS"},
		{keyStore + keyJKS + "\nssl.key.password=key", "", exitDone, ""},
		{keyStore + keyJKS, "", exitConfig, "password of its private key"},
		{keyStore + trustJKS, "", exitConfig, "one private key"},
		{keyStore + keyP12 + "\nssl.keystore.type=PKCS12", "", exitDone, ""},
		{secure + trust + "ssl.endpoint.identification.algorithm=", "", exitDone, "turns off the check of host names"},
		{secure, "", exitUnreachable, "not trusted"},
		{secure + "ssl.truststore.certificates=x", "", exitConfig, "ssl.truststore.certificates"},
		{scram, "--user bob", exitUsage, "there is no password"},
		{scram, "--profile a", exitUsage, "--profile"},
		{scram + "security.protocol=TLS", "", exitConfig, "security.protocol"},
		{scram + "sasl.mechanism=GSSAPI", "", exitConfig, "sasl.mechanism"},
		{scram + "sasl.jaas.config=M required password=\"secret", "", exitConfig, "sasl.jaas.config"},
		{scram + "sasl.jaas.config=M required\npassword=\"secret\";", "", exitConfig, "username"},
	} {
		r := list(c.text, strings.Fields(c.flags)...)
		assert.Equal(t, c.code, r.code, "%s\n%s", c.text, r.err)
		assert.Contains(t, r.err, c.err, c.text)
		assert.NotContains(t, r.err, "secret")
	}
}

func TestJAASOptionsMatchKafkaSyntax(t *testing.T) {
	for tail, password := range map[string]string{
		` password="a+b,c:d";`:                 "a+b,c:d",
		` password='a@b$HOME';`:                "a@b$HOME",
		` password="Endpoint=sb://h/;Key=k=";`: "Endpoint=sb://h/;Key=k=",
		` password="a\"b";`:                    `a"b`,
		` password=a-b:c;`:                     "a-b:c",
		` password = "/* p */" ;`:              "/* p */",
		`password="p";`:                        "p", // a continuation line without a space before the backslash
		` password="p"; // password="old"`:     "p",
		` password="p" /* password="old" */;`:  "p",
		` password="a\tb\101\q";`:              "a\tbAq",
	} {
		options, err := jaasOptions(`M required username="u"` + tail)
		if assert.NoError(t, err, tail) {
			assert.Equal(t, map[string]string{"username": "u", "password": password}, options, tail)
		}
	}
}
