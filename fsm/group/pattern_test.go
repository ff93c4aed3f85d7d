package group

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

func TestPatternSelectsOnlyTopicsThatItsMemberMayDescribe(t *testing.T) {
	w := newWorld(t)
	orders, secret := w.topic("orders", 1), w.topic("secret", 1)
	describe := func(topic string) access.Rule {
		return access.Rule{Principal: "User:alice", Host: access.AnyHost, Operation: kmsg.ACLOperationDescribe,
			Permission: kmsg.ACLPermissionTypeAllow,
			Kind:       kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	}
	w.apply(&metadata.AlterAccessRules{Add: []access.Rule{describe("orders")}})
	w.viewer = Viewer{"User:alice", "10.0.0.7"}
	a := w.reader("a")
	a.pattern = new(".*")
	reads := func(topics ...record.TopicID) {
		t.Helper()
		w.shard.Tick(w.now, w.now.Now)
		w.settle()
		w.settled(a)
		want := map[record.PartitionID]bool{}
		for _, id := range topics {
			want[record.PartitionID{Topic: id}] = true
		}
		require.Equal(t, want, a.reads)
	}
	reads(orders)
	epoch := a.epoch
	w.restart()
	reads(orders)
	require.Equal(t, epoch, a.epoch, "the next coordinator knows for whom the pattern selects topics")
	w.apply(&metadata.AlterAccessRules{Add: []access.Rule{describe("secret")}})
	reads(orders, secret)
	w.apply(&metadata.AlterAccessRules{Remove: []access.Rule{describe("orders"), describe("secret")}})
	reads()
	w.shard.opt.AllowIfNoACL = true
	bobs := describe("secret")
	bobs.Principal = "User:bob"
	w.apply(&metadata.AlterAccessRules{Add: []access.Rule{bobs}})
	reads(orders)
	w.viewer = Viewer{} // it has become a super user
	reads(orders, secret)
}

// A principal comes from a token or a certificate, so the limit on the strings of a request does not apply to it.
func TestPatternOfAMemberWithALongPrincipalIsStored(t *testing.T) {
	w := newWorld(t)
	w.viewer = Viewer{"User:" + strings.Repeat("x", maxNameBytes), "10.0.0.7"}
	a := w.reader("a")
	a.pattern = new(".*")
	w.settled(a)
	w.restart()
	require.Len(t, w.shard.groups, 1)
	for _, g := range w.shard.groups {
		require.Equal(t, w.viewer, g.consumers.members[0].subscription.viewer)
	}
}
