//go:build integration

package loops

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

func prefixQuota(prefix string) kmsg.DescribeClientQuotasResponseEntry {
	return kmsg.DescribeClientQuotasResponseEntry{
		Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{{Type: "client-id-prefix", Name: &prefix}},
		Values: []kmsg.DescribeClientQuotasResponseEntryValue{{Key: access.FetchRate, Value: 1e6}},
	}
}

func TestRedpandaConfigsAreTranslated(t *testing.T) {
	e2e.Parallel(t)
	const forever = "9223372036854775807"
	s := newStandIn(t, redpanda26, harness.Options{})
	s.create("t", "segment.ms=-1", "compression.type=none")
	s.create("cached", "write.caching=true")
	s.create("tiered", "redpanda.remote.write=true", "redpanda.remote.read=true")
	s.create("archived", "redpanda.remote.write=true")
	s.create("by-mode", "redpanda.storage.mode=tiered")
	s.locked(func() { s.sourceQuotas = append(s.sourceQuotas, prefixQuota("app-")) })
	s.write("t", time.Now(), "k=v")
	requireConfigs := func(topic, cached string) {
		for name, want := range map[string]string{
			"delete.retention.ms": forever, "segment.ms": forever, "max.compaction.lag.ms": forever, "compression.type": "producer",
			"commit.durability": "disk", "commit.rule": "isr",
		} {
			require.Equal(t, want, s.target.Config(topic, name), name)
		}
		require.Equal(t, "memory", s.target.Config(cached, "commit.durability"))
	}
	requireWarnings := func(output string, more ...string) {
		for _, warning := range append(more, "passwords and roles are not copied", "archived: records that are only in the source's bucket",
			"archived: it is tiered in the source", "tiered: it is tiered in the source", "by-mode: it is tiered in the source") {
			require.Contains(t, output, warning)
		}
		require.Equal(t, 1, strings.Count(output, "only in the source's bucket"))
	}

	requireWarnings(s.exits(0, "create", "--quotas"), "quotas of client-id-prefix app- are not copied")
	s.run("")
	s.awaitEnd("t")
	requireConfigs("t", "cached")
	require.Empty(t, s.state().Report.Problems)
	require.Regexp(t, "different +client-id-prefix app-", s.exits(20, "verify", "--all"))

	dir := filepath.Join(t.TempDir(), "backup")
	created := s.asSource().CLIf("backup create %s", dir).RequireExit(0).Output()
	require.Contains(t, created, "archived: records that are only in the source's bucket")
	require.Contains(t, created, "lacks the quotas of client-id-prefix app-")
	requireWarnings(s.target.CLIf("backup restore %s --quotas --rename t=t2 --rename cached=cached2 --rename tiered=tiered2 "+
		"--rename archived=archived2 --rename by-mode=by-mode2", dir).RequireExit(0).Output())
	requireConfigs("t2", "cached2")

	for config, message := range map[string]string{
		"delete.retention.ms=-1": "must be at least 0", "segment.ms=-1": "must be at least 1", "compression.type=none": "must be one of",
		"write.caching=false": "counterpart is commit.durability", "redpanda.remote.read=true": "counterpart is remote.storage.enable",
		"redpanda.iceberg.mode=key_value": "has no counterpart",
	} {
		name, value, _ := strings.Cut(config, "=")
		result, err := s.target.KafkaAdmin().CreateTopic(t.Context(), 1, 1, map[string]*string{name: &value}, "new")
		require.ErrorIs(t, err, kerr.InvalidConfig)
		require.Contains(t, result.ErrMessage, message)
	}
}

func TestRedpandaRecordsWithOldTimestampsDoNotVanishUnannounced(t *testing.T) {
	e2e.Parallel(t)
	old := time.Date(2020, 2, 3, 4, 5, 6, 0, time.UTC)
	s := newStandIn(t, redpanda24, harness.Options{})
	s.create("t")
	s.create("lost")
	s.create("kept", "retention.ms=-1")
	s.create("compacted", "cleanup.policy=compact")
	for _, topic := range []string{"t", "lost", "kept", "compacted"} {
		s.write(topic, old, "k=v")
	}
	s.create("empty")
	s.create("fresh")
	s.transact("fresh", "v")
	s.create("soon")
	s.write("soon", time.Now().Add(-7*24*time.Hour+9*time.Minute), "k=v")
	requireNamed := func(output string, topics ...string) {
		t.Helper()
		for _, topic := range topics {
			require.Regexp(t, `\b`+topic+" has records from 2020-02-03T04:05:06Z, older than its retention.ms=604800000", output)
		}
		require.Equal(t, len(topics), strings.Count(output, "has records from"), output)
		require.NotContains(t, output, "expired records is unknown")
	}

	requireNamed(s.exits(0, "create", "--dry-run -c retention.ms=-1"))
	requireNamed(s.exits(0, "create", ""), "t", "lost")
	s.run("")
	for _, topic := range []string{"t", "lost", "kept", "compacted", "fresh", "soon"} {
		e2e.AwaitEqual(t, true, func() bool { return s.partition(topic, 0).FirstImportAt > 0 && !s.partition(topic, 0).Behind })
	}
	requireNamed(s.exits(0, "status", ""), "t", "lost")
	require.Empty(t, s.state().Report.Problems)
	for _, args := range []string{"t", "t --dry-run", "t --hold 5m"} {
		requireNamed(s.exits(7, "promote", args), "t")
	}
	require.Contains(t, s.exits(7, "promote", "soon --hold 10m"), "soon has records from", "they would expire during the hold")
	require.ErrorIs(t, s.sendSequence(0), kerr.PolicyViolation, "no hold has begun")
	require.Empty(t, s.promoted())

	requireNamed(s.promote("kept compacted empty fresh"))
	requireNamed(s.promote("t --allow-expired"), "t")
	requireNamed(s.exits(0, "failover", "lost --yes"), "lost")
	require.Equal(t, "604800000", s.target.Config("lost", "retention.ms"))
	requireNamed(s.exits(0, "status", ""))
}

func TestRedpandaDenyForARoleIsNotDroppedSilently(t *testing.T) {
	e2e.Parallel(t)
	s := newStandIn(t, redpanda24, e2e.WithSASL(t))
	grant := func(permission kmsg.ACLPermissionType, principal, topic string) {
		s.locked(func() {
			s.sourceACLs = append(s.sourceACLs, access.Rule{Principal: principal, Host: "*", Operation: kmsg.ACLOperationRead,
				Permission: permission, Kind: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral})
		})
	}
	const allow, deny = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	const uselessAllow = "allows Group:ops read on topic t has no effect"
	const uselessDeny = "denies RedpandaRole:temps read on topic t has no effect"
	s.create("t")
	s.create("open")
	grant(allow, "Group:ops", "t")
	grant(deny, "RedpandaRole:temps", "unselected")
	require.Contains(t, s.exits(0, "create", "--topics t|open"), uselessAllow)
	c := s.run("")

	grant(deny, "RedpandaRole:temps", "t")
	grant(allow, "User:*", "t")
	e2e.AwaitEqual(t, true, func() bool { return slices.Contains(s.acls(), "allows User:* read on topic t") })
	s.write("t", time.Now(), "k=v")
	s.awaitEnd("t")
	e2e.AwaitEqual(t, 1, func() int { return strings.Count(c.log(), uselessDeny) })
	require.Regexp(t, "different +denies RedpandaRole:temps read on topic t ", s.exits(20, "verify", "--all"))

	requireLines(t, s.plan(7, "--replace --topics t|open").Problems, uselessDeny+".*--allow-unmatched-acls")
	require.Contains(t, s.exits(0, "create", "--replace --topics t|open --allow-unmatched-acls"), uselessDeny)
	for _, args := range []string{"", "--dry-run", "--hold 5m"} {
		require.Contains(t, s.exits(7, "promote", args), uselessDeny)
	}
	require.ErrorIs(t, s.sendSequence(0), kerr.PolicyViolation, "no hold has begun")
	require.Contains(t, s.exits(0, "failover", "--dry-run"), uselessDeny)
	s.promote("open")
	require.Contains(t, s.promote("--allow-unmatched-acls"), uselessDeny)

	dir := filepath.Join(t.TempDir(), "backup")
	s.asSource().CLIf("backup create %s --topics t", dir).RequireExit(0)
	restored := s.target.CLIf("backup restore %s --rename t=t2", dir).RequireExit(0).Output()
	require.Contains(t, restored, "denies RedpandaRole:temps read on topic t2 has no effect")
	require.Subset(t, s.acls(), []string{"allows User:* read on topic t2", "allows Group:ops read on topic t2"})
	require.Equal(t, []string{"0:v"}, s.target.CommittedValues("t2"))
}

// compactCopiedBatch mirrors one batch, of which the source then compacts the first record. The copier is stopped.
func (s *standIn) compactCopiedBatch() {
	s.create("compacted", "cleanup.policy=compact")
	s.write("compacted", time.Now(), "a=1", "a=2", "b=1")
	c := s.start("")
	s.awaitEnd("compacted")
	c.stop()
	s.remove("compacted", 0)
}

func TestRedpandaCompactionMayMoveTimestamps(t *testing.T) {
	e2e.Parallel(t)
	s := newStandIn(t, redpanda24, harness.Options{})
	s.compactCopiedBatch()
	s.exits(0, "verify", "")
	s.exits(0, "promote", "--dry-run")
	c := s.run("")
	s.write("compacted", time.Now(), "c=1")
	s.awaitEnd("compacted")
	s.awaitStops(stopReasons{})
	c.stop()

	s.remove("compacted", 1) // the last value of its key
	require.Contains(t, s.exits(20, "verify", ""), `key "a" has no record in the source`)
}

// gapsBetweenBackups backs up a topic before and after a transaction, and returns the output of the second backup.
func (s *standIn) gapsBetweenBackups(topic string) string {
	dir := filepath.Join(s.t.TempDir(), "backup")
	s.asSource().CLIf("backup create %s --topics %s", dir, topic).RequireExit(0)
	s.transact(topic, "second")
	return s.asSource().CLIf("backup create %s --topics %s", dir, topic).RequireExit(0).Output()
}

func TestRedpandaFencesAreNoCompaction(t *testing.T) {
	e2e.Parallel(t)
	s := newStandIn(t, redpanda26, harness.Options{})
	s.create("t")
	s.write("t", time.Now(), "a=1", "b=1")
	c := s.start("")
	s.awaitEnd("t")
	before := s.readsFromStart("t")
	s.transact("t", "first")
	s.awaitEnd("t")
	s.awaitRound()
	require.Equal(t, before, s.readsFromStart("t"))
	require.NotContains(t, s.gapsBetweenBackups("t"), "copied again")
	require.Equal(t, before+1, s.readsFromStart("t"), "by the first backup")
	s.promote("")
	require.Equal(t, []string{"0:1", "1:1", "3:first", "6:second"}, s.target.CommittedValues("t"))

	// Tombstones stay forever, so a gap in a compacted topic makes no backup read it twice, and stops no mirror.
	c.stop()
	s.create("compacted", "cleanup.policy=compact")
	for _, key := range []string{"a", "b", "c"} { // a backup needs two fetches
		s.write("compacted", time.Now(), key+"="+strings.Repeat("1", 900<<10))
	}
	s.appendUnfetchable("compacted")
	s.write("compacted", time.Now(), "d=1")
	s.asSource().CLIf("backup create %s --topics compacted", t.TempDir()).RequireExit(0)
	require.Equal(t, 1, s.readsFromStart("compacted"))
	s.run("")
	s.awaitEnd("compacted")
	s.appendUnfetchable("compacted")
	s.write("compacted", time.Now(), "e=1")
	s.awaitEnd("compacted")
	require.Nil(t, s.partition("compacted", 0).Stop)
	require.False(t, s.state().Topics["compacted"].Compare)
}

func TestRedpandaLogThatEndsInAPlaceholderIsExplained(t *testing.T) {
	e2e.OptIn(t, "mirror-kafka") // the copier reports a partition only once it has been failing for ten seconds
	e2e.Parallel(t)
	const explanation = "Redpanda never sends the placeholder"
	s := newStandIn(t, redpanda26, harness.Options{})
	s.create("t", "cleanup.policy=compact")
	s.write("t", time.Now(), "a=1")
	s.appendUnfetchable("t")
	s.start("")
	e2e.AwaitEqual(t, true, func() bool { return s.partition("t", 0).Lag == 1 })
	s.refusesPromotion("ends at offset 1, and its source at 2. " + explanation)
	backup := func() e2e.Result { return s.asSource().CLIf("backup create %s --timeout 5s", t.TempDir()) }
	require.Contains(t, backup().RequireExit(1).Output(), explanation)
	e2e.AwaitEqual(t, true, func() bool { return strings.Contains(fmt.Sprint(s.state().Report.Problems), explanation) })
	require.EqualValues(t, 1, s.target.EndOffset("t", 0))

	s.write("t", time.Now(), "b=1")
	s.promote("")
	s.asSource().CLIf("backup create %s", t.TempDir()).RequireExit(0)
}

func TestRedpandaExceptionsDoNotApplyToKafka(t *testing.T) {
	e2e.Parallel(t)
	s := newStandIn(t, plainKafka, harness.Options{})
	s.create("t")
	s.write("t", time.Now().AddDate(-1, 0, 0), "a=1", "b=1")
	s.compactCopiedBatch()
	require.Contains(t, s.exits(20, "verify", "compacted"), "the records at offset 1 differ")
	s.run("")
	s.awaitStops(stopReasons{"compacted/0": metadata.StopDiverged})

	s.awaitEnd("t")
	require.Equal(t, "memory", s.target.Config("t", "commit.durability"))
	before := s.readsFromStart("t")
	s.transact("t", "first")
	e2e.AwaitEqual(t, true, func() bool { return s.readsFromStart("t") > before })
	require.Contains(t, s.gapsBetweenBackups("t"), "copied again")
	require.NotContains(t, s.exits(0, "status", "")+s.promote("t"), "has records from")

	s.create("invalid", "delete.retention.ms=-1")
	plan := s.named("other").plan(7, "--topics invalid")
	requireLines(t, plan.Problems, "delete.retention.ms")
	require.NotContains(t, fmt.Sprint(plan.Warnings), "Redpanda")
}

func TestRedpandaSchemasAreTakenOver(t *testing.T) {
	e2e.Parallel(t)
	s := newStandIn(t, redpanda24, harness.Options{Registry: true})
	s.nodes.Env = append(s.nodes.Env, "SCHEMA_REGISTRY_URL="+s.nodes.RegistryURLs()[0])
	s.create(schemasTopic, "cleanup.policy=compact", "compression.type=none", "retention.ms=-1")
	version := func(subject string, seq, id int, text string) string {
		return fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1,"seq":%d,"node":0}={"id":%d,"schema":%q}`,
			subject, seq, id, text)
	}
	s.write(schemasTopic, time.Now(), version("kept", 0, 1, `"int"`), version("late", 0, 2, `"long"`), version("gone", 2, 2, `"string"`),
		`{"keytype":"DELETE_SUBJECT","subject":"gone","magic":0,"seq":3,"node":0}={"subject":"gone"}`)
	require.Contains(t, s.exits(0, "create", ""), "the ACLs of Redpanda's schema registry are not copied")
	s.run("")
	s.awaitEnd(schemasTopic)
	s.promote("")
	require.Contains(t, s.nodes.CLIf("schema enable").RequireExit(7).Stdout, `offset 1: version 1 of subject "late" is skipped`)
	s.nodes.CLIf("schema enable --force").RequireExit(0)
	require.Equal(t, "kept\n", s.nodes.CLIf("schema list -o name").RequireExit(0).Stdout)
	require.Contains(t, s.nodes.CLIf("schema get --id 2").RequireExit(0).Stdout, "string")
}

func TestRedpandaFailoverOutlastsAHungSearchForExpiredRecords(t *testing.T) {
	e2e.OptIn(t, "mirror-kafka")
	e2e.Parallel(t)
	s := newStandIn(t, redpanda26, harness.Options{})
	s.create("t")
	s.write("t", time.Now(), "k=v")
	s.start("")
	s.awaitEnd("t")
	m, target := s.proxied()
	target.hold(t, func(req kmsg.Request) bool {
		list, isList := req.(*kmsg.ListOffsetsRequest)
		return isList && list.Topics[0].Partitions[0].Timestamp == 0
	})
	const unknown = "whether t has expired records is unknown"
	require.Contains(t, m.exits(7, "promote", ""), unknown)
	require.Contains(t, m.exits(0, "failover", "--yes"), unknown)
	require.Equal(t, []string{"t"}, s.promoted())
}
