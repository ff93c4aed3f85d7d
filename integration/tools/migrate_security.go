package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"cordwood/integration/harness"
	"cordwood/transport/certs"
)

// The applications and the mirror use SASL_SSL on both clusters, with no more than the ACLs that they need. Only the set-up and the
// checks use the plaintext listeners, where they are super users.

const (
	mirrorUser  = "mirror"
	shopUser    = "shop"  // of all producers and consumers
	streamsUser = "words" // of Streams

	secureListener = "secure"
	storePassword  = "of-the-store"
)

var (
	applicationUsers = []string{shopUser, streamsUser}

	mechanisms = map[string]kadm.ScramMechanism{mirrorUser: kadm.ScramSha512, shopUser: kadm.ScramSha512, streamsUser: kadm.ScramSha256}
)

// endpoint is the SASL_SSL listener of a cluster.
type endpoint struct {
	name      string // of the cluster and its profile
	dir       string
	seeds     []string
	passwords map[string]string // by user
}

func newEndpoint(name, dir string, seeds []string) *endpoint {
	e := &endpoint{name: name, dir: dir, seeds: seeds, passwords: map[string]string{}}
	for user := range mechanisms {
		e.passwords[user] = user + "-in-" + name
	}
	return e
}

func (e *endpoint) file(suffix string) string { return filepath.Join(e.dir, e.name+"-"+suffix) }
func (e *endpoint) caFile() string            { return e.file("ca.pem") }
func (e *endpoint) trustStore() string        { return e.file("truststore.jks") }

func (e *endpoint) writePassword(user string) (path string, err error) {
	path = e.file(user + ".password")
	return path, os.WriteFile(path, []byte(e.passwords[user]), 0o600)
}

// shopOptions let franz-go log in as shopUser.
func (e *endpoint) shopOptions() ([]kgo.Opt, error) {
	ca, err := os.ReadFile(e.caFile())
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s has no certificate", e.caFile())
	}
	login := scram.Auth{User: shopUser, Pass: e.passwords[shopUser]}.AsSha512Mechanism()
	return []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}), kgo.SASL(login)}, nil
}

// javaProperties are the lines of a user's client.properties.
func (e *endpoint) javaProperties(user string) []string {
	return []string{
		"bootstrap.servers=" + strings.Join(e.seeds, ","),
		"security.protocol=SASL_SSL",
		"ssl.truststore.location=" + e.trustStore(),
		"ssl.truststore.password=" + storePassword,
		"sasl.mechanism=" + mechanisms[user].String(),
		fmt.Sprintf("sasl.jaas.config=%s required username=%q password=%q;", scramModule, user, e.passwords[user]),
	}
}

func (e *endpoint) librdkafkaProperties(user string) []string {
	return []string{
		"bootstrap.servers=" + strings.Join(e.seeds, ","),
		"security.protocol=SASL_SSL",
		"ssl.ca.location=" + e.caFile(),
		"sasl.mechanisms=" + mechanisms[user].String(),
		"sasl.username=" + user,
		"sasl.password=" + e.passwords[user],
	}
}

func writeLines(path string, lines []string) error {
	return os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}

func keytool(ctx context.Context, store string, args ...string) error {
	common := []string{"-J-XX:TieredStopAtLevel=1", "-keystore", store, "-storetype", "JKS", "-storepass", storePassword, "-alias", "cluster"}
	return run(ctx, "keytool", slices.Concat(args, common)...)
}

func (e *endpoint) createTrustStore(ctx context.Context) error {
	return keytool(ctx, e.trustStore(), "-importcert", "-noprompt", "-file", e.caFile())
}

// createKeyStore creates a self-signed certificate for Kafka's brokers.
func (e *endpoint) createKeyStore(ctx context.Context, store string) error {
	err := keytool(ctx, store, "-genkeypair", "-keyalg", "EC", "-keypass", storePassword, "-dname", "CN=kafka", "-ext", "SAN=ip:127.0.0.1")
	if err != nil {
		return err
	}
	return keytool(ctx, store, "-exportcert", "-rfc", "-file", e.caFile())
}

const scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"

// sourceSecurity overrides properties of kafka.sh, so that its listener SSL requires SCRAM too.
const sourceSecurity = `listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SASL_SSL
ssl.keystore.type=JKS
ssl.keystore.password=` + storePassword + `
sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512
listener.name.ssl.scram-sha-256.sasl.jaas.config=` + scramModule + ` required;
listener.name.ssl.scram-sha-512.sasl.jaas.config=` + scramModule + ` required;
super.users=User:ANONYMOUS
`

// secureNodes adds a listener with TLS and SCRAM, and enforces ACLs.
func secureNodes(nodes *harness.Options) error {
	expiry := time.Now().Add(24 * time.Hour)
	ca, err := certs.NewAuthority("migrate", expiry)
	if err != nil {
		return err
	}
	cert, key, err := ca.Issue(certs.Leaf{Subject: pkix.Name{CommonName: "node"}, Hosts: []string{"localhost"}, Till: expiry})
	if err != nil {
		return err
	}
	e := newEndpoint(targetName, nodes.Dir, nil)
	certFile, keyFile, secretFile := e.file("node.pem"), e.file("node.key"), e.file("secret")
	for path, content := range map[string][]byte{e.caFile(): ca.PEM, certFile: cert, keyFile: key, secretFile: []byte("shared by the nodes")} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			return err
		}
	}
	nodes.Listeners = map[string]string{secureListener: fmt.Sprintf(
		"tls: { cert_file: %q, key_file: %q }, login: { mechanisms: [SCRAM-SHA-256, SCRAM-SHA-512] }", certFile, keyFile)}
	nodes.ClusterSettings = []string{fmt.Sprintf("secret_file: %q", secretFile)}
	nodes.Settings += "\n" + `access: { mode: enforce, super_users: ["User:ANONYMOUS"] }`
	return nil
}

func allow(user string, operations ...kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).Operations(operations...).ResourcePatternType(kadm.ACLPatternLiteral)
}

// sourceACLs include those that docs/operate/migrate.md asks for.
func sourceACLs() []*kadm.ACLBuilder {
	return []*kadm.ACLBuilder{
		allow(mirrorUser, kadm.OpRead, kadm.OpDescribeConfigs).Topics("*"),
		allow(mirrorUser, kadm.OpDescribe).Groups("*"),
		allow(mirrorUser, kadm.OpDescribe, kadm.OpDescribeConfigs).Clusters(),

		allow(shopUser, kadm.OpRead).Topics(consumedTopics...).Groups(consumedTopics...),
		allow(shopUser, kadm.OpWrite).Topics(slices.Concat(consumedTopics, []string{linesTopic, rolledTopic})...),
		allow(shopUser, kadm.OpWrite).TransactionalIDs(transactionalIDs...),
		allow(shopUser, kadm.OpDescribe).Topics(countsTopic),

		allow(streamsUser, kadm.OpRead).Topics(linesTopic).Groups(streamsGroup),
		allow(streamsUser, kadm.OpWrite).Topics(countsTopic),
		allow(streamsUser, kadm.OpAll).Topics(streamsGroup + "-").TransactionalIDs(streamsGroup + "-").
			ResourcePatternType(kadm.ACLPatternPrefixed),
	}
}

// targetACLs are those that docs/operate/migrate.md asks for.
func targetACLs() []*kadm.ACLBuilder {
	return []*kadm.ACLBuilder{
		allow(mirrorUser, kadm.OpAlter, kadm.OpDescribeConfigs, kadm.OpAlterConfigs).Clusters(),
		allow(mirrorUser, kadm.OpCreate, kadm.OpWrite, kadm.OpRead, kadm.OpDelete, kadm.OpAlter, kadm.OpDescribeConfigs, kadm.OpAlterConfigs).
			Topics("*"),
		allow(mirrorUser, kadm.OpRead).Groups("*"),
	}
}

func createACLs(ctx context.Context, cluster *kadm.Client, acls []*kadm.ACLBuilder) error {
	for _, acl := range acls {
		results, err := cluster.CreateACLs(ctx, acl)
		for _, r := range results {
			err = errors.Join(err, r.Err)
		}
		if err != nil {
			return fmt.Errorf("create ACLs: %w", err)
		}
	}
	return nil
}

// secureSource creates the source's users and ACLs, and a quota that no client reaches.
func (m *migration) secureSource(ctx context.Context) error {
	var users []kadm.UpsertSCRAM
	for user, mechanism := range mechanisms {
		users = append(users, kadm.UpsertSCRAM{User: user, Mechanism: mechanism, Iterations: 4096, Password: m.from.passwords[user]})
	}
	altered, err := m.source.AlterUserSCRAMs(ctx, nil, users)
	if err = errors.Join(err, altered.Error()); err != nil {
		return fmt.Errorf("create users: %w", err)
	}
	quotas, err := m.source.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new(shopUser)}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 100 << 20}},
	}})
	for _, q := range quotas {
		err = errors.Join(err, q.Err)
	}
	if err != nil {
		return fmt.Errorf("create a quota: %w", err)
	}
	return createACLs(ctx, m.source, sourceACLs())
}

// enforcesACLs requires that shopUser can log in, and cannot write to a topic that it may only describe.
func (e *endpoint) enforcesACLs(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, workLimit)
	defer cancel()
	login, err := e.shopOptions()
	if err != nil {
		return err
	}
	c, err := kgo.NewClient(patient(e.seeds, login...)...)
	if err != nil {
		return err
	}
	defer c.Close()
	err = c.ProduceSync(ctx, &kgo.Record{Topic: countsTopic}).FirstErr()
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return errors.Join(fmt.Errorf("%s did not deny %s a write to %s", e.name, shopUser, countsTopic), err)
	}
	return nil
}
