//go:build integration

package loops

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

func (m *mirrorTest) acls() (acls []string) {
	m.t.Helper()
	all, err := m.client.AccessRules(m.t.Context(), client.AnyRule())
	require.NoError(m.t, err)
	for _, acl := range all {
		acls = append(acls, acl.String())
	}
	return slices.Sorted(slices.Values(acls))
}

func (m *mirrorTest) awaitACLs(want ...string) {
	m.t.Helper()
	e2e.AwaitEqual(m.t, slices.Sorted(slices.Values(want)), m.acls)
}

// quotas returns the limits by user.
func (m *mirrorTest) quotas() map[string]map[string]float64 {
	m.t.Helper()
	all, err := m.client.Quotas(m.t.Context())
	require.NoError(m.t, err)
	quotas := map[string]map[string]float64{}
	for _, q := range all {
		quotas[q.Entity.User] = q.Limits
	}
	return quotas
}

func TestMirrorCopiesACLsAndQuotas(t *testing.T) {
	e2e.Parallel(t)
	m := mirrorBetween(t, startMirrorNodes(t, 1, e2e.WithSASL(t)).Bootstrap()[0], startMirrorNodes(t, 1, e2e.WithSASL(t)))
	for _, topic := range []string{"pay", "log", "other"} {
		m.source.CreateUnreplicated(topic, 1)
	}
	m.source.Send("pay", 0, "secret")
	m.source.CommitOffset("g", "pay", 1)
	m.source.CLIf("acl add --user * --operation read --topic pay --topic other --group g --timeout 1m").RequireExit(0)
	m.source.CLIf("acl add --user eve --operation read --topic pa* --deny --timeout 1m").RequireExit(0)
	m.source.CLIf("acl add --user wide --operation read --topic * --timeout 1m").RequireExit(0)
	m.source.CLIf("acl add --user both --user gone --operation write --topic log --timeout 1m").RequireExit(0)
	m.source.CLIf("quota set --user alice --write-rate 1024 --timeout 1m").RequireExit(0)
	m.target.CLIf("acl add --user both --user local --operation write --topic log --timeout 1m").RequireExit(0)
	m.target.CLIf("quota set --user local --read-rate 2048 --timeout 1m").RequireExit(0)
	localQuota := map[string]float64{"consumer_byte_rate": 2048}

	const definition = "--topics pay|log --rename pay=money"
	requireLines(t, m.plan(0, definition).Warnings, "topic other is not copied", "User:wide .* not copied without --acls all",
		"quotas of user alice .* --quotas", "user both has ACLs", "user eve has ACLs", "user gone has ACLs", "user wide has ACLs")
	m.run("")
	stay := []string{"allows User:both write on topic log", "allows User:local write on topic log"}
	copied := []string{"allows User:* read on topic money", "denies User:eve read on topic money", "allows User:* read on group g"}
	m.awaitLogs("money", logsOf(t, m.source, "pay"))
	require.Subset(t, m.acls(), copied[:2], "ACLs precede records")
	m.awaitACLs(slices.Concat(stay, copied, []string{"allows User:gone write on topic log"})...)
	require.Equal(t, map[string]map[string]float64{"local": localQuota}, m.quotas())

	// The target had the ACL of "both" before the mirror, so it stays.
	m.source.CLIf("acl remove --topic log --yes --timeout 1m").RequireExit(0)
	m.exits(0, "create", "--replace --quotas "+definition)
	m.awaitACLs(slices.Concat(stay, copied)...)
	quotas := map[string]map[string]float64{"local": localQuota, "alice": {"producer_byte_rate": 1024}}
	e2e.AwaitEqual(t, quotas, m.quotas)

	// Once the cut-over has begun, only the ACLs of read-only topics follow the source.
	m.promote("money")
	for _, user := range []string{"*", "eve"} {
		m.source.CLIf("acl remove --user %s --yes --timeout 1m", user).RequireExit(0)
	}
	m.source.CLIf("quota set --user alice --write-rate 4096 --timeout 1m").RequireExit(0)
	m.source.CLIf("acl add --user late --operation read --topic pay --topic log --group g --timeout 1m").RequireExit(0)
	final := slices.Concat(stay, copied, []string{"allows User:late read on topic log"})
	m.awaitACLs(final...)
	m.promote("")
	m.exits(0, "delete", "")
	m.awaitACLs(final...)
	require.Equal(t, quotas, m.quotas())

	all := m.named("all")
	all.start("--topics other --acls all")
	all.awaitACLs(append(final, "allows User:wide read on all topics", "allows User:late read on topic pay",
		"allows User:late read on group g")...)
}

// securedNode has a listener that requires TLS, with a CA of its own, and SASL.
type securedNode struct {
	*e2e.Cluster
	ca, address string
}

func startSecuredNode(t *testing.T, mechanism string) securedNode {
	dir := filepath.Join(t.TempDir(), "certs")
	e2e.At(t).CLI("cert", "dev", dir).RequireExit(0)
	opt := e2e.WithSASL(t)
	opt.Listeners["login"] = fmt.Sprintf("tls: { cert_file: %s/node.pem, key_file: %s/node.key }, login: { mechanisms: [%s] }",
		dir, dir, mechanism)
	c := startMirrorNodes(t, 1, opt)
	return securedNode{c, filepath.Join(dir, "ca.pem"), c.BootstrapOf("login")[0]}
}

func TestMirrorWithTLSAndLeastACLs(t *testing.T) {
	e2e.Parallel(t)
	source, target := startSecuredNode(t, "SCRAM-SHA-256"), startSecuredNode(t, "SCRAM-SHA-512")
	m := mirrorBetween(t, source.Bootstrap()[0], target.Cluster)
	const sourcePassword, targetPassword, wrongPassword = "pw-of-the-source", "pw-of-the-target", "pw-that-is-wrong"
	passwordFile := e2e.SecretFile(t, sourcePassword)
	m.source.CLIf("user add reader --new-password-file %s --timeout 1m", passwordFile).RequireExit(0)
	m.target.CLIf("user add writer --new-password-file %s --timeout 1m", e2e.SecretFile(t, targetPassword)).RequireExit(0)
	home := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(home, "cordwood"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(home, "cordwood", "cordwood.yaml"), fmt.Appendf(nil, `current: new
profile:
  old: { brokers: %q, ca: %s, user: reader, password_file: %s, mechanism: SCRAM-SHA-256 }
  new: { ca: %s }
`, source.address, source.ca, passwordFile, target.ca), 0o600))
	m.to, m.sourceFlags = []string{target.address}, "--from old"
	m.env = []string{"XDG_CONFIG_HOME=" + home, "CORDWOOD_USER=writer", "CORDWOOD_PASSWORD=" + targetPassword}
	properties := func(password string) string {
		return "--from-config " + e2e.SecretFile(t, fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=SASL_SSL\nssl.ca.location=%s\n"+
			"sasl.mechanism=SCRAM-SHA-256\nsasl.username=reader\nsasl.password=%s\n", source.address, source.ca, password))
	}

	m.source.CreateUnreplicated("t0", 1)
	m.source.CommitOffset("g", "t0", 0)
	m.source.CLIf("acl add --user reader --operation describe --cluster --topic t* --group g --timeout 1m").RequireExit(0)
	m.target.CLIf("acl add --user writer --operation alter --cluster --timeout 1m").RequireExit(0)
	plan := m.plan(7, "--dry-run")
	requireLines(t, plan.Problems, "configs of t0: not authorized", "source: the permission Read on topic t0", "topic t0: not authorized")
	requireLines(t, plan.Warnings[2:], "the broker configs to set up are unknown", "user reader must be created",
		"writer lacks create, write, read, delete, alter, describe-configs, alter-configs on topic t0", "writer lacks read on group g")
	m.source.CLIf("acl add --user reader --operation read,describe-configs --topic t* --timeout 1m").RequireExit(0)
	m.target.CLIf("acl add --user writer --operation create,write,read,delete,alter,describe-configs,alter-configs" +
		" --topic t* --timeout 1m").RequireExit(0)
	m.target.CLIf("acl add --user writer --operation read --group g --timeout 1m").RequireExit(0)

	output := m.exits(0, "create", "-v")
	require.NotContains(t, output, "lacks")
	m.sourceFlags = "" // the stored profile
	c := m.run("-v")
	m.awaitCaughtUp("t0")
	changeEverything(t, m.source, 1)
	m.awaitEverything(1)
	m.awaitRound()
	require.Empty(t, m.state().Report.Problems)

	output += m.exits(0, "verify", "-v")
	m.sourceFlags = properties(wrongPassword)
	denied := m.exits(6, "promote", "-v")
	require.Contains(t, denied, "source")
	m.sourceFlags = properties(sourcePassword)
	output += denied + m.promote("-v")
	require.Equal(t, []string{"t0", "t1"}, m.promoted())
	c.stop()

	state, err := json.Marshal(m.state())
	require.NoError(t, err)
	texts := []string{output, c.log(), string(state), source.Node(1).LogTail(10_000), target.Node(1).LogTail(10_000)}
	raftLog, err := os.ReadFile(filepath.Join(target.Node(1).DataDir(), "raft", "raft.db"))
	require.NoError(t, err)
	require.True(t, bytes.Contains(raftLog, []byte(`"profile":"old"`)), "the search can find the mirror")
	for _, text := range append(texts, string(raftLog)) {
		require.False(t, strings.Contains(text, "pw-of-the") || strings.Contains(text, wrongPassword), "a password is in %.200q", text)
	}
}
