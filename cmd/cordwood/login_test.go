package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/transport/certs/certstest"
)

// TestMain keeps your own profile out of the tests.
func TestMain(m *testing.M) {
	for _, name := range []string{profileVariable, brokersVariable, userVariable, passwordVariable} {
		os.Unsetenv(name)
	}
	os.Setenv("XDG_CONFIG_HOME", "/nonexistent")
	completionTimeout = 20 * time.Second
	os.Exit(m.Run())
}

// fileWith makes a file in a directory of the test.
func fileWith(t *testing.T, name string, text []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, text, 0o600))
	return path
}

// securedNode is a node with access rules, whose first super user is admin with the password secret.
type securedNode struct {
	open, login, secure, mutual string // listeners without anything, with SCRAM, with TLS and a login, and with certificates of clients
	ca, cert, key               string // files; the certificate is for localhost
	password, token             string // files
}

// signedToken returns a file with a public key, and a token for a user that is signed with it.
func signedToken(t *testing.T, user string) (keys, token string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: private.Public(), KeyID: "k"}}})
	require.NoError(t, err)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: private, KeyID: "k"}}, nil)
	require.NoError(t, err)
	token, err = jwt.Signed(signer).Claims(jwt.Claims{Subject: user, Issuer: "idp", Audience: jwt.Audience{"cordwood"},
		Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}).Serialize()
	require.NoError(t, err)
	return fileWith(t, "keys.json", set), token
}

func serveSecured(t *testing.T, mode string) *securedNode {
	t.Helper()
	ports, err := harness.FreePorts(3)
	require.NoError(t, err)
	n := &securedNode{password: fileWith(t, "password", []byte("secret\n"))}
	files := certstest.New(t).Files
	n.ca, n.cert, n.key = files.CA, files.Cert, files.Key
	for i, address := range []*string{&n.login, &n.secure, &n.mutual} {
		*address = fmt.Sprintf("localhost:%d", ports[i])
	}
	pair := fmt.Sprintf("cert_file: %q, key_file: %q", n.cert, n.key)
	keys, token := signedToken(t, "admin")
	n.token = fileWith(t, "token", []byte(token))
	n.open, _ = serveNode(t, fmt.Sprintf("cluster: { secret_file: %q }\n"+
		"access: { mode: %q, first_user_file: %q, tokens: { keys: %q, issuer: idp, "+
		"audience: cordwood } }", fileWith(t, "cluster", []byte("shared")), mode, fileWith(t, "first", []byte("admin:secret")), keys),
		fmt.Sprintf("login: { bind: %q, advertise: %[1]q, login: { mechanisms: [SCRAM-SHA-512, SCRAM-SHA-256] } }", n.login),
		fmt.Sprintf("secure: { bind: %q, advertise: %[1]q, tls: { %s }, login: { mechanisms: [PLAIN, SCRAM-SHA-512, OAUTHBEARER] } }", n.secure,
			pair),
		fmt.Sprintf("mutual: { bind: %q, advertise: %[1]q, tls: { %s, client_ca_file: %q, client_auth: required } }", n.mutual, pair, n.ca))
	require.Eventually(t, func() bool { return n.as(t, "admin", "topic", "list").code == exitDone }, 20*time.Second, 20*time.Millisecond,
		"the first user can log in")
	return n
}

// as runs a command as a user with the password secret.
func (n *securedNode) as(t *testing.T, user string, args ...string) result {
	t.Helper()
	return cordwood(t, n.login, "", append([]string{"--user", user, "--password-file", n.password}, args...)...)
}

func TestSaysWhyANodeAndTheCommandLineCannotTalk(t *testing.T) {
	t.Parallel()
	n := serveSecured(t, "enforce")
	wrong := fileWith(t, "wrong", []byte("wrong"))
	admin := "--user admin --password-file " + n.password
	for _, c := range []struct {
		to, args string
		code     int
		err      string
	}{
		{n.login, admin, exitDone, ""},
		{n.login, admin + " --mechanism scram-sha-256", exitDone, ""},
		{n.secure, admin + " --ca " + n.ca, exitDone, ""},
		{n.secure, admin + " --mechanism PLAIN --ca " + n.ca, exitDone, ""},
		{n.secure, "--mechanism OAUTHBEARER --password-file " + n.token + " --ca " + n.ca, exitDone, ""},
		{n.secure, "--mechanism OAUTHBEARER --password-file " + n.password + " --ca " + n.ca, exitUnauthorised, "wrong user name or password"},
		{n.mutual, "--ca " + n.ca + " --cert " + n.cert + " --key " + n.key, exitDone, ""},

		{n.login, "", exitUnauthorised, "it wants a login"},
		{n.login, "--user admin --password-file " + wrong, exitUnauthorised, "wrong user name or password"},
		{n.login, "--user nobody --password-file " + n.password, exitUnauthorised, "wrong user name or password"},
		{n.login, admin + " --mechanism plain", exitUnauthorised, "it supports SCRAM-SHA-512, SCRAM-SHA-256"},
		{n.login, admin + " --tls", exitUnreachable, "it does not speak TLS"},
		{n.secure, "", exitUnreachable, "it wants TLS"},
		{n.secure, admin, exitUnreachable, "it wants TLS"},
		{n.secure, admin + " --tls", exitUnreachable, "a CA that is not trusted here"},
		{n.secure, "--ca " + n.ca, exitUnauthorised, "it wants a login"},
		{strings.Replace(n.secure, "localhost", "127.0.0.1", 1), admin + " --ca " + n.ca, exitUnreachable, "for another address"},
		{n.mutual, "--ca " + n.ca, exitUnauthorised, "it wants a certificate from its clients"},
		{n.open, admin, exitUnauthorised, "it has no logins"},

		{n.login, "--user admin", exitUsage, "there is no password, and no terminal to ask for it"},
		{n.login, "--password-file " + n.password, exitUsage, "--password-file needs --user"},
		{n.login, admin + " --mechanism magic", exitUsage, "write one of SCRAM-SHA-512"},
		{n.login, "--user admin --password-file /nonexistent", exitNotFound, "no such file"},
		{n.login, "--key " + n.key, exitUsage, "--key needs --cert"},
		{n.login, "--tls=false --ca " + n.ca, exitUsage, "--tls=false excludes"},
		{n.login, "--ca " + n.key, exitConfig, "holds no certificate"},
		{n.login, "--cert " + n.cert, exitConfig, "rather than a key"},
	} {
		// A slow node may cause a note about retries, so only an exit long before --timeout shows that a mismatch is not retried.
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		r := cordwoodCtx(ctx, c.to, "", append(strings.Fields(c.args), "topic", "list", "--timeout", "10m")...)
		expired := ctx.Err()
		cancel()
		require.NoError(t, expired, "%s: to wait does not help: %s", c.args, r.err)
		require.Equal(t, c.code, r.code, "%s: %s", c.args, r.err)
		require.Contains(t, r.err, c.err, c.args)
	}
}

func TestUsersAndACLsAreManagedInWords(t *testing.T) {
	t.Parallel()
	n := serveSecured(t, "enforce")
	do := func(code int, args ...string) result {
		t.Helper()
		r := n.as(t, "admin", args...)
		require.Equal(t, code, r.code, "%s: %s", args, r.err)
		return r
	}
	do(exitDone, "user", "add", "alice", "--new-password-file", n.password)
	require.Contains(t, do(exitExists, "user", "add", "alice", "--new-password-file", n.password).err, "user alice exists")
	golden(t, "user-list.txt", do(exitDone, "user", "list").out)
	golden(t, "user-list.json", do(exitDone, "user", "list", "-o", "json").out)

	r := n.as(t, "alice", "user", "list")
	require.Equal(t, exitUnauthorised, r.code, r.err)
	require.Contains(t, r.err, "a super user grants it with cordwood acl add --user alice --operation describe --cluster")
	require.Equal(t, "cordwood acl add --user alice --operation describe --cluster\n", do(exitDone, "acl", "suggest").out)
	golden(t, "acl-why-no.txt", do(exitDone, "acl", "why", "alice", "write", "payments").out)
	do(exitDone, "acl", "add", "--user", "alice", "--operation", "read,write", "--topic", "pay*")
	do(exitDone, "acl", "add", "--user", "shop", "--user", "*", "--producer", "--topic", "orders", "--host", "10.0.0.1")
	do(exitDone, "acl", "add", "--user", "alice", "--deny", "--operation", "delete", "--topic", "*")
	golden(t, "acl-add.txt", do(exitDone, "acl", "add", "--user", "alice", "--consumer", "--topic", "orders", "--group", "g").out)
	golden(t, "acl-list.txt", do(exitDone, "acl", "list").out)
	golden(t, "acl-list.name", do(exitDone, "acl", "list", "-o", "name").out)
	golden(t, "acl-list.json", do(exitDone, "acl", "list", "--topic", "payments", "-o", "json").out)
	golden(t, "acl-why.txt", do(exitDone, "acl", "why", "alice", "write", "payments").out)
	golden(t, "acl-why.json", do(exitDone, "acl", "why", "alice", "delete", "topic", "payments", "-o", "json").out)
	require.Contains(t, do(exitDone, "acl", "why", "admin", "alter", "cluster").out, "YES  admin is a super user")

	require.Contains(t, do(exitUsage, "acl", "remove", "--user", "alice", "--group", "g").err, "allows User:alice read on group g")
	do(exitDone, "acl", "remove", "--user", "alice", "--group", "g", "--yes")
	do(exitNotFound, "acl", "remove", "--user", "alice", "--group", "g", "--yes")
	do(exitDone, "acl", "remove", "--user", "alice", "--yes")
	require.NotContains(t, do(exitDone, "acl", "list").out, "alice")

	other := fileWith(t, "other", []byte("other"))
	do(exitDone, "user", "password", "alice", "--new-password-file", other)
	do(exitNotFound, "user", "password", "bob", "--new-password-file", other)
	require.Equal(t, exitUnauthorised, n.as(t, "alice", "topic", "list").code, "the old password")
	do(exitDone, "user", "password", "alice", "--new-password-file", n.password)
	require.Equal(t, exitDone, n.as(t, "alice", "topic", "list").code)

	require.Contains(t, do(exitRefused, "user", "remove", "admin", "--yes").err, "make another user a super user first")
	do(exitDone, "user", "super", "alice")
	do(exitDone, "user", "super", "alice", "--revoke")
	do(exitDone, "user", "remove", "alice", "--yes")
	do(exitNotFound, "user", "remove", "alice", "--yes")
	require.Equal(t, exitUnauthorised, n.as(t, "alice", "topic", "list").code)
}

func TestRuleFlagsMustBeComplete(t *testing.T) {
	for args, want := range map[string]string{
		"acl add --operation read --topic t":                   "--user NAME",
		"acl add --user a --operation read":                    "--topic, --group",
		"acl add --user a --topic t":                           "--operation, --producer or --consumer",
		"acl add --user a --topic t --operation fly":           "--operation fly: write read",
		"acl add --user a --cluster --operation read":          "does not apply to a cluster",
		"acl add --user a --topic t --consumer":                "--consumer needs --topic and --group",
		"acl add --user a --group g --producer":                "--producer needs --topic",
		"acl add --user a --topic t --producer --deny":         "ALLOW ACLs",
		"acl add --principal alice --topic t --operation read": "such as User:alice",
		"acl remove --operation read":                          "specify which ACLs",
		"acl why alice fly orders":                             "unknown operation fly",
		"acl why alice read planet:mars":                       "invalid resource",
		"acl why alice delete cluster":                         "does not apply to a cluster",
		"quota set --user a":                                   "--write-rate 10MiB",
		"quota set --user a --write-rate fast":                 "--write-rate fast",
		"quota set --write-rate 1MiB":                          "neither user, client id nor address",
		"quota set --user a --connection-rate 5":               "connection_creation_rate",
		"quota remove --user a speed":                          "there is no quota speed",
		"user add alice":                                       "give --new-password-file",
	} {
		r := cordwood(t, "127.0.0.1:1", "", append(strings.Fields(args), "--timeout", "200ms")...)
		require.Equal(t, exitUsage, r.code, "%s: %s", args, r.err)
		require.Contains(t, r.err, want, args)
	}
}
