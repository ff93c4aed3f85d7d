package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client/clienttest"
	"cordwood/transport/dialect"
)

func TestCreateExplainsWhatTheSettingsPromise(t *testing.T) {
	f := clienttest.Start(t, "127.0.0.1:0")
	forced, settings := false, map[string]string{}
	f.Handle(kmsg.CreateTopics, func(r kmsg.Request) kmsg.Response {
		req, resp := r.(*kmsg.CreateTopicsRequest), r.ResponseKind().(*kmsg.CreateTopicsResponse)
		asked := req.Topics[0]
		asked.UnknownTags.Each(func(key uint32, body []byte) { forced = key == dialect.TagForced && body[0] == 1 })
		at := kmsg.NewCreateTopicsResponseTopic()
		at.Topic, at.NumPartitions, at.ReplicationFactor = asked.Topic, 3, 3
		for _, c := range asked.Configs {
			settings[c.Name] = *c.Value
		}
		for name, value := range map[string]string{"commit.rule": "isr", "commit.durability": "memory", "min.acks": "0",
			"min.insync.replicas": "2"} {
			c := kmsg.NewCreateTopicsResponseTopicConfig()
			if given, ok := settings[name]; ok {
				value = given
			}
			c.Name, c.Value = name, &value
			at.Configs = append(at.Configs, c)
		}
		resp.Topics = append(resp.Topics, at)
		return resp
	})
	r := cordwood(t, f.Addr, "", "topic", "create", "orders", "--acks", "quorum", "--durability", "disk", "--force", "-c", "retention.ms=1")
	clitest.Golden(t, "topic-create.txt", r.out)
	want := map[string]string{"commit.rule": "quorum", "commit.durability": "disk", "min.acks": "all", "retention.ms": "1"}
	if r.code != 0 || !forced || !cmp.Equal(settings, want) {
		t.Errorf("%+v: forced %t, %v", r, forced, settings)
	}
	r = cordwood(t, f.Addr, "", "topic", "create", "orders", "--acks", "quorum", "-c", "min.acks=1")
	if r.code != cli.ExitUsage || !strings.Contains(r.err, "min.acks") {
		t.Error(r)
	}
}
