package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/promise"
	"cordwood/logstore/vfs"
)

// This file checks the statements of fsm/promise against the code that ships. It writes one record, lets as few replicas copy it as its
// acknowledgement allows, fails some nodes, and lets the cluster recover in the order that is worst for the record. A slow replica is
// no failure: it can happen at any time.

// failure is what happens to a node. Each is worse than the one before, because it includes it.
type failure int

const (
	nodeDown failure = iota
	powerLoss
	diskLoss
)

func (f failure) String() string { return [...]string{"down", "power loss", "disk loss"}[f] }

// incident is one failure of so many nodes.
type incident struct {
	failure failure
	nodes   int
}

// claims are the statements of a promise about records written with one value of acks.
type claims struct {
	loses    []incident
	survives []incident
}

// TestPromisesHoldInBothDirections: no smaller incident than a named one loses a record, and the named one can.
func TestPromisesHoldInBothDirections(t *testing.T) {
	for _, topic := range promisedTopics() {
		t.Run(topicName(topic), func(t *testing.T) {
			t.Parallel()
			p := promise.Of(topic)
			t.Log(strings.Join(p.Lines(), "\n"))
			withAll, withLower := readLosses(t, topic, p.LostWith)
			withAll.survives = readSurvivals(t, topic, p.Survives)
			committed := newTrial(t, topic, acksAll)
			committed.checkClaims(withAll)
			committed.checkAcknowledgement(p.AcknowledgedWhen)
			committed.checkBlocked(p.BlockedBy)
			lowest := newTrial(t, topic, 1)
			if len(withLower.loses) == 0 { // the promise makes no exception, so what it says of acks=all is a lower bound
				lowest.checkSmallerSurvive(withAll)
			} else {
				lowest.checkClaims(withLower)
			}
		})
	}
}

// promisedTopics returns every topic with up to three replicas, and those with four or five whose counts differ from a majority.
func promisedTopics() (topics []promise.Topic) {
	var shapes []promise.Topic
	for replicas := 1; replicas <= 3; replicas++ {
		for minISR := 1; minISR <= replicas; minISR++ {
			for _, minAcks := range []string{"all", "0", "2", "3"}[:replicas+1] {
				shapes = append(shapes, promise.Topic{Replicas: replicas, MinISR: int32(minISR), MinAcks: minAcks})
			}
		}
	}
	shapes = append(shapes,
		promise.Topic{Replicas: 3, MinISR: 2, MinAcks: "3", ExemptsAcksAll: true},
		promise.Topic{Replicas: 4, MinISR: 2, MinAcks: "2"},
		promise.Topic{Replicas: 5, MinISR: 3, MinAcks: "2"},
		promise.Topic{Replicas: 5, MinISR: 2, MinAcks: "4"},
		promise.Topic{Replicas: 5, MinISR: 4, MinAcks: "3"},
	)
	for _, topic := range shapes {
		for _, topic.Rule = range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum} {
			if topic.Rule == metadata.RuleQuorum && topic.Replicas == 2 {
				continue // it can only be forced
			}
			for _, topic.Durability = range []metadata.Durability{metadata.DurabilityMemory, metadata.DurabilityDisk} {
				for _, topic.UncleanElection = range []bool{false, true} {
					topics = append(topics, topic)
				}
			}
		}
	}
	return topics
}

func topicName(t promise.Topic) string {
	return fmt.Sprintf("%s,%s,replicas=%d,minISR=%d,minAcks=%s,exempt=%t,unclean=%t",
		t.Rule, t.Durability, t.Replicas, t.MinISR, t.MinAcks, t.ExemptsAcksAll, t.UncleanElection)
}

var number = regexp.MustCompile(`\b\d\b`)

// withoutNumbers returns a statement with N for each number and without plurals, and the numbers.
func withoutNumbers(statement string) (pattern string, numbers []int) {
	statement = strings.ReplaceAll(statement, "kill -9", "kill")
	for _, digit := range number.FindAllString(statement, -1) {
		n, _ := strconv.Atoi(digit)
		numbers = append(numbers, n)
	}
	return strings.ReplaceAll(number.ReplaceAllString(statement, "N"), "nodes", "node"), numbers
}

func readLosses(t *testing.T, topic promise.Topic, line string) (withAll, withLower claims) {
	for statement := range strings.SplitSeq(line, ", or ") {
		statement, lower := strings.CutSuffix(statement, " if written with a lower acks than all")
		var o incident
		switch pattern, n := withoutNumbers(statement); pattern {
		case "N node down and an unclean election":
			o = incident{nodeDown, n[0]}
		case "power loss on N node":
			o = incident{powerLoss, n[0]}
		case "power loss on its only node", "power loss":
			o = incident{powerLoss, topic.Replicas}
		case "N disks", "N node":
			o = incident{diskLoss, n[0]}
		case "its disk", "the only node in sync":
			o = incident{diskLoss, 1}
		default:
			t.Fatalf("no check for the statement %q", statement)
		}
		if lower {
			withLower.loses = append(withLower.loses, o)
		} else {
			withAll.loses = append(withAll.loses, o)
		}
	}
	return withAll, withLower
}

func readSurvivals(t *testing.T, topic promise.Topic, line string) (incidents []incident) {
	for statement := range strings.SplitSeq(strings.ReplaceAll(line, " and ", ", "), ", ") {
		switch pattern, n := withoutNumbers(statement); pattern {
		case "kill of every process":
			incidents = append(incidents, incident{nodeDown, topic.Replicas})
		case "the loss of any N of N node":
			incidents = append(incidents, incident{diskLoss, n[0]})
		case "power loss on all node":
			incidents = append(incidents, incident{powerLoss, topic.Replicas})
		case "no failure of its leader":
		default:
			t.Fatalf("no check for the statement %q", statement)
		}
	}
	return incidents
}

// placement says which replicas get the record. Node A leads.
type placement struct {
	holders int  // the first so many nodes
	fenced  bool // the others left the ISR before the write, and return after it; otherwise they are only slow
}

// trial writes records with one value of acks to one kind of topic, each in a new world.
type trial struct {
	t          *testing.T
	topic      promise.Topic
	acks       int16
	placements []placement // those with the fewest holders that are acknowledged
	lost       map[incident]string
}

func newTrial(t *testing.T, topic promise.Topic, acks int16) *trial {
	r := &trial{t: t, topic: topic, acks: acks, lost: map[incident]string{}}
	for _, fenced := range []bool{false, true} {
		for holders := 1; holders <= topic.Replicas; holders++ {
			at := placement{holders, fenced && holders < topic.Replicas}
			if !r.acknowledges(at) {
				continue
			}
			if !slices.Contains(r.placements, at) {
				r.placements = append(r.placements, at)
			}
			break
		}
	}
	require.NotEmpty(t, r.placements, "acks=%d is never acknowledged", acks)
	return r
}

// inWorld calls do with a new world that has the topic.
func (r *trial) inWorld(do func(w *World)) {
	var w *World
	defer reportFault(r.t, &w)
	topic := r.topic
	configs := map[string]string{metadata.SettingUncleanElection: strconv.FormatBool(topic.UncleanElection)}
	configs[metadata.SettingMinAcks] = topic.MinAcks
	w = NewScripted(Setup{Replicas: topic.Replicas, MinISR: topic.MinISR, Rule: topic.Rule, Durability: topic.Durability, KeepLeaders: true})
	require.NoError(r.t, w.alterTopic(metadata.TopicConfigChange{Set: configs}))
	if topic.ExemptsAcksAll {
		w.image().TopicByID(w.id.Topic).StrictAcks = false // worlds start at the latest level; no node has applied this image yet
	}
	w.applyMetadata()
	w.copyTo(w.ids())
	do(w)
}

// copyTo lets some nodes fetch and flush what there is. It takes fewer rounds than replicateTo, and leaves the other nodes' disks alone.
func (w *World) copyTo(ids []int32) {
	for range 3 {
		for _, id := range ids {
			w.fetchOnce(id)
		}
		if w.partitionState().Durability == metadata.DurabilityDisk {
			w.flushNodes(ids...)
		}
	}
}

// write produces a record that only the holders can copy, and stops as soon as it is acknowledged.
func (r *trial) write(w *World, at placement) *produceCall {
	holders, others := w.ids()[:at.holders], w.ids()[at.holders:]
	if at.fenced {
		w.fenceNodes(others...)
		w.applyMetadata()
	}
	s := w.produceOne(A, r.acks)
	if !s.done {
		w.copyTo(holders)
	}
	if at.fenced {
		w.unfenceNodes(others...)
		w.applyMetadata()
	}
	return s
}

func (r *trial) acknowledges(at placement) (acked bool) {
	r.inWorld(func(w *World) { acked = r.write(w, at).acked() })
	return acked
}

// findLoss returns how an incident loses an acknowledged record, or "" if it cannot. Replicas differ only in whether they lead and whether
// they hold the record, so one set of victims stands for all that are alike in that.
func (r *trial) findLoss(o incident) string {
	if how, known := r.lost[o]; known {
		return how
	}
	r.lost[o] = ""
	for _, at := range r.placements {
		for _, victims := range victimSets(r.topic.Replicas, at.holders, o.nodes) {
			if r.loses(at, o.failure, victims) {
				r.lost[o] = fmt.Sprintf("%s of nodes %v with %+v", o.failure, victims, at)
				return r.lost[o]
			}
		}
	}
	return ""
}

func victimSets(replicas, holders, size int) (sets [][]int32) {
	for leaders := 1; leaders >= 0; leaders-- {
		for followers := min(holders-1, size-leaders); followers >= 0; followers-- {
			others := size - leaders - followers
			if others > replicas-holders {
				continue
			}
			sets = append(sets, slices.Concat(nodeRange(1, leaders), nodeRange(2, followers), nodeRange(holders+1, others)))
		}
	}
	return sets
}

func nodeRange(first, count int) (ids []int32) {
	for id := first; id < first+count; id++ {
		ids = append(ids, int32(id))
	}
	return ids
}

// loses reports whether the record is gone once the victims have failed and all nodes are back. Replicas without the record get the
// first chance to lead: they are fenced last, return first and report first.
func (r *trial) loses(at placement, f failure, victims []int32) (lost bool) {
	r.inWorld(func(w *World) {
		s := r.write(w, at)
		require.True(r.t, s.acked())
		w.injectFailure(f, victims)
		keeps := func(id int32) bool { return int(id) <= at.holders && (!slices.Contains(victims, id) || f == nodeDown) }
		for _, id := range w.ids() {
			if keeps(id) {
				w.disconnect(id, controller) // slow to report, but not fenced
			}
		}
		w.fenceNodes(victims...)
		w.electWorst(keeps)
		for _, id := range slices.Backward(victims) {
			w.startNodes(id)
			w.electWorst(keeps)
		}
		w.heal()
		lost = !slices.Contains(consumeAll(r.t, w, w.partitionState().Leader), s.recordIDs[0])
	})
	return lost
}

func (w *World) injectFailure(f failure, victims []int32) {
	if f == nodeDown {
		w.kill(victims...)
		return
	}
	w.cutPower(victims...)
	for _, id := range victims {
		if n := w.node(id); f == diskLoss {
			n.disk, n.hasOlderDisk = vfs.NewMem(w.clock), true
		}
	}
}

// electWorst runs the controller. The isr rule may choose any in-sync replica after a failure, so it is made to choose one without the
// record.
func (w *World) electWorst(keeps func(id int32) bool) {
	if p := w.partitionState(); p.Rule == metadata.RuleISR && p.Leader != A && p.Leader != metadata.NoNode && keeps(p.Leader) {
		if i := slices.IndexFunc(p.ISR, func(id int32) bool { return !keeps(id) }); i >= 0 {
			if err := w.electFromISR(p.ISR[i]); err != nil {
				w.fail("node %d of the ISR cannot be elected: %v", p.ISR[i], err)
			}
		}
	}
	for range 2 {
		w.runController()
		w.advanceTime(2 * time.Second) // longer than an election waits for the preferred replica
	}
}

func (r *trial) checkClaims(c claims) {
	for _, o := range c.loses {
		require.NotEmpty(r.t, r.findLoss(o), "acks=%d: %s of %d nodes loses nothing", r.acks, o.failure, o.nodes)
	}
	r.checkSmallerSurvive(c)
}

// checkSmallerSurvive checks the incidents that are said to be survived, and every failure of fewer nodes than a loss is said to take.
func (r *trial) checkSmallerSurvive(c claims) {
	harmless := slices.Clone(c.survives)
	for _, named := range c.loses {
		for f := nodeDown; f <= diskLoss && named.nodes > 1; f++ {
			harmless = append(harmless, incident{f, named.nodes - 1})
		}
	}
	for _, o := range harmless {
		require.Empty(r.t, r.findLoss(o), "acks=%d", r.acks)
	}
}

// fewestHolders returns the fewest copies with which the record is acknowledged.
func (r *trial) fewestHolders() int {
	return slices.MinFunc(r.placements, func(a, b placement) int { return a.holders - b.holders }).holders
}

// waitsForSlowReplica reports whether one slow replica holds back the acknowledgement.
func (r *trial) waitsForSlowReplica() bool { return r.placements[0].holders == r.topic.Replicas }

func (r *trial) checkAcknowledgement(statement string) {
	pattern, n := withoutNumbers(statement)
	medium := map[metadata.Durability]string{metadata.DurabilityMemory: "in memory", metadata.DurabilityDisk: "on disk"}[r.topic.Durability]
	switch pattern {
	case "the only replica has it " + medium:
		require.Equal(r.t, 1, r.topic.Replicas)
	case "every in-sync replica has it " + medium + ", at least N of N":
		require.True(r.t, r.waitsForSlowReplica())
		require.Equal(r.t, n[0], r.fewestHolders())
	case "N of N replicas have it " + medium:
		require.Equal(r.t, []placement{{holders: n[0]}}, r.placements[:1])
		require.Equal(r.t, n[0], r.fewestHolders())
	default:
		r.t.Fatalf("no check for the statement %q", statement)
	}
}

// checkBlocked checks that writes succeed with the named number of live replicas, and are rejected before the append with one less.
func (r *trial) checkBlocked(statement string) {
	if statement == "the loss of its only node" {
		require.Equal(r.t, 1, r.topic.Replicas)
		return
	}
	statement, lower, _ := strings.Cut(statement, "; with a lower acks than all, ")
	alive, slow, _ := strings.Cut(statement, ", or a slow ")
	require.Equal(r.t, slow != "", r.waitsForSlowReplica())
	pattern, n := withoutNumbers(alive)
	require.Equal(r.t, "fewer than N of N replicas alive", pattern)
	r.checkNeedsAlive(n[0])
	if lower != "" {
		pattern, n = withoutNumbers(lower)
		require.Equal(r.t, "fewer than N alive", pattern)
		newTrial(r.t, r.topic, 1).checkNeedsAlive(n[0])
	}
}

func (r *trial) checkNeedsAlive(need int) {
	require.True(r.t, r.acknowledges(placement{holders: need, fenced: true}))
	if need == 1 {
		return
	}
	r.inWorld(func(w *World) {
		end := w.logEnd(A)
		require.True(r.t, r.write(w, placement{holders: need - 1, fenced: true}).rejected())
		require.Equal(r.t, end, w.logEnd(A))
	})
}
