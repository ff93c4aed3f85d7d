//go:build integration

package loops

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"cordwood/fsm/partition"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
	"cordwood/transport/certs/certstest"
	"cordwood/transport/client"
	"cordwood/transport/dialect"
)

func TestRegistryOnThreeNodes(t *testing.T) {
	e2e.Parallel(t)
	c := startRegistries(t, 3, harness.Options{})
	ctx := e2e.Context(t, 2*e2e.LongWait)
	race := func(proposal func(i int) (subject string, size int)) (ids []int, codes map[int]int) {
		var mu sync.Mutex
		var wg sync.WaitGroup
		codes = map[int]int{}
		for i := range 60 {
			registry := registryOf(t, c.Nodes[i%3])
			wg.Go(func() {
				subject, size := proposal(i)
				id, err := tryRegister(ctx, registry, subject, fixedSchema(size))
				mu.Lock()
				defer mu.Unlock()
				codes[registryCode(err)]++
				if err == nil {
					ids = append(ids, id)
				}
			})
		}
		wg.Wait()
		return slices.Compact(slices.Sorted(slices.Values(ids))), codes
	}
	ids, codes := race(func(int) (string, int) { return "same", 1 }) // also for the creation of the topic
	require.Equal(t, []any{[]int{1}, map[int]int{0: 60}}, []any{ids, codes})
	ids, codes = race(func(i int) (string, int) { return "contested", 100 + i })
	require.Equal(t, []any{[]int{2}, map[int]int{0: 1, http.StatusConflict: 59}}, []any{ids, codes})
	ids, _ = race(func(i int) (string, int) { return fmt.Sprint("own", i), 200 + i })
	require.Len(t, ids, 60)
	require.Equal(t, 62, ids[59])

	for i, n := range c.Nodes {
		subject := fmt.Sprint("fresh", i)
		id := registerOn(t, n, subject, fixedSchema(300+i))
		latest, err := registryOf(t, c.Nodes[(i+1)%3]).SchemaByVersion(ctx, subject, -1)
		require.NoError(t, err)
		require.Equal(t, id, latest.ID)
	}
	requireRegistryTopicIsGuarded(t, c)

	leader := c.Leader(schemasTopic, 0)
	require.NoError(t, leader.Kill())
	survivors := c.Others(leader)
	require.Equal(t, 66, registerOn(t, survivors[0], "after", fixedSchema(400)))
	require.Equal(t, 66, registerOn(t, survivors[1], "after", fixedSchema(400)))

	require.NoError(t, survivors[0].Kill())
	known, err := registryOf(t, survivors[1]).SchemaByID(ctx, 66)
	require.NoError(t, err)
	require.Equal(t, fixedSchema(400).Schema, known.Schema)

	require.NoError(t, leader.Start())
	require.Equal(t, 1, registerOn(t, awaitRegistry(t, leader), "same", fixedSchema(1)))
}

func awaitRegistry(t *testing.T, n *harness.Node) *harness.Node {
	e2e.Await(t, e2e.LongWait, "the registry serves", func() error {
		_, err := registryOf(t, n).Subjects(t.Context())
		return err
	})
	return n
}

func requireRegistryTopicIsGuarded(t *testing.T, c *e2e.Cluster) {
	require.Len(t, c.Partitions(schemasTopic)[0].Replicas, 3)
	produce := func(mark func(*kmsg.Tags)) error {
		p := kmsg.ProduceRequestTopicPartition{Records: record.NewBatch(0, record.NewRecord{Key: []byte("k"), Timestamp: 1})}
		mark(&p.UnknownTags)
		req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 5000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: schemasTopic, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}}
		return kerr.ErrorForCode(e2e.Request(t, c.Leader(schemasTopic, 0), 9, req).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	}
	require.ErrorIs(t, produce(func(*kmsg.Tags) {}), kerr.PolicyViolation)
	require.ErrorIs(t, produce(func(tags *kmsg.Tags) { dialect.SetAppendCondition(tags, partition.AppendCondition{}) }),
		kerr.ClusterAuthorizationFailed)
	for _, command := range []string{
		"topic delete _schemas --yes", "topic add-partitions _schemas --to 2", "topic alter _schemas -c cleanup.policy=compact,delete",
		"topic alter _schemas -c commit.durability=memory", "topic alter _schemas -c unclean.leader.election.enable=true",
		"topic alter _schemas -c recovery.policy=proactive",
	} {
		require.Contains(t, c.CLIf("%s", command).RequireExit(7).Output(), "belongs to the nodes' schema registry", command)
	}
	deleted, err := c.KafkaAdmin().DeleteRecords(t.Context(), kadm.Offsets{schemasTopic: {0: {Topic: schemasTopic, At: 1}}})
	require.NoError(t, err)
	require.ErrorIs(t, deleted.Error(), kerr.PolicyViolation)
	require.Contains(t, c.CLIf("topic create other -c schema.registry.enable=true").Output(), "only for the topic _schemas")
}

// A client registers a schema of each format. The console and consume then decode a record with it.
func TestRegistryRoundTrips(t *testing.T) {
	e2e.Parallel(t)
	c := startRegistries(t, 1, harness.Options{})
	registry := registryOf(t, c.Nodes[0])
	c.CreateUnreplicated("orders", 1)
	c.CLI("schema", "register", "item", schemaFile(t, "item.proto", `syntax = "proto3"; message Item { string name = 1; }`)).RequireExit(0)
	for format, order := range map[string]struct {
		schema, payload string
		references      []sr.SchemaReference
	}{
		"AVRO": {schema: `{"type":"record","name":"Order","fields":[{"name":"item","type":
			{"type":"record","name":"Item","fields":[{"name":"name","type":"string"}]}}]}`, payload: "\x06axe"},
		"PROTOBUF": {`syntax = "proto3"; import "item.proto"; message Order { Item item = 1; }`, "\x00\x0a\x05\x0a\x03axe",
			[]sr.SchemaReference{{Name: "item.proto", Subject: "item", Version: 1}}},
		"JSON": {schema: `{"type":"object"}`, payload: `{"item":{"name":"axe"}}`},
	} {
		schema := sr.Schema{Schema: order.schema, References: order.references}
		require.NoError(t, schema.Type.UnmarshalText([]byte(format)))
		registered, err := registry.CreateSchema(t.Context(), format, schema)
		require.NoError(t, err)
		c.Send("orders", 0, string([]byte{0, 0, 0, 0, byte(registered.ID)})+order.payload)
	}
	decoded := slices.Collect(strings.Lines(c.CLI("consume", "orders", "-e", "--decode").RequireExit(0).Stdout))
	body, err := c.Nodes[0].Get(t.Context(), "/v1/topics/orders/records")
	require.NoError(t, err)
	var page struct {
		Records []struct{ Value struct{ Text string } }
	}
	require.NoError(t, json.Unmarshal(body, &page))
	for _, r := range page.Records {
		decoded = append(decoded, r.Value.Text)
	}
	require.Len(t, decoded, 6)
	for _, text := range decoded {
		require.JSONEq(t, `{"item":{"name":"axe"}}`, text)
	}

	body, err = c.Nodes[0].Get(t.Context(), "/v1/subjects")
	require.NoError(t, err)
	require.Contains(t, string(body), `{"subject":"item","version":1,"id":1,"format":"PROTOBUF"}`)
	body, err = c.Nodes[0].Get(t.Context(), "/v1/subject?name=JSON")
	require.NoError(t, err)
	require.Contains(t, string(body), `"versions":[1],"compatibility":"BACKWARD","references":[],"schema":"{\n  \"type\": \"object\"\n}"`)
}

// The test reads its URL from ../kafka/testconf.json, and its schemas from ./test. The package needs cgo, so it is built in the module
// of the client matrix.
func TestRegistryPassesTheTestOfConfluentsGoClient(t *testing.T) {
	e2e.Parallel(t)
	const pkg = "github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	dir := t.TempDir()
	binary, work := filepath.Join(dir, "client.test"), filepath.Join(dir, "schemaregistry")
	e2e.Exec(t, "env", "CGO_ENABLED=1", "go", "test", "-C", "../clients", "-c", "-vet=off", "-o", binary, pkg)
	source := strings.TrimSpace(e2e.Exec(t, "go", "list", "-C", "../clients", "-f", "{{.Dir}}", pkg).Stdout)
	c := startRegistries(t, 1, harness.Options{})
	require.NoError(t, os.Mkdir(work, 0o755))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "kafka"), 0o755))
	require.NoError(t, os.Symlink(filepath.Join(source, "test"), filepath.Join(work, "test")))
	config := fmt.Appendf(nil, `{"SchemaRegistryURL": %q}`, c.RegistryURLs()[0])
	require.NoError(t, os.WriteFile(filepath.Join(dir, "kafka", "testconf.json"), config, 0o644))
	test := exec.CommandContext(t.Context(), binary, "-test.run", "^TestClient$", "-test.v")
	test.Dir = work
	out, err := test.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: TestClient")
	require.Greater(t, c.EndOffset(schemasTopic, 0), int64(30), "the test used its mock")
}

func TestRegistryCommands(t *testing.T) {
	e2e.Parallel(t)
	c := startRegistries(t, 1, harness.Options{})
	order := func(fields string) string {
		return schemaFile(t, "order.avsc", `{"type":"record","name":"Order",`+"\n"+`"fields":[`+fields+"]}\n")
	}
	first, second := order(""), order(`{"name":"total","type":"int"}`)
	output := func(code int, format string, args ...any) string {
		t.Helper()
		return strings.Join(strings.Fields(c.CLIf(format, args...).RequireExit(code).Stdout), " ")
	}
	require.Equal(t, "SUBJECT VERSION ID TYPE DELETED a/b 1 1 AVRO no", output(0, "schema register a/b %s", first))
	require.Equal(t, e2e.ReadFile(t, first), c.CLIf("schema get --id 1").RequireExit(0).Stdout)
	require.Contains(t, output(7, "schema check a/b %s", second), "cannot read version 1: READER_FIELD_MISSING_DEFAULT_VALUE at Order.total")
	output(7, "schema register a/b %s", second)
	require.Equal(t, "SUBJECT COMPATIBILITY MODE a/b FORWARD READWRITE", output(0, "schema config a/b --compatibility forward"))
	require.Equal(t, "compatible", output(0, "schema check a/b %s", second))
	output(0, "schema register a/b %s", second)
	require.Equal(t, "SUBJECT COMPATIBILITY MODE a/b BACKWARD READWRITE", output(0, "schema config a/b --compatibility inherit"))
	require.Equal(t, "soft-deleted 1 version of a/b: [2]", output(0, "schema delete a/b --version latest"))
	require.Equal(t, "SUBJECT VERSION ID TYPE DELETED a/b 1 1 AVRO no a/b 2 2 AVRO yes", output(0, "schema list a/b --deleted"))
	output(0, "schema delete a/b --version 2 --permanent --yes")
	output(4, "schema get --id 2")
	output(4, "schema list a")
	output(2, "schema register a/b order.json")
}

func TestRegistryEnforcesACLsAndAudits(t *testing.T) {
	e2e.Parallel(t)
	c := startRegistries(t, 1, e2e.WithSASL(t))
	password := e2e.SecretFile(t, "secret")
	c.CLIf("user add alice --new-password-file %s", password).RequireExit(0)
	c.CLIf("acl add --user alice --topic orders --operation write").RequireExit(0)
	register := func(subject string, opts ...sr.ClientOpt) int {
		_, err := tryRegister(t.Context(), registryOf(t, c.Nodes[0], opts...), subject, fixedSchema(1))
		return registryCode(err)
	}
	require.Equal(t, http.StatusUnauthorized, register("orders-value"))
	require.Equal(t, http.StatusUnauthorized, register("orders-value", sr.BasicAuth("alice", "mistyped")))
	require.Equal(t, 40301, register("payments-value", sr.BasicAuth("alice", "secret")))
	require.Zero(t, register("orders-value", sr.BasicAuth("alice", "secret")))
	require.Equal(t, "orders-value\n", c.CLIf("schema list -o name --user alice --password-file %s", password).RequireExit(0).Stdout)
	c.CLIf("schema config --compatibility none --user alice --password-file %s", password).RequireExit(6)

	e2e.AwaitEqual(t, []string{"User:alice register a schema in orders-value map[id:1 version:1] done"}, func() (changes []string) {
		for line := range strings.Lines(c.CLIf("audit --since beginning -o json").Stdout) {
			var r client.AuditRecord
			require.NoError(t, json.Unmarshal([]byte(line), &r))
			if r.API == "registry" {
				changes = append(changes, fmt.Sprint(r.Principal, " ", r.Action, " ", r.Resource.Name, " ", r.After, " ", r.Outcome))
			}
		}
		return changes
	})
}

func TestRegistryServesReferencedVersionsUnlessDenied(t *testing.T) {
	e2e.Parallel(t)
	c := startRegistries(t, 1, e2e.WithSASL(t))
	password := e2e.SecretFile(t, "secret")
	c.CLIf("user add alice --new-password-file %s", password).RequireExit(0)
	c.CLIf("acl add --user alice --topic orders --operation read").RequireExit(0)
	c.CLIf("user add owner --super --new-password-file %s", password).RequireExit(0)
	const register = "schema register --user owner --password-file %s "
	c.CLIf(register+"money %s", password, schemaFile(t, "money.avsc", fixedSchema(1).Schema)).RequireExit(0)
	alice := registryOf(t, c.Nodes[0], sr.BasicAuth("alice", "secret"))
	read := func() int {
		_, err := alice.SchemaByVersion(t.Context(), "money", 1)
		return registryCode(err)
	}
	require.Equal(t, 40301, read())
	c.CLIf(register+"orders-value %s --reference F=money:1", password, schemaFile(t, "order.avsc", `["F"]`)).RequireExit(0)
	require.Zero(t, read())
	c.CLIf("acl add --deny --user alice --topic money --operation describe").RequireExit(0)
	require.Equal(t, 40301, read())
}

func TestRegistryAuthenticatesByCertificate(t *testing.T) {
	e2e.Parallel(t)
	files := certstest.New(t).Files // for localhost, with the subject CN=n1
	address, err := harness.FreeAddress()
	require.NoError(t, err)
	opt := e2e.WithSASL(t)
	opt.Settings += fmt.Sprintf("\nregistry: { bind: %q, tls: { cert_file: %q, key_file: %q, client_ca_file: %q, client_auth: requested } }",
		address, files.Cert, files.Key, files.CA)
	c := e2e.Start(t, 1, opt)
	c.CLIf("acl add --principal User:CN=n1 --topic orders --operation write").RequireExit(0)
	register := fmt.Sprintf("schema register orders-value %s --registry https://localhost:%d --ca %s",
		schemaFile(t, "order.avsc", `"int"`), port(t, address), files.CA)
	c.CLIf("%s", register).RequireExit(6)
	c.CLIf("%s --cert %s --key %s", register, files.Cert, files.Key).RequireExit(0)
}
