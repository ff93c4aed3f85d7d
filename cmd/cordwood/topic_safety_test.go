package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client/clienttest"
	"cordwood/transport/dialect"
)

func TestSafetyJSON(t *testing.T) {
	t.Parallel()
	f := clienttest.ThreeNodes(t)
	f.Handle(kmsg.DescribeQuorum, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.DescribeQuorumResponse)
		at := kmsg.NewDescribeQuorumResponseTopic()
		at.Topic = "orders"
		ap := kmsg.NewDescribeQuorumResponseTopicPartition()
		ap.HighWatermark = 10
		for _, s := range []struct {
			id                  int32
			end, flushed, start int64
		}{{1, 12, 11, 2}, {2, 10, -1, -1}} {
			v := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
			v.ReplicaID, v.LogEndOffset = s.id, s.end
			v.UnknownTags.Set(dialect.TagReplicaOffsets, dialect.ReplicaOffsets{Flushed: s.flushed, LogStart: s.start}.Encode())
			ap.CurrentVoters = append(ap.CurrentVoters, v)
		}
		at.Partitions = append(at.Partitions, ap)
		resp.Topics = append(resp.Topics, at)
		return resp
	})
	r := cordwood(t, f.Addr, "", "topic", "safety", "orders/0", "--if-down", "1", "-o", "json")
	clitest.Golden(t, "topic-safety.json", r.out)
	var v struct {
		APIVersion string
		Partitions []map[string]any
	}
	if err := json.Unmarshal([]byte(r.out), &v); err != nil || r.code != 0 || len(v.Partitions) != 1 || v.APIVersion != cli.APIVersion {
		t.Fatalf("%+v %v", r, err)
	}
	for _, c := range []struct {
		args string
		code int
		says string
	}{
		{"orders --if-down 9", cli.ExitNotFound, "no node 9"},
		{"orders --if-down x", cli.ExitUsage, "--if-down x"},
		{"orders --if-down 1,1", cli.ExitUsage, "each once"},
		{"orders/7", cli.ExitNotFound, "it has 2"},
		{"orders/x", cli.ExitUsage, "TOPIC/NUMBER"},
		{"missing", cli.ExitNotFound, "missing"},
	} {
		r := cordwood(t, f.Addr, "", append([]string{"topic", "safety"}, strings.Fields(c.args)...)...)
		if r.code != c.code || !strings.Contains(r.err, c.says) {
			t.Errorf("%s: %+v", c.args, r)
		}
	}
}
