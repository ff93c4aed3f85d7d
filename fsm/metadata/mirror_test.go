package metadata

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/logstore/record"
)

func mirrorSamples() []Command {
	id, req := record.TopicID{1, 2, 3}, RequestID{0xab}
	return []Command{
		&CreateMirror{Name: "m", Replace: true, Time: 1000, Request: req, Spec: MirrorSpec{Profile: "p", ClusterID: "source", Topics: ".*",
			Exclude: "x", Rename: map[string]string{"a": "b"}, Configs: map[string]string{"k": "v"}, Replication: 3, ACLs: "all", Quotas: true}},
		&DeleteMirror{Name: "m", Request: req},
		&ClaimMirror{Name: "m", Time: 2000, Request: req},
		&UpdateMirror{Name: "m", Epoch: 17, Time: 4000, ACLs: &[]access.Rule{topicACL("allow a")},
			Report: &MirrorReport{CheckedAt: 3900, OffsetsAt: 3000, OffsetsHeldBy: "b/1", SecondsLeft: 5, Problems: []string{"why"}},
			Topics: []MirrorTopicUpdate{{ID: id, Source: "a", SourceID: record.TopicID{4}, Partitions: []MirrorPartitionUpdate{{
				Partition: 1, SourceEpoch: new(int32(0)), FirstImportAt: 2500,
				Progress: &MirrorProgress{Behind: true, Lag: 9, SyncedAt: 3000, Stranded: 1},
				Stop:     &MirrorStop{Reason: StopOvertaken, Detail: "detail", SourceEnd: 50},
			}}}}},
		&ResumeMirror{Name: "m", Topic: "b", AcceptLoss: true, Request: req},
	}
}

// topicACL parses "allow orders", or "deny ord*" for a prefix.
func topicACL(text string) access.Rule {
	permission, name, _ := strings.Cut(text, " ")
	acl := access.Rule{Principal: "User:alice", Host: access.AnyHost, Operation: kmsg.ACLOperationRead,
		Permission: kmsg.ACLPermissionTypeAllow, Kind: kmsg.ACLResourceTypeTopic, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	if permission == "deny" {
		acl.Permission = kmsg.ACLPermissionTypeDeny
	}
	if prefix, ok := strings.CutSuffix(name, "*"); ok {
		acl.Name, acl.Pattern = prefix, kmsg.ACLResourcePatternTypePrefixed
	}
	return acl
}

func topicACLs(texts ...string) []access.Rule {
	acls := []access.Rule{}
	for _, text := range texts {
		acls = append(acls, topicACL(text))
	}
	return acls
}

// mirrorWorld has a mirror named m with a copier.
type mirrorWorld struct{ *world }

// newMirrorWorld mirrors topics of two partitions each.
func newMirrorWorld(t *testing.T, topics ...string) mirrorWorld {
	return newMirrorWorldAt(t, ImportLevel, topics...)
}

func newMirrorWorldAt(t *testing.T, level int32, topics ...string) mirrorWorld {
	w := mirrorWorld{newWorldOf(t, level, 1, 2, 3)}
	require.NoError(t, w.do(&CreateMirror{Name: "m", Spec: MirrorSpec{ClusterID: "source"}, Time: 1000}))
	require.NoError(t, w.do(&ClaimMirror{Name: "m", Time: 2000}))
	for _, name := range topics {
		w.create(name, topicID(name), "m")
		require.NoError(t, w.update(UpdateMirror{Topics: []MirrorTopicUpdate{{ID: topicID(name), Source: "old-" + name}}}))
	}
	return w
}

// do applies a command. It checks that the previous image is unchanged, that a rejection has no effect, and that a snapshot has the result.
func (w mirrorWorld) do(cmd Command) error {
	w.t.Helper()
	dump := func(i *Image) string {
		b, err := json.Marshal([]any{i.Mirrors(), i.AccessRules().All(), slices.Collect(i.Topics())})
		require.NoError(w.t, err)
		return string(b)
	}
	old := w.s.Image()
	before, err := dump(old), w.apply(cmd).Err
	require.Equal(w.t, before, dump(old), "a published image changed")
	if err != nil {
		require.Equal(w.t, before, dump(w.s.Image()), "a rejected command had an effect")
	}
	restored, decodeErr := DecodeState(bytes.NewReader(encoded(w.t, w.s)))
	require.NoError(w.t, decodeErr)
	require.Equal(w.t, dump(w.s.Image()), dump(restored.Image()))
	return err
}

func (w mirrorWorld) mirror() *Mirror { return w.s.Image().Mirror("m") }

func (w mirrorWorld) create(name string, id record.TopicID, mirror string) {
	require.NoError(w.t, w.one(&CreateTopics{Topics: []NewTopic{{ID: id, Name: name, Assignment: [][]int32{{1, 2, 3}, {2, 3, 1}},
		Import: &Import{Owner: MirrorOwner(mirror)}}}}))
}

func (w mirrorWorld) drop(name string) {
	require.NoError(w.t, w.one(&DeleteTopics{Topics: []record.TopicID{w.s.Image().Topic(name).ID}}))
}

func (w mirrorWorld) promote(name string) {
	t := w.s.Image().Topic(name)
	require.NoError(w.t, w.do(&PromoteImports{Topics: []ImportRef{{t.ID, t.Partitions[0].ImportEpoch}}}))
}

// update applies an update of the current copier.
func (w mirrorWorld) update(u UpdateMirror) error {
	u.Name, u.Epoch = "m", w.mirror().Epoch
	return w.do(&u)
}

func (w mirrorWorld) report(topic string, partitions ...MirrorPartitionUpdate) {
	require.NoError(w.t, w.update(UpdateMirror{Topics: []MirrorTopicUpdate{{ID: topicID(topic), Partitions: partitions}}}))
}

func TestMirrorsNeedTheirLevel(t *testing.T) {
	w := mirrorWorld{newWorldOf(t, ImportLevel-1, 1)}
	for _, cmd := range mirrorSamples() {
		require.ErrorIs(t, w.s.Image().CheckLevel(cmd), ErrLevel)
		require.ErrorIs(t, w.s.dispatch(w.index+1, cmd).Err, ErrLevel) // bypasses the cache: the samples share a request id
	}
	require.Empty(t, w.s.head.mirrors)
}

func TestCreateReplaceAndDeleteMirror(t *testing.T) {
	w := newMirrorWorld(t, "a")
	spec := MirrorSpec{ClusterID: "source", Topics: "a.*"}
	require.ErrorIs(t, w.do(&CreateMirror{Name: "no spaces", Spec: spec}), ErrInvalidRequest)
	require.ErrorIs(t, w.do(&CreateMirror{Name: "n"}), ErrInvalidRequest)
	require.ErrorIs(t, w.do(&CreateMirror{Name: "m", Spec: spec}), ErrMirrorExists)
	require.ErrorIs(t, w.do(&CreateMirror{Name: "m", Spec: MirrorSpec{ClusterID: "other"}, Replace: true}), ErrMirrorState)
	want := w.mirror()
	want.Spec = spec
	require.NoError(t, w.do(&CreateMirror{Name: "m", Spec: spec, Replace: true, Time: 9000}))
	require.Equal(t, want, w.mirror())

	w.create("unlisted", topicID("unlisted"), "m") // its copier died before it added the topic
	for _, release := range []func(){func() { w.promote("a") }, func() { w.drop("unlisted") }} {
		require.ErrorIs(t, w.do(&DeleteMirror{Name: "m"}), ErrMirrorState)
		release()
	}
	require.NoError(t, w.do(&DeleteMirror{Name: "m"}))
	for _, cmd := range []Command{&DeleteMirror{Name: "m"}, &ClaimMirror{Name: "m"}, &UpdateMirror{Name: "m"}, &ResumeMirror{Name: "m"}} {
		require.ErrorIs(t, w.do(cmd), ErrUnknownMirror)
	}
	require.NoError(t, w.do(&CreateMirror{Name: "m", Spec: spec}))
	require.ErrorIs(t, w.do(&UpdateMirror{Name: "m", Epoch: want.Epoch}), ErrImportFenced, "a copier of the deleted mirror")

	for n := 1; n < maxMirrors; n++ {
		require.NoError(t, w.apply(&CreateMirror{Name: fmt.Sprint(n), Spec: spec}).Err)
	}
	require.ErrorIs(t, w.do(&CreateMirror{Name: "more", Spec: spec}), ErrMirrorState)
	require.NoError(t, w.do(&CreateMirror{Name: "m", Spec: spec, Replace: true}))
}

func TestClaimFencesEarlierCopiers(t *testing.T) {
	w := newMirrorWorld(t, "a", "deleted", "promoted")
	w.create("foreign", topicID("foreign"), "other")
	w.drop("deleted")
	w.promote("promoted")
	earlier := w.mirror().Epoch
	claim := &ClaimMirror{Name: "m", Time: 3000, Request: RequestID{1}}
	require.NoError(t, w.do(claim))
	index := w.index
	require.Equal(t, index, w.apply(claim).Index, "a retry claims nothing")
	require.Equal(t, index, w.mirror().Epoch)
	for name, want := range map[string]int32{"a": 2, "promoted": 1, "foreign": 1} {
		for _, p := range w.s.Image().Topic(name).Partitions {
			require.Equal(t, want, p.ImportEpoch, name)
		}
	}
	require.ErrorIs(t, w.do(&UpdateMirror{Name: "m", Epoch: earlier, ACLs: new(topicACLs("allow a"))}), ErrImportFenced)
}

func TestMirrorUpdateIsAtomic(t *testing.T) {
	w := newMirrorWorld(t, "a", "b")
	w.create("foreign", topicID("foreign"), "other")
	w.create("new", topicID("new"), "m")
	w.topic("plain", 1, []int32{1})
	valid := MirrorTopicUpdate{ID: topicID("a"), Partitions: []MirrorPartitionUpdate{{SourceEpoch: new(int32(3))}}}
	for _, c := range []struct {
		topic MirrorTopicUpdate
		acls  []access.Rule
		want  error
	}{
		{MirrorTopicUpdate{ID: topicID("foreign"), Source: "s"}, topicACLs("allow a"), ErrInvalidRequest},
		{MirrorTopicUpdate{ID: topicID("plain"), Source: "s"}, nil, ErrInvalidRequest},
		{MirrorTopicUpdate{ID: topicID("new")}, nil, ErrInvalidRequest},
		{MirrorTopicUpdate{ID: topicID("b"), Partitions: []MirrorPartitionUpdate{{Partition: 2}}}, nil, ErrUnknownPartition},
		{MirrorTopicUpdate{ID: topicID("b"), Partitions: []MirrorPartitionUpdate{{Partition: -1}}}, nil, ErrUnknownPartition},
		{MirrorTopicUpdate{ID: topicID("new"), Source: "s"}, append(topicACLs("allow a"), access.Rule{}), ErrInvalidRequest},
	} {
		u := UpdateMirror{Topics: []MirrorTopicUpdate{valid, c.topic}, ACLs: &c.acls, Report: &MirrorReport{CheckedAt: 1}}
		require.ErrorIs(t, w.update(u), c.want)
	}
}

func TestMirrorKeepsWhatALaterUpdateMustNotUndo(t *testing.T) {
	w := newMirrorWorld(t, "a")
	fresh := MirrorPartition{SourceEpoch: record.NoEpoch, MirrorProgress: MirrorProgress{Behind: true}}
	w.report("a", MirrorPartitionUpdate{SourceEpoch: new(int32(4)), FirstImportAt: 10, Progress: &MirrorProgress{}})
	w.report("a", MirrorPartitionUpdate{SourceEpoch: new(int32(3)), FirstImportAt: 20})
	third := MorePartitions{Topic: topicID("a"), First: 2, Assignment: [][]int32{{1, 2, 3}}, ImportEpoch: 1}
	require.NoError(t, w.one(&CreatePartitions{Topics: []MorePartitions{third}}))
	require.Equal(t, []MirrorPartition{{SourceEpoch: 4, FirstImportAt: 10}, fresh, fresh}, w.mirror().Topics["a"].Partitions)

	require.NoError(t, w.update(UpdateMirror{Time: 5000, Report: &MirrorReport{CheckedAt: 4900, OffsetsAt: 4000, OffsetsHeldBy: "a/1"}}))
	require.NoError(t, w.update(UpdateMirror{Time: 6000, Report: &MirrorReport{Problems: []string{"unreachable"}}}))
	require.Equal(t, MirrorReport{CheckedAt: 4900, OffsetsAt: 4000, Problems: []string{"unreachable"}}, w.mirror().Report)
	require.EqualValues(t, 6000, w.mirror().ReportedAt)

	w.promote("a")
	w.report("a", MirrorPartitionUpdate{Progress: &MirrorProgress{Stranded: 7, Behind: true}, Stop: &MirrorStop{Reason: StopDeleted}})
	w.report("a", MirrorPartitionUpdate{Progress: &MirrorProgress{}, SourceEpoch: new(int32(9))})
	require.Equal(t, MirrorPartition{SourceEpoch: 4, FirstImportAt: 10, MirrorProgress: MirrorProgress{Stranded: 7}},
		w.mirror().Topics["a"].Partitions[0])
}

// An empty delta causes no log line, no event and no work in the replicas.
func TestMirrorReportChangesNothingElse(t *testing.T) {
	w := newMirrorWorld(t, "a")
	u := UpdateMirror{Name: "m", Epoch: w.mirror().Epoch, ACLs: new(topicACLs("allow a")), Report: &MirrorReport{CheckedAt: 1},
		Topics: []MirrorTopicUpdate{{ID: topicID("a"), Partitions: []MirrorPartitionUpdate{{Progress: &MirrorProgress{Behind: true, Lag: 1}}}}}}
	require.NoError(t, w.do(&u))
	r, d := w.s.Apply(w.index+1, &u)
	require.NoError(t, r.Err)
	require.Equal(t, Delta{Old: d.Old, New: d.New}, d)
	require.Same(t, d.Old.AccessRules(), d.New.AccessRules())
}

func TestResumeMirror(t *testing.T) {
	for reason, want := range map[StopReason]struct {
		plain, accepting error
		acceptedBelow    int64
	}{
		StopDiverged:   {ErrMirrorState, ErrMirrorState, 0},
		StopOvertaken:  {ErrMirrorState, nil, 50},
		StopStale:      {ErrMirrorState, nil, 50},
		StopDeleted:    {},
		StopUnreadable: {},
	} {
		w := newMirrorWorld(t, "a")
		w.report("a", MirrorPartitionUpdate{Stop: &MirrorStop{Reason: StopUnreadable}},
			MirrorPartitionUpdate{Partition: 1, Stop: &MirrorStop{Reason: reason, SourceEnd: 50}})
		w.report("a", MirrorPartitionUpdate{Partition: 1, Progress: &MirrorProgress{}}) // only an operator clears a stop
		require.ErrorIs(t, w.do(&ResumeMirror{Name: "m", Topic: "a"}), want.plain, reason)
		require.ErrorIs(t, w.do(&ResumeMirror{Name: "m", Topic: "a", AcceptLoss: true}), want.accepting, reason)
		for _, p := range w.mirror().Topics["a"].Partitions {
			require.Equal(t, want.accepting != nil, p.Stop != nil, reason)
		}
		require.Equal(t, want.acceptedBelow, w.mirror().Topics["a"].Partitions[1].AcceptedBelow, reason)
		w.promote("a")
		require.ErrorIs(t, w.do(&ResumeMirror{Name: "m", Topic: "a"}), ErrUnknownTopic)
	}
}

func TestComparisonMarkNeedsItsLevel(t *testing.T) {
	add := UpdateMirror{Topics: []MirrorTopicUpdate{{ID: topicID("a"), Source: "a", Compare: true}}}
	w := newMirrorWorld(t)
	w.create("a", topicID("a"), "m")
	require.ErrorIs(t, w.update(add), ErrLevel)
	w = newMirrorWorldAt(t, PartialFailureLevel)
	w.create("a", topicID("a"), "m")
	require.NoError(t, w.update(add))
	require.NoError(t, w.update(UpdateMirror{Topics: []MirrorTopicUpdate{{ID: topicID("a")}}}))
	require.True(t, w.mirror().Topics["a"].Compare)
}

func TestHoldMirror(t *testing.T) {
	w := newMirrorWorld(t, "a", "b")
	hold := func(millis int64, topics ...string) error {
		return w.do(&HoldMirror{Name: "m", Topics: topics, Millis: millis, Time: 10_000})
	}
	state := func(name string, now int64) [2]bool {
		i := w.s.Image().Topic(name).Import
		return [2]bool{i.Held(now), i.RequiresSequenceZero(now)}
	}
	require.ErrorIs(t, hold(1000, "a"), ErrLevel)
	w = newMirrorWorldAt(t, PartialFailureLevel, "a", "b")
	require.ErrorIs(t, hold(0, "a"), ErrInvalidRequest)
	require.ErrorIs(t, hold(MaxHoldMillis+1, "a"), ErrInvalidRequest)
	require.ErrorIs(t, hold(1000, "a", "missing"), ErrUnknownTopic)

	require.NoError(t, hold(90_000, "a"))
	require.Equal(t, [2]bool{false, false}, state("b", 10_000))
	require.Equal(t, [2]bool{true, true}, state("a", 99_999))
	require.Equal(t, [2]bool{false, true}, state("a", 100_000))
	require.Equal(t, [2]bool{false, false}, state("a", 100_000+holdDrainMillis))

	a := w.s.Image().Topic("a")
	require.NoError(t, w.do(&PromoteImports{Topics: []ImportRef{{a.ID, a.Partitions[0].ImportEpoch}}, Time: 20_000}))
	require.Equal(t, [2]bool{false, true}, state("a", 19_999+holdDrainMillis))
	require.Equal(t, [2]bool{false, false}, state("a", 20_000+holdDrainMillis))
	require.ErrorIs(t, hold(1000, "a"), ErrUnknownTopic)
}

func TestMirrorForgetsDeletedTopicsUnlessPromoted(t *testing.T) {
	w := newMirrorWorld(t, "a", "promoted")
	w.report("a", MirrorPartitionUpdate{SourceEpoch: new(int32(4)), Stop: &MirrorStop{Reason: StopDiverged}})
	w.promote("promoted")
	for _, name := range []string{"a", "promoted"} {
		w.drop(name)
		w.create(name, topicID("new "+name), "m")
		w.report(name, MirrorPartitionUpdate{SourceEpoch: new(int32(5))}) // of the deleted topic: ignored
	}
	require.Equal(t, []string{"promoted"}, w.mirror().TopicNames())
	add := func(name string) error {
		return w.update(UpdateMirror{Topics: []MirrorTopicUpdate{{ID: topicID("new " + name), Source: name}}})
	}
	require.ErrorIs(t, add("promoted"), ErrInvalidRequest)
	require.NoError(t, add("a"))
	require.Equal(t, (&MirrorTopic{ID: topicID("new a"), Source: "a"}).grown(2), w.mirror().Topics["a"])
}

func TestMirrorRemovesOnlyItsOwnACLs(t *testing.T) {
	w := newMirrorWorld(t, "a")
	require.NoError(t, w.do(&AlterAccessRules{Add: topicACLs("allow local", "allow shared")}))
	require.NoError(t, w.update(UpdateMirror{ACLs: new(topicACLs("allow shared", "deny a*", "allow a", "allow a"))}))
	require.ElementsMatch(t, topicACLs("deny a*", "allow a"), w.mirror().ACLs)
	require.NoError(t, w.update(UpdateMirror{Report: &MirrorReport{}}))
	require.Equal(t, 4, w.s.Image().AccessRules().Len(), "an update without ACLs keeps them")
	require.NoError(t, w.update(UpdateMirror{ACLs: new(topicACLs())}))
	require.ElementsMatch(t, topicACLs("allow local", "allow shared"), w.s.Image().AccessRules().All())
	require.Empty(t, w.mirror().ACLs)
}

func TestMirrorACLsAfterAPromotion(t *testing.T) {
	for name, c := range map[string]struct{ before, source, want string }{
		"a promoted topic keeps its ACLs":     {"allow promoted", "deny promoted", "allow promoted"},
		"so do patterns":                      {"allow a*", "allow b*", "allow a*"},
		"a read-only topic follows":           {"deny a1", "allow a1", "allow a1"},
		"no ALLOW without its new DENY":       {"deny a2", "deny a*,allow a1,deny a2", "deny a2"},
		"no DENY goes while its ALLOW stays":  {"allow a*,deny a1,allow a2", "deny a2", "allow a*,deny a1,deny a2"},
		"an unrelated pattern delays nothing": {"allow b*", "deny c*,allow a1", "allow b*,allow a1"},
	} {
		w := newMirrorWorld(t, "a1", "a2", "promoted")
		require.NoError(t, w.update(UpdateMirror{ACLs: new(topicACLs(strings.Split(c.before, ",")...))}))
		w.promote("promoted")
		require.NoError(t, w.update(UpdateMirror{ACLs: new(topicACLs(strings.Split(c.source, ",")...))}))
		require.ElementsMatch(t, topicACLs(strings.Split(c.want, ",")...), w.s.Image().AccessRules().All(), name)
		require.Equal(t, w.s.Image().AccessRules().All(), w.mirror().ACLs, name)
	}
}
