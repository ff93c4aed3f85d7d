package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// This file is about groups whose partitions the coordinator assigns (KIP-848). G4: no member is assigned a partition that another member
// reads which has been heard within its session, whoever coordinates.

const (
	readersGroup = "readers"
	readTopic    = "read"
	readTopicMax = 8 // partitions
)

// subscriber is a member of such a group. It consumes its latest assignment.
type subscriber struct {
	id              string
	epoch           int32
	assignment      []int32   // partitions of readTopic
	lastHeartbeat   time.Time // when it sent the last heartbeat that got a response
	unsafeElections int       // unsafe elections until then
	open            *groupRequest
}

// subscribedTopicImage is the metadata that the groups see: one topic, whose partitions grow.
func subscribedTopicImage(partitions int) *metadata.Image {
	return singleNodeImage(singleNodeTopic(readTopic, partitions))
}

func singleNodeTopic(name string, partitions int) metadata.NewTopic {
	t := metadata.NewTopic{
		ID: record.TopicIDOf([]byte(name)), Name: name, Rule: metadata.RuleISR, Durability: metadata.DurabilityMemory,
		Recovery: metadata.RecoverWaitAll, MinISR: 1,
	}
	for range partitions {
		t.Assignment = append(t.Assignment, []int32{1})
	}
	return t
}

func singleNodeImage(topics ...metadata.NewTopic) *metadata.Image {
	st := metadata.NewState()
	st.Apply(1, &metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	st.Apply(2, &metadata.RegisterBroker{Broker: metadata.Broker{
		ID: 1, Incarnation: "i", DirectoryID: "d", MinLevel: metadata.MinLevel, MaxLevel: metadata.LatestLevel,
		Listeners: map[string]metadata.Endpoint{"external": {Host: "n", Port: 1}},
	}, BootOK: true})
	st.Apply(3, &metadata.UnfenceBroker{Broker: metadata.BrokerEpoch{ID: 1, Epoch: 2}})
	r, _ := st.Apply(4, &metadata.CreateTopics{Topics: topics})
	if err := errors.Join(r.Items...); err != nil {
		panic(err)
	}
	return st.Image()
}

// addPartitions adds partitions to the topic that the readers read, and notifies some coordinators.
func (w *World) addPartitions() {
	g := &w.groups
	if n := len(g.image.Topic(readTopic).Partitions); n < readTopicMax {
		g.image = subscribedTopicImage(n + 1)
		w.count("topic grown")
	}
	for _, n := range w.nodes {
		for _, s := range n.shards() {
			s.TopicsChanged([]string{readTopic})
		}
	}
}

// consumerHeartbeat lets a reader send its next heartbeat to a node.
func (w *World) consumerHeartbeat(n *node, r *subscriber) {
	if r.open.awaitsResponse() && w.rng.IntN(10) > 0 {
		return
	}
	w.abandonRequest(r.open) // the heartbeat may take effect although its response is lost
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = 1, readersGroup, r.id, r.epoch
	// Who is heard may keep partitions that it has to give up for that long.
	req.RebalanceTimeoutMillis = int32(group.DefaultOptions().ConsumerSession.Milliseconds())
	req.SubscribedTopicNames = []string{readTopic}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if len(r.assignment) > 0 {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{
			TopicID: w.groups.image.Topic(readTopic).ID, Partitions: slices.Clone(r.assignment),
		})
	}
	if r.epoch > 0 && w.rng.IntN(15) == 0 {
		req.MemberEpoch, r.assignment, r.epoch = -1, nil, 0 // it has stopped reading, and says so once
		r.id += "'"                                         // as clients do: the request may arrive late
	}
	sent := w.now
	w.sendToCoordinator(n, &r.open, req, readersGroup, func(by *groupRequest, resp kmsg.Response) {
		a := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
		switch a.ErrorCode {
		case 0:
			if a.MemberEpoch > 0 {
				w.count("reader heard")
				r.epoch, r.lastHeartbeat, r.unsafeElections = a.MemberEpoch, sent, by.unsafeElections
				w.checkAssignment(by.to, r, a.Assignment)
			}
		case kerr.UnknownMemberID.Code, kerr.FencedMemberEpoch.Code, kerr.GroupIDNotFound.Code:
			r.epoch, r.assignment = 0, nil
		}
	})
}

// checkAssignment records a member's assignment and checks that no other member owns those partitions.
func (w *World) checkAssignment(by *node, r *subscriber, a *kmsg.ConsumerGroupHeartbeatResponseAssignment) {
	if a == nil {
		return
	}
	var next []int32
	for _, t := range a.Topics {
		next = append(next, t.Partitions...)
	}
	for _, p := range next {
		if slices.Contains(r.assignment, p) {
			continue
		}
		w.count("partition handed out")
		for _, x := range w.groups.readers {
			alive := w.now.Sub(x.lastHeartbeat) < group.DefaultOptions().ConsumerSession && x.unsafeElections == w.shadow.unsafeElections
			if x != r && alive && r.unsafeElections == w.shadow.unsafeElections && slices.Contains(x.assignment, p) {
				w.fail("G4: node %d lets %s read partition %d, which %s reads in epoch %d", by.id, r.id, p, x.id, x.epoch)
			}
		}
	}
	r.assignment = next
}
