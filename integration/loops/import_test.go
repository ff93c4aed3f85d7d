//go:build integration

package loops

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// rawImporter sends the requests of an import into the topic t, on a cluster of one node.
type rawImporter struct {
	t    *testing.T
	node *kgo.Broker
	id   record.TopicID
}

func (i *rawImporter) create() error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: 3, ReplicationFactor: 1}
	dialect.SetNewImport(&topic.UnknownTags, metadata.Import{Owner: "test"})
	req := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 30_000}
	resp, err := req.RequestWith(i.t.Context(), i.node)
	require.NoError(i.t, err)
	i.id = resp.Topics[0].TopicID
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (i *rawImporter) append(epoch int32, end int64, batches ...[]byte) (base int64, err error) {
	p := kmsg.ProduceRequestTopicPartition{Records: slices.Concat(batches...)}
	dialect.SetImportWriter(&p.UnknownTags, partition.Import{Epoch: epoch, End: end})
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t", TopicID: i.id, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}}
	resp, err := req.RequestWith(i.t.Context(), i.node)
	require.NoError(i.t, err)
	return resp.Topics[0].Partitions[0].BaseOffset, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func (i *rawImporter) change(epoch int32, promote bool) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	topics := []metadata.ImportRef{{Topic: i.id, Epoch: epoch}}
	dialect.SetImportChange(&req.UnknownTags, dialect.ImportChange{Topics: topics, Promote: promote})
	resp, err := req.RequestWith(i.t.Context(), i.node)
	require.NoError(i.t, err)
	result, err := dialect.ReadImportResult(&resp.UnknownTags)
	require.NoError(i.t, err)
	return kerr.ErrorForCode(result.Code)
}

// alter sets retention.ms of the topic t, or of a broker with that name.
func (i *rawImporter) alter(epoch int32, kind kmsg.ConfigResourceType, value string) error {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: "t",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: &value}},
	}}}
	dialect.SetImportWriter(&req.UnknownTags, partition.Import{Epoch: epoch})
	resp, err := req.RequestWith(i.t.Context(), i.node)
	require.NoError(i.t, err)
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

func TestImportRequests(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, e2e.WithSASL(t))
	ctx := t.Context()
	k := c.ManualClient()
	admin, i := kadm.NewClient(k), &rawImporter{t: t, node: k.SeedBrokers()[0]}
	c.CLIf("cluster config message.max.bytes=60 log.message.timestamp.before.max.ms=1000").RequireExit(0)
	require.NoError(t, i.create())
	fails := func(want error) func(int64, error) {
		return func(_ int64, err error) {
			t.Helper()
			require.ErrorIs(t, err, want)
		}
	}

	// The log has a gap of more than 2^31 offsets, and ends in an open transaction. Its batches are too large and too old for Produce.
	const far = math.MaxInt32 + 10
	one := func(offset int64, value string) []byte {
		return record.NewBatch(offset, record.NewRecord{Value: []byte(value), Timestamp: 1})
	}
	open := one(far+1, "open")
	h, err := record.ParseHeader(open)
	require.NoError(t, err)
	h.Attributes, h.ProducerID, h.ProducerEpoch, h.BaseSequence = record.AttrTransactional, 0, 3, 7
	open = record.AppendBatch(nil, h, open[record.HeaderSize:])
	fails(nil)(i.append(1, 0, one(0, "first"), record.NewFiller(1, math.MaxInt32, 0), record.NewFiller(math.MaxInt32+1, far-1, 0)))
	end, err := i.append(1, 0, one(0, "first"))
	require.ErrorIs(t, err, kerr.OffsetOutOfRange)
	require.EqualValues(t, far, end)
	fails(kerr.InvalidRecord)(i.append(1, far, one(far+1, "gap")))
	fails(kerr.CorruptMessage)(i.append(1, far, one(far, "truncated")[:70]))
	require.NoError(t, i.change(1, false))
	e2e.Await(t, time.Minute, "the leader applies the claim", func() error {
		_, err := i.append(2, far)
		return err
	})
	fails(kerr.ProducerFenced)(i.append(1, far, one(far, "fenced")))
	fails(nil)(i.append(2, far, one(far, "last"), open))
	require.NoError(t, i.alter(2, kmsg.ConfigResourceTypeTopic, "-1"))
	require.ErrorIs(t, i.alter(1, kmsg.ConfigResourceTypeTopic, "-1"), kerr.ProducerFenced, "even if it changes nothing")
	require.ErrorIs(t, i.alter(2, kmsg.ConfigResourceTypeBroker, "-1"), kerr.InvalidRequest)

	c.CLIf("cluster config --unset message.max.bytes").RequireExit(0)

	// Clients can read, but change nothing.
	require.ErrorIs(t, k.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr(), kerr.PolicyViolation)
	txn := c.ManualClient(kgo.TransactionalID("local"))
	pid, epoch, err := txn.ProducerID(ctx)
	require.NoError(t, err)
	added, err := (&kmsg.AddPartitionsToTxnRequest{TransactionalID: "local", ProducerID: pid, ProducerEpoch: epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}}).RequestWith(ctx, txn)
	require.NoError(t, err)
	require.Equal(t, kerr.PolicyViolation.Code, added.Topics[0].Partitions[0].ErrorCode)
	deleted, err := admin.DeleteRecords(ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 1}}})
	require.NoError(t, err)
	require.ErrorIs(t, deleted.Error(), kerr.PolicyViolation)
	for _, change := range []string{
		"topic alter t -c commit.rule=quorum", "topic add-partitions t --to 4", "txn abort --partition t/0 --yes",
	} {
		require.Contains(t, c.CLIf("%s", change).RequireExit(7).Output(), "POLICY_VIOLATION")
	}

	// Write on the topic is not enough to import.
	c.CLIf("user add alice --new-password-file %s", e2e.SecretFile(t, "a long password")).RequireExit(0)
	c.CLIf("acl add --user alice --operation all --topic t").RequireExit(0)
	alice := e2e.At(t, c.BootstrapOf("login")...).ManualClient(
		kgo.SASL(scram.Auth{User: "alice", Pass: "a long password"}.AsSha512Mechanism()))
	writer := &rawImporter{t: t, node: alice.SeedBrokers()[0], id: i.id}
	fails(kerr.ClusterAuthorizationFailed)(writer.append(2, far+2, one(far+2, "denied")))
	require.ErrorIs(t, writer.change(2, true), kerr.ClusterAuthorizationFailed)
	require.ErrorIs(t, writer.alter(2, kmsg.ConfigResourceTypeTopic, "1"), kerr.ClusterAuthorizationFailed)
	require.ErrorIs(t, writer.create(), kerr.ClusterAuthorizationFailed)

	require.ErrorIs(t, i.change(1, true), kerr.ProducerFenced)
	require.NoError(t, i.change(2, true))
	fails(kerr.ProducerFenced)(i.append(2, far+3, one(far+3, "late")))
	require.ErrorIs(t, i.alter(2, kmsg.ConfigResourceTypeTopic, "1"), kerr.ProducerFenced)
	require.Equal(t, "first\nlast\n", c.CLIf("consume t -q -e --isolation-level read_committed").RequireExit(0).Output())
	c.CLIf("log check %s", c.Node(1).DataDir()).RequireExit(0)

	dir := t.TempDir()
	c.CLIf("backup create %s", dir).RequireExit(0)
	c.CLIf("backup restore %s --rename t=copy", dir).RequireExit(0)
	require.Equal(t, content(t, c.Endpoint, "t"), content(t, c.Endpoint, "copy"))
}

// An epoch marker would take an offset of the source.
func TestImportDefersTheDefaultCommitRule(t *testing.T) {
	e2e.Parallel(t)
	c, ctx := e2e.Start(t, 1, harness.Options{}), t.Context()
	k := c.ManualClient()
	admin, i := kadm.NewClient(k), &rawImporter{t: t, node: k.SeedBrokers()[0]}
	c.CLIf("cluster config commit.rule=quorum").RequireExit(0)
	require.NoError(t, i.create())
	rule := func() string {
		configs, err := admin.DescribeTopicConfigs(ctx, "t")
		require.NoError(t, err)
		at := slices.IndexFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == metadata.SettingCommitRule })
		return configs[0].Configs[at].MaybeValue()
	}
	require.Equal(t, "isr", rule())
	_, err := i.append(1, 0, record.NewBatch(0, record.NewRecord{Value: []byte("imported"), Timestamp: time.Now().UnixMilli()}))
	require.NoError(t, err)

	require.NoError(t, i.change(1, true))
	require.Equal(t, "quorum", rule())
	require.NoError(t, k.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("local")}).FirstErr())
	require.ElementsMatch(t, []string{"imported", "local"}, strings.Fields(c.CLIf("consume t -q -e").RequireExit(0).Output()))
}
