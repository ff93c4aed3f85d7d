//go:build integration

package loops

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"cordwood/integration/internal/e2e"
)

// unexplained runs mirror verify --all, and returns its exit code and what is different or unknown.
func (m *mirrorTest) unexplained(args string) []string {
	target, line := m.commandLine("verify", "--all -o json "+args)
	result := target.CLIf("%s", line).RequireExit(0, 8, 20)
	var report struct {
		Topics []struct {
			Name, Unknown, Difference string
			Partitions                []struct{ Verdict string }
		}
		Items []struct{ Kind, Name, Verdict string }
	}
	result.DecodeJSON(&report)
	found := []string{fmt.Sprint("exit ", result.Code)}
	for _, t := range report.Topics {
		switch {
		case t.Unknown != "":
			found = append(found, "hidden "+t.Name)
		case t.Difference != "":
			found = append(found, "different topic "+t.Name)
		case t.Partitions[0].Verdict == "different":
			found = append(found, "different records "+t.Name)
		}
	}
	for _, item := range report.Items {
		if item.Verdict == "different" || item.Verdict == "failed" {
			found = append(found, fmt.Sprint(item.Verdict, " ", item.Kind, "/", item.Name))
		}
	}
	return found
}

func TestVerifyAllFindsEachPlantedDifference(t *testing.T) {
	e2e.Parallel(t)
	m := mirrorBetween(t, startMirrorNodes(t, 1, e2e.WithSASL(t)).Bootstrap()[0], startMirrorNodes(t, 1, e2e.WithSASL(t)))
	inSource := func(command string) { m.source.CLIf("%s --timeout 1m", command).RequireExit(0) }
	inTarget := func(command string) { m.target.CLIf("%s --timeout 1m", command).RequireExit(0) }
	password := " --new-password-file " + e2e.SecretFile(t, "a password")
	m.source.CreateUnreplicated("t", 1, "retention.bytes=1000000")
	m.source.CreateUnreplicated("excluded", 1)
	m.source.Send("t", 0, "a", "b")
	m.source.CommitOffset("g", "t", 1)
	inSource("acl add --user CN=client --operation read --topic t --topic excluded")
	inSource("acl add --user CN=client --operation write --transactional-id txn")
	m.start("--exclude excluded -c retention.bytes=2000000")
	m.awaitCaughtUp("t")
	require.Contains(t, m.promote(""), "write on transactional-id txn: it is missing here")
	require.Equal(t, []string{"exit 20", "different acl/allows User:CN=client write on transactional-id txn"}, m.unexplained(""))
	m.exits(0, "verify", "")
	inTarget("acl add --user CN=client --operation write --transactional-id txn")
	m.target.Send("t", 0, "local")
	m.target.CommitOffset("g", "t", 3)
	require.Equal(t, []string{"exit 0"}, m.unexplained(""))

	inSource("acl add --user plain --operation read --topic excluded")
	require.Equal(t, []string{"exit 8", "failed user/plain"}, m.unexplained(""))
	require.Equal(t, []string{"exit 0"}, m.unexplained("--ignore user/plain"))
	inTarget("user add plain" + password)

	inSource("user add scram" + password)
	inSource("quota set --user scram --write-rate 1024")
	inSource("cluster config auto.create.topics.enable=true")
	inTarget("cluster config auto.create.topics.enable=false")
	m.source.AlterConfig("t", "max.message.bytes", "2000000")
	m.source.CommitOffset("late", "t", 1)
	inTarget("acl add --user CN=client --operation write --topic t --deny")
	inTarget("acl add --user CN=local --operation read --topic t")
	inSource("acl remove --user CN=client --operation read --topic t --yes")
	inSource("user add half" + password)
	_, err := m.target.KafkaAdmin().AlterUserSCRAMs(t.Context(), nil,
		[]kadm.UpsertSCRAM{{User: "half", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "a password"}})
	require.NoError(t, err)
	m.exits(0, "verify", "")
	m.source.Send("t", 0, "stranded")
	require.Equal(t, []string{"exit 20", "different records t", "different acl/allows User:CN=client read on topic t",
		"different acl/denies User:CN=client write on topic t", "different broker-config/auto.create.topics.enable",
		"different config/t/max.message.bytes", "different group/late", "different quota/user scram", "different user/half",
		"different user/scram"}, m.unexplained(""))
	m.exits(20, "verify", "")
}

func TestVerifyAllFindsDifferencesBeforeThePromotion(t *testing.T) {
	e2e.Parallel(t)
	m := mirrorOf(t, startMirrorNodes(t, 1, e2e.WithSASL(t)).Bootstrap()[0])
	m.source.CreateUnreplicated("t", 1)
	m.source.Send("t", 0, "a", "b")
	m.source.CommitOffset("ahead", "t", 1)
	m.exits(0, "create", "")
	m.run("--interval 500ms")
	m.target.AwaitOffsets("ahead", e2e.Offsets{"t/0": 1})
	m.source.AlterConfig("t", "retention.bytes", "1000000")
	m.source.CreateUnreplicated("lagging", 1)
	require.Equal(t, []string{"exit 0"}, m.unexplained(""))

	m.target.CreateUnreplicated("new", 1)
	m.source.CreateUnreplicated("new", 1)
	m.target.CommitOffset("ahead", "t", 2)
	m.source.CLIf("acl add --user CN=client --operation read --topic t --timeout 1m").RequireExit(0)
	require.Equal(t, []string{"exit 20", "different topic new", "different acl/", "different group/ahead"}, m.unexplained(""))
}

func TestVerifyReportsWhatACLsHide(t *testing.T) {
	e2e.Parallel(t)
	source := startMirrorNodes(t, 1, e2e.WithSASL(t))
	m := mirrorOf(t, source.Bootstrap()[0])
	inSource := func(command string) { m.source.CLIf("%s --timeout 1m", command).RequireExit(0) }
	m.source.CreateUnreplicated("t", 1)
	m.source.CreateUnreplicated("secret", 1)
	inSource("user add CN=reader --new-password-file " + e2e.SecretFile(t, "a password"))
	inSource("acl add --user CN=reader --operation read,describe-configs --topic t")
	inSource("acl add --user CN=reader --operation describe,describe-configs --cluster")
	inSource("acl add --user CN=other --operation read --topic secret --topic private*")
	m.sourceFlags = "--from-config " + e2e.SecretFile(t, "bootstrap.servers="+source.BootstrapOf("login")[0]+
		"\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=CN=reader\nsasl.password=a password\n")
	require.Contains(t, m.exits(0, "create", "--acls none --topics t|secret|private-.+"), "topic secret: the source's ACLs name it")
	m.run("")
	m.awaitCaughtUp("t")
	m.exits(8, "verify", "")
	m.exits(0, "verify", "t")
	require.Equal(t, []string{"exit 8", "hidden secret", "failed topic/private*"}, m.unexplained("--ignore user/.*"))
	inSource("acl remove --user CN=reader --cluster --yes")
	require.Equal(t, []string{"exit 8", "failed acl/", "failed broker-config/", "failed group/", "failed quota/", "failed user/"},
		m.unexplained(""))
}
