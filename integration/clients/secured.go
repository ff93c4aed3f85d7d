package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/quorumall"
	"cordwood/transport/certs"
)

// LoginRow is the result of one client with every way to log in. A way that it does not know has errUntested.
type LoginRow struct {
	Name   string
	Absent error
	Faults map[string]error // by Login.Name
}

const (
	securedUser   = "alice"
	securedTopics = "secured." // alice may use these, and nothing else
	securedCount  = 500
)

// secured starts nodes whose clients must authenticate and are subject to ACLs, lets every client write and read in every way, and adds
// the results to the table. Kafka's tools then manage users and ACLs.
func (opt options) secured(ctx context.Context, table *Table, dir string) (err error) {
	dir = filepath.Join(dir, "secured")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	logins, settings, err := writeCredentials(dir)
	if err != nil {
		return err
	}
	table.Logins = logins
	pair := fmt.Sprintf("cert_file: %q, key_file: %q", filepath.Join(dir, "node.pem"), filepath.Join(dir, "node-key.pem"))
	nodes := harness.Options{Binary: opt.binary, Nodes: 3, Dir: dir, Settings: settings,
		ClusterSettings: []string{fmt.Sprintf("secret_file: %q", filepath.Join(dir, "secret"))},
		Listeners: map[string]string{
			"certs":  fmt.Sprintf("tls: { %s, client_ca_file: %q, client_auth: required }", pair, filepath.Join(dir, "ca.pem")),
			"logins": fmt.Sprintf("tls: { %s }, login: { mechanisms: [PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER] }", pair),
			"tls":    fmt.Sprintf("tls: { %s }", pair),
		}}
	if opt.quorum {
		quorumall.Configure(&nodes)
	}
	cluster, err := harness.New(nodes)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	if err := errors.Join(cluster.Start(), cluster.WaitReady(ctx, 60*time.Second)); err != nil {
		return err
	}
	seeds := func(l *Login) []string {
		switch {
		case l.Cert != "":
			return cluster.BootstrapOf("certs")
		case l.Mechanism != "":
			return cluster.BootstrapOf("logins")
		}
		return cluster.BootstrapOf("tls")
	}
	admin := logins[2] // PLAIN
	admin.User, admin.Password = "admin", "first password"
	if err := setUpACLs(ctx, Job{Seeds: seeds(&admin), Login: &admin}); err != nil {
		return err
	}
	for _, c := range opt.clients() {
		if opt.wanted(c.Name()) && !c.Traits().NoLogins {
			row := LoginRow{Name: c.Name(), Faults: map[string]error{}}
			if _, row.Absent = c.Version(ctx); row.Absent == nil {
				for _, l := range logins {
					row.Faults[l.Name] = opt.login(ctx, c, &l, seeds(&l), Job{Seeds: seeds(&admin), Login: &admin})
					progress("%s, %s: %v", c.Name(), l.Name, row.Faults[l.Name])
				}
			}
			table.Secured = append(table.Secured, row)
		}
	}
	if opt.wanted("Kafka's tools") {
		table.Tools = append(table.Tools, opt.kafkaTools().access(ctx, Job{Seeds: seeds(&admin), Login: &admin}, dir, opt.limit)...)
	}
	return nil
}

// login lets a client write a topic and read it, as a principal with no other permissions.
func (opt options) login(ctx context.Context, c Client, l *Login, seeds []string, admin Job) error {
	if l.Mechanism == mechanismTokens && c.Traits().NoTokens {
		return errUntested
	}
	ctx, cancel := context.WithTimeout(ctx, opt.limit)
	defer cancel()
	j := Job{Seeds: seeds, Codec: "none", Partitions: 1, Client: c.Name(), Count: securedCount, Login: l,
		Topic: securedTopics + topicName(c.Name()+"."+l.Name)}
	client, err := franzClient(admin)
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 3, nil, j.Topic); err != nil {
		return err
	}
	if err := c.Produce(ctx, j); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	j.Ends = []int64{securedCount}
	got, err := c.Consume(ctx, j)
	if err != nil {
		return fmt.Errorf("read: %w", err)
	}
	for check, fault := range j.Compare(c.Name(), got, c.Traits()) {
		return fmt.Errorf("%s: %w", check, fault)
	}
	return nil
}

// setUpACLs creates the user and its ACLs, and checks that a wrong password and an unauthorized topic are rejected.
func setUpACLs(ctx context.Context, admin Job) error {
	client, err := franzClient(admin, kgo.RetryTimeout(20*time.Second))
	if err != nil {
		return err
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} { // Kafka takes one mechanism at a time
		secret := kadm.UpsertSCRAM{User: securedUser, Mechanism: m, Iterations: 4096, Password: "secret"}
		altered, err := adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{secret})
		if err := errors.Join(err, altered.Error()); err != nil {
			return fmt.Errorf("make user %s: %w", securedUser, err)
		}
	}
	everybody := []string{"User:" + securedUser, "User:CN=" + securedUser, "User:ANONYMOUS"}
	made, err := adm.CreateACLs(ctx, kadm.NewACLs().ResourcePatternType(kadm.ACLPatternPrefixed).
		Topics(securedTopics).Groups("consume-"+securedTopics, "none").Allow(everybody...).Operations(kadm.OpRead, kadm.OpWrite, kadm.OpDescribe))
	if err != nil {
		return err
	}
	for _, m := range made {
		if m.Err != nil {
			return fmt.Errorf("make a rule: %w", m.Err)
		}
	}
	return nil
}

// writeCredentials writes certificates, a token and secrets, and returns all ways to log in with them, and the nodes' settings.
func writeCredentials(dir string) (logins []Login, settings string, err error) {
	file := func(name string) string { return filepath.Join(dir, name) }
	write := func(name string, text []byte) {
		err = errors.Join(err, os.WriteFile(file(name), text, 0o600))
	}
	till := time.Now().Add(24 * time.Hour)
	ca, err := certs.NewAuthority("matrix", till)
	if err != nil {
		return nil, "", err
	}
	write("ca.pem", ca.PEM)
	for name, leaf := range map[string]certs.Leaf{
		"node":   {Subject: pkix.Name{CommonName: "node"}, Hosts: []string{"localhost", "127.0.0.1"}, Till: till},
		"client": {Subject: pkix.Name{CommonName: securedUser}, Till: till},
	} {
		cert, key, bad := ca.Issue(leaf)
		err = errors.Join(err, bad)
		write(name+".pem", cert)
		write(name+"-key.pem", key)
		write(name+"-both.pem", append(key, cert...))
	}
	keys, token, bad := signedToken(till)
	err = errors.Join(err, bad)
	write("keys.json", keys)
	write("token", []byte(token))
	write("secret", []byte("the nodes' own secret"))
	write("first", []byte("admin:first password"))
	certificate := Login{Name: "certificate", Cert: file("client.pem"), Key: file("client-key.pem"), Both: file("client-both.pem")}
	logins = []Login{{Name: "TLS"}, certificate}
	for _, m := range []string{mechanismPlain, mechanism256, mechanism512} {
		logins = append(logins, Login{Name: m, Mechanism: m, User: securedUser, Password: "secret"})
	}
	logins = append(logins, Login{Name: mechanismTokens, Mechanism: mechanismTokens, Token: token, TokenFile: file("token")})
	for i := range logins {
		logins[i].CA = file("ca.pem")
	}
	return logins, fmt.Sprintf(`access: { mode: enforce, first_user_file: %q, tokens: { keys: %q, issuer: matrix, audience: cordwood } }`,
		file("first"), file("keys.json")), err
}

// signedToken makes a token for securedUser, and the set of keys that verifies it.
func signedToken(till time.Time) (keys []byte, token string, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, "", err
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "k"}}, nil)
	if err != nil {
		return nil, "", err
	}
	token, err = jwt.Signed(signer).Claims(jwt.Claims{Issuer: "matrix", Audience: jwt.Audience{"cordwood"}, Subject: securedUser,
		Expiry: jwt.NewNumericDate(till), IssuedAt: jwt.NewNumericDate(time.Now())}).Serialize()
	if err != nil {
		return nil, "", err
	}
	keys, err = json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k", Algorithm: "ES256", Use: "sig"}}})
	return keys, token, err
}
