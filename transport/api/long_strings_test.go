package api_test

import (
	"fmt"
	"math"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/share"
	"cordwood/transport"
	"cordwood/transport/api"
	"cordwood/transport/api/apitest"
	"cordwood/transport/rpc"
)

// caller returns a function that sends requests over one connection to a real server.
func caller(t *testing.T, w *apitest.Cluster) func(kmsg.Request) (kmsg.Response, error) {
	conn, err := rpc.Dial(t.Context(), apitest.Serve(t, w, nil).Addr("external").String(), rpc.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return func(req kmsg.Request) (kmsg.Response, error) { return conn.Do(t.Context(), req) }
}

func createTopic(version int16, configs ...kmsg.CreateTopicsRequestTopicConfig) *kmsg.CreateTopicsRequest {
	topic := kmsg.CreateTopicsRequestTopic{Topic: "orders", NumPartitions: 1, ReplicationFactor: 1, Configs: configs}
	return &kmsg.CreateTopicsRequest{Version: version, TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
}

func TestErrorThatQuotesTheLongestStringArrives(t *testing.T) {
	call := caller(t, apitest.New(t, 1))
	config := kmsg.CreateTopicsRequestTopicConfig{Name: strings.Repeat("x", math.MaxInt16), Value: new("1")}
	for _, version := range []int16{4, 7} {
		resp, err := call(createTopic(version, config))
		require.NoError(t, err)
		topic := resp.(*kmsg.CreateTopicsResponse).Topics[0]
		require.Equal(t, kerr.InvalidConfig.Code, topic.ErrorCode)
		require.Len(t, *topic.ErrorMessage, math.MaxInt16)
	}
}

func TestListThatGrewBeyondTheLongestStringIsDescribed(t *testing.T) {
	w := apitest.New(t, 1)
	call := caller(t, w)
	_, err := call(createTopic(7))
	require.NoError(t, err)
	var replicas []string
	for partition := range 6000 {
		replicas = append(replicas, fmt.Sprintf("%d:1", partition))
	}
	for _, part := range [][]string{replicas[:3000], replicas[3000:]} {
		require.Zero(t, edited(w, kmsg.ConfigResourceTypeTopic, "orders", kmsg.IncrementalAlterConfigOpAppend,
			metadata.SettingLeaderThrottled, strings.Join(part, ",")))
	}
	describe := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders", ConfigNames: []string{metadata.SettingLeaderThrottled}},
	}}
	resp, err := call(describe)
	require.NoError(t, err)
	require.Equal(t, strings.Join(replicas, ","), *resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0].Value)

	describe.Version = 3
	_, err = call(describe)
	require.ErrorIs(t, err, rpc.ErrClosed, "this version has two bytes for the length")
}

func TestRequestThatCannotBeEncodedLeavesTheConnectionUsable(t *testing.T) {
	call := caller(t, apitest.New(t, 1))
	_, err := call(createTopic(7, kmsg.CreateTopicsRequestTopicConfig{Name: strings.Repeat("x", math.MaxInt16+1)}))
	require.ErrorIs(t, err, rpc.ErrNotSent)
	require.ErrorContains(t, err, "CreateTopics of version 7 has a string of 32768 bytes, limit 32767")
	resp, err := call(createTopic(7))
	require.NoError(t, err)
	require.Zero(t, resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
}

func TestForwardedErrorThatQuotesTheLongestStringArrives(t *testing.T) {
	w := apitest.New(t, 1)
	inner := createTopic(7, kmsg.CreateTopicsRequestTopicConfig{Name: strings.Repeat("x", math.MaxInt16), Value: new("1")})
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, inner, 9)[4:] // without the size
	r := &transport.Request{Key: inner.Key(), Version: inner.Version, CorrelationID: 9, Body: inner, Frame: frame,
		Conn: &transport.ConnInfo{Listener: "external"}}
	peer := &transport.ConnInfo{Listener: "internal", Internal: true, Remote: &net.TCPAddr{}}
	resp, _, err := api.OpenEnvelope(r, w.CallOn(peer, 0, api.NewEnvelope(r, api.Attempt{})).(*kmsg.EnvelopeResponse))
	require.NoError(t, err)
	topic := resp.(*kmsg.CreateTopicsResponse).Topics[0]
	require.Equal(t, kerr.InvalidConfig.Code, topic.ErrorCode)
	require.Len(t, *topic.ErrorMessage, math.MaxInt16)
}

func TestLongErrorOfShareFetchIsShortened(t *testing.T) {
	w, _ := withGroups(t)
	long := fmt.Errorf("%s: %w", strings.Repeat("x", math.MaxInt16), share.ErrRecordState)
	w.Handlers.Shares = &stubShares{response: share.Response{Partitions: []share.ResponsePartition{{AcknowledgeErr: long}}}}
	partition := w.Call(2, shareFetchOf("workers")).(*kmsg.ShareFetchResponse).Topics[0].Partitions[0]
	require.Equal(t, kerr.InvalidRecordState.Code, partition.AcknowledgeErrorCode)
	require.Len(t, *partition.AcknowledgeErrorMessage, math.MaxInt16)
	require.Regexp(t, `^x+\.\.\.x+: invalid record state$`, *partition.AcknowledgeErrorMessage)
}
