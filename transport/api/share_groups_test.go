package api_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/api/apitest"
)

func describeShareOffsets(name, topic string) *kmsg.DescribeShareGroupOffsetsRequest {
	return &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{
		{GroupID: name, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: topic, Partitions: []int32{0}}}},
	}}
}

func alterShareOffsets(name, topic string, offset int64) *kmsg.AlterShareGroupOffsetsRequest {
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}},
	}}
}

func setGroupConfig(name, key, value string) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}}
}

func TestShareLagExcludesFinishedRecords(t *testing.T) {
	w, _ := withGroups(t)
	w.Handlers.Replicas = apitest.NewLogs(t, w)
	id := record.PartitionID{Topic: created(t, w, "jobs", 1, 1).TopicID}
	for range 6 {
		w.Call(10, produceOf(1, "jobs", map[int32][]byte{0: batch("job")}))
	}
	startAndLag := func() [2]int64 {
		p := w.Call(1, describeShareOffsets("g", "jobs")).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions[0]
		return [2]int64{p.StartOffset, p.Lag}
	}
	require.Equal(t, [2]int64{-1, -1}, startAndLag())
	w.Call(0, alterShareOffsets("g", "jobs", 1))
	require.Equal(t, [2]int64{1, 5}, startAndLag())

	resp, err := w.Handlers.CallShareCoordinator(t.Context(), "g", group.NewShareReadRequest("g", []group.ShareRead{{ID: id}}))
	require.NoError(t, err)
	read := group.ShareReadResults(resp.(*kmsg.ReadShareGroupStateResponse))[0]
	write := group.ShareWrite{ID: id, StateEpoch: read.StateEpoch, Token: read.Token, Sequence: 1}
	write.StartOffset = 2
	write.Ranges = []group.ShareRange{{First: 3, Last: 4, State: group.ShareAcknowledged}, {First: 5, Last: 5, State: group.ShareArchiving}}
	_, err = w.Handlers.CallShareCoordinator(t.Context(), "g", group.NewShareWriteRequest("g", []group.ShareWrite{write}))
	require.NoError(t, err)
	require.Equal(t, [2]int64{2, 2}, startAndLag())
}

func TestDeadLettersNeedReadOnTheGroupAndWriteOnTheirTopic(t *testing.T) {
	g := newGuarded(t)
	allow := func(user string, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) {
		g.grant(t, access.Rule{Principal: access.Principal(user), Operation: op, Kind: kind, Name: name})
	}
	set := func(user, key, value string) int16 {
		return g.ask(user, setGroupConfig("workers", key, value)).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
	}
	allow("ann", kmsg.ACLOperationAlterConfigs, kmsg.ACLResourceTypeGroup, "workers")
	require.Equal(t, kerr.GroupAuthorizationFailed.Code, set("ann", metadata.SettingDeadLetterTopic, "dlq.jobs"))
	allow("ann", kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "workers")
	require.Equal(t, kerr.TopicAuthorizationFailed.Code, set("ann", metadata.SettingDeadLetterTopic, "dlq.jobs"))
	require.Empty(t, g.Image().GroupConfigs("workers"))
	allow("ann", kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "dlq.jobs")
	require.Zero(t, set("ann", metadata.SettingDeadLetterTopic, "dlq.jobs"))

	allow("bob", kmsg.ACLOperationAlterConfigs, kmsg.ACLResourceTypeGroup, "workers")
	require.Equal(t, kerr.GroupAuthorizationFailed.Code, set("bob", metadata.SettingDeadLetterCopy, "true"))
	require.Zero(t, set("bob", metadata.SettingShareDeliveryLimit, "3"))

	require.Zero(t, set("ann", metadata.SettingDeadLetterCopy, "true"))
	require.Zero(t, set("bob", metadata.SettingDeadLetterCopy, "true"))
	require.Equal(t, kerr.InvalidConfig.Code, set("ann", metadata.DeadLetterAuthorKey, " User:admin"))
	unset := setGroupConfig("workers", metadata.DeadLetterAuthorKey, "")
	unset.Resources[0].Configs[0].Op = kmsg.IncrementalAlterConfigOpDelete
	g.ask("ann", unset)
	require.Equal(t, "User:ann", g.Image().ShareSettings("workers").DeadLetterAuthor)
	require.Zero(t, set("bob", metadata.SettingDeadLetterCopy, "false"))
	require.Zero(t, set("bob", metadata.SettingDeadLetterTopic, ""))
	require.NotContains(t, g.Image().GroupConfigs("workers"), metadata.DeadLetterAuthorKey)
}
