package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client/clienttest"
	"cordwood/transport/dialect"
)

func TestUsersOfATopicDecideTheExitCode(t *testing.T) {
	t.Parallel()
	f := clienttest.ThreeNodes(t)
	alone := kmsg.NewDescribeClusterResponseBroker()
	alone.NodeID = 1
	alone.UnknownTags.Set(dialect.TagNodeInfo, dialect.NodeInfo{State: dialect.NodeAlive}.Encode())
	f.Handle(kmsg.DescribeCluster, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.DescribeClusterResponse)
		resp.Brokers = []kmsg.DescribeClusterResponseBroker{alone}
		return resp
	})
	told := dialect.TopicUsers{Seen: 3 * 3600 * 1000, Since: dialect.SinceStart, Users: []dialect.TopicUser{
		{ClientID: "billing-1", Host: "172.21.0.5", Software: "librdkafka", SoftwareVersion: "2.3.0", First: 60_000, Last: 2000},
	}}
	f.Handle(kmsg.DescribeQuorum, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.DescribeQuorumResponse)
		for _, asked := range r.(*kmsg.DescribeQuorumRequest).Topics {
			at := kmsg.NewDescribeQuorumResponseTopic()
			at.Topic = asked.Topic
			at.UnknownTags.Set(dialect.TagUsers, told.Encode())
			resp.Topics = append(resp.Topics, at)
		}
		return resp
	})
	r := cordwood(t, f.Addr, "", "topic", "users", "orders", "-o", "json")
	require.Equal(t, cli.ExitRefused, r.code, r.err)
	clitest.Golden(t, "topic-users.json", r.out)

	told.Users = nil
	f.Handle(kmsg.ListGroups, func(r kmsg.Request) kmsg.Response { return r.ResponseKind() })
	r = cordwood(t, f.Addr, "", "topic", "users", "orders")
	require.Equal(t, cli.ExitRefused, r.code, r.err)
	require.Contains(t, r.out, "but orders/1 has no leader, and clients wait for one.")
	described := f.Handle(kmsg.DescribeTopicPartitions, nil)
	f.Handle(kmsg.DescribeTopicPartitions, func(r kmsg.Request) kmsg.Response {
		resp := described(r).(*kmsg.DescribeTopicPartitionsResponse)
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				resp.Topics[i].Partitions[j].LeaderID = 1
			}
		}
		return resp
	})
	r = cordwood(t, f.Addr, "", "topic", "users", "orders")
	require.Equal(t, cli.ExitDone, r.code, r.err)
	require.Equal(t, "Safe to delete: nobody has written or read since node 1 started, 3 h ago.\n", r.out)
	r = cordwood(t, f.Addr, "", "topic", "users", "orders", "--watched", "4h")
	require.Equal(t, cli.ExitRefused, r.code)
	require.True(t, strings.HasSuffix(r.out, "but the required observation period is 4 h.\n"), r.out)
	require.Equal(t, cli.ExitNotFound, cordwood(t, f.Addr, "", "topic", "users", "nope").code)

	f.Handle(kmsg.ListGroups, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.UnknownTags.Set(dialect.TagListed, dialect.ListedGroups{Partitions: 3, Listed: []int32{0, 2}}.Encode())
		return resp
	})
	r = cordwood(t, f.Addr, "", "topic", "users", "orders")
	require.Equal(t, cli.ExitRefused, r.code)
	require.Contains(t, r.out, "which groups read it is unknown: __consumer_offsets/1: no node coordinates its groups.")
	f.Handle(kmsg.ListGroups, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "strange", GroupState: "Stable"}}
		return resp
	})
	r = cordwood(t, f.Addr, "", "topic", "users", "orders")
	require.Equal(t, cli.ExitRefused, r.code)
	require.Contains(t, r.out, "which groups read it is unknown: the coordinator lists group strange, but does not describe it.")
}
