package promise

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cordwood/fsm/metadata"
)

// Promise describes in words what a topic's settings guarantee for a record, and what blocks writes at the moment.
type Promise struct {
	AcknowledgedWhen string `json:"acknowledgedWhen"`
	Survives         string `json:"survives"`
	LostWith         string `json:"lostWith"`
	BlockedBy        string `json:"blockedBy"`
}

// Lines formats the guarantees as four short lines.
func (p Promise) Lines() []string {
	return []string{
		"acknowledged when  " + p.AcknowledgedWhen,
		"survives           " + p.Survives,
		"may be lost with   " + p.LostWith,
		"blocked by         " + p.BlockedBy,
	}
}

// Topic holds what a topic's guarantees depend on.
type Topic struct {
	Rule       metadata.CommitRule
	Durability metadata.Durability
	MinISR     int32
	MinAcks    string // as min.acks: 0, 1, a number of replicas, or all
	Replicas   int    // of each partition
	Tiered     bool

	ExemptsAcksAll  bool // acks=all does not wait for a numeric min.acks; see metadata.Topic.ExemptsAcksAll
	UncleanElection bool // unclean.leader.election.enable

	// Partitions as they are now; empty for a topic that does not exist yet.
	Partitions []Partition
}

// Partition holds what may block writes to one partition.
type Partition struct {
	Led    bool
	Live   int // replicas whose node is alive
	InSync int
}

// Of computes the guarantees of a topic.
func Of(t Topic) Promise {
	p := Promise{AcknowledgedWhen: t.acknowledged(), Survives: t.survives(), LostWith: t.lost(), BlockedBy: t.blocked()}
	if t.Tiered {
		p.LostWith += "; after local retention, the object store alone"
	}
	return p
}

// medium names where a replica must hold a record to count towards a commit.
func (t *Topic) medium() string {
	if t.Durability == metadata.DurabilityDisk || t.Durability == metadata.DurabilityMemoryToDisk {
		return "on disk"
	}
	return "in memory"
}

// minCopies is min.acks as a count of copies, at least the leader's.
func (t *Topic) minCopies() int {
	acks, _ := metadata.ParseAcks(t.MinAcks)
	return max(int(acks), 1)
}

// acksAllCopies is the count of copies that acks=all waits for besides the commit.
func (t *Topic) acksAllCopies() int {
	if t.ExemptsAcksAll {
		return 1
	}
	return t.minCopies()
}

// acknowledged describes when a record written with acks=all is acknowledged.
func (t *Topic) acknowledged() string {
	minInSync := max(int(t.MinISR), t.acksAllCopies())
	minQuorum := max(metadata.WriteQuorum(t.Replicas, t.MinISR), t.acksAllCopies())
	inSync := fmt.Sprintf("every in-sync replica has it %s, at least %d of %d", t.medium(), minInSync, t.Replicas)
	quorum := fmt.Sprintf("%d of %d replicas have it %s", minQuorum, t.Replicas, t.medium())
	switch {
	case t.Replicas <= 1:
		return "the only replica has it " + t.medium()
	case t.Rule == metadata.RuleISR:
		return inSync
	case t.Rule == metadata.RuleQuorum:
		return quorum
	}
	return inSync + ", and " + quorum // while the rule changes
}

// holders is the fewest replicas that have a record which was acknowledged with acks=all. The record is lost only with all of them: a
// safe election chooses a log with every committed record, and an unsafe one the most complete log. While the rule changes, the weaker
// one counts.
func (t *Topic) holders() int {
	commit := int(t.MinISR)
	if t.Rule == metadata.RuleQuorum {
		commit = metadata.WriteQuorum(t.Replicas, t.MinISR)
	}
	return max(commit, t.acksAllCopies())
}

// mayElectWithout reports whether a replica without an acknowledged record is elected while the record's holders are merely down.
func (t *Topic) mayElectWithout() bool { return t.UncleanElection && t.holders() < t.Replicas }

// survives names the largest failures that lose no record written with acks=all.
func (t *Topic) survives() string {
	var parts []string
	if !t.mayElectWithout() {
		parts = append(parts, "kill -9 of every process")
	}
	if tolerated := t.holders() - 1; tolerated > 0 {
		parts = append(parts, fmt.Sprintf("the loss of any %d of %d nodes", tolerated, t.Replicas))
	}
	// An unclean election does not wait for the other replicas, so each of them must have the record on disk.
	if t.Durability == metadata.DurabilityDisk && !t.mayElectWithout() {
		parts = append(parts, "power loss on all nodes")
	}
	if len(parts) == 0 {
		return "no failure of its leader"
	}
	return listed(parts)
}

// lost names the smallest failures that can lose an acknowledged record.
func (t *Topic) lost() string {
	causes := t.lostWithAcksAll()
	if lower := t.lostWithLowerAcks(); lower != "" {
		causes = append(causes, lower+" if written with a lower acks than all")
	}
	return strings.Join(causes, ", or ")
}

func (t *Topic) lostWithAcksAll() []string {
	holders, onDisk := t.holders(), t.Durability == metadata.DurabilityDisk
	switch {
	case t.mayElectWithout():
		return []string{nodes(holders) + " down and an unclean election"}
	case t.Replicas <= 1 && onDisk:
		return []string{"its disk"}
	case t.Replicas <= 1:
		return []string{"power loss on its only node", "its disk"}
	case holders == 1 && onDisk:
		return []string{"the only node in sync"}
	case holders == 1:
		return []string{"power loss on 1 node", "the only node in sync"}
	case onDisk:
		return []string{fmt.Sprintf("%d disks", holders)}
	}
	return []string{"power loss on " + nodes(holders)}
}

// lostWithLowerAcks names the smallest failure that can lose a record which has only the copies of min.acks and is not committed. It is
// empty if every write is committed, or if that failure is no smaller than those of acks=all.
//
// Such a record is lost with its leader alone if the next one can be chosen without hearing from a holder: under the isr rule from any
// in-sync replica, under the quorum rule by a majority that lacks the record. Otherwise it takes all holders.
func (t *Topic) lostWithLowerAcks() string {
	copies := t.minCopies()
	commits := copies > 1 && copies >= metadata.WriteQuorum(t.Replicas, t.MinISR)
	inEveryMajority := t.Rule == metadata.RuleQuorum && t.Replicas-copies < metadata.Majority(t.Replicas)
	switch {
	case t.MinAcks == metadata.MinAcksAll || commits:
		return ""
	case t.Replicas <= 1 && t.Durability == metadata.DurabilityDisk:
		return "power loss" // acks=1 does not wait for the fsync
	case t.Replicas <= 1:
		return ""
	case inEveryMajority:
		return nodes(copies)
	}
	return nodes(1)
}

func (t *Topic) blocked() string {
	if now := t.blockedPartitions(); now != "" {
		return now
	}
	if t.Replicas <= 1 {
		return "the loss of its only node"
	}
	need := max(t.needed(), t.acksAllCopies())
	s := fmt.Sprintf("fewer than %d of %d replicas alive", need, t.Replicas)
	if len(t.Partitions) > 0 {
		live := t.Replicas
		for _, p := range t.Partitions {
			live = min(live, p.Live)
		}
		s += fmt.Sprintf(" (now %d)", live)
	}
	switch {
	case t.Rule != metadata.RuleQuorum:
		s += ", or a slow in-sync replica"
	case need == t.Replicas:
		s += ", or a slow replica"
	}
	if t.minCopies() > need {
		s += fmt.Sprintf("; with a lower acks than all, fewer than %d alive", t.minCopies())
	}
	return s
}

// blockedPartitions explains which partitions reject acks=all now, by reason; empty when none does.
func (t *Topic) blockedPartitions() string {
	var reasons []string
	by := map[string][]string{}
	for i, p := range t.Partitions {
		why := t.blockedNow(p)
		if why == "" {
			continue
		}
		if by[why] == nil {
			reasons = append(reasons, why)
		}
		by[why] = append(by[why], strconv.Itoa(i))
	}
	if len(t.Partitions) == 1 {
		return strings.Join(reasons, "")
	}
	for i, why := range reasons {
		reasons[i] = fmt.Sprintf("%s (%s %s)", why, plural(len(by[why]), "partition"), strings.Join(shortened(by[why]), ", "))
	}
	return strings.Join(reasons, ", and ")
}

// needed is how many replicas must be alive to commit a write.
func (t *Topic) needed() int {
	inSync, quorum := int(t.MinISR), metadata.WriteQuorum(t.Replicas, t.MinISR)
	switch t.Rule {
	case metadata.RuleISR:
		return inSync
	case metadata.RuleQuorum:
		return quorum
	}
	return max(inSync, quorum)
}

// blockedNow explains why a partition rejects acks=all now; empty when it does not.
func (t *Topic) blockedNow(p Partition) string {
	quorum := metadata.WriteQuorum(t.Replicas, t.MinISR)
	switch {
	case t.Rule != metadata.RuleISR && p.Live < quorum:
		return fmt.Sprintf("too few replicas now: %d of %d alive, %d are needed", p.Live, t.Replicas, quorum)
	case t.Rule != metadata.RuleQuorum && p.InSync < int(t.MinISR):
		return fmt.Sprintf("too few in-sync replicas now: %d of %d, min.insync.replicas is %d", p.InSync, t.Replicas, t.MinISR)
	case !p.Led:
		return "the lack of a leader now"
	case t.acksAllCopies() > t.needed() && p.InSync < t.acksAllCopies():
		return fmt.Sprintf("too few in-sync replicas now: %d of %d, min.acks is %d", p.InSync, t.Replicas, t.acksAllCopies())
	}
	return ""
}

// shownPartitions is how many partitions a sentence names at most.
const shownPartitions = 5

func shortened(l []string) []string {
	if len(l) <= shownPartitions {
		return l
	}
	return append(slices.Clone(l[:shownPartitions]), fmt.Sprintf("and %d more", len(l)-shownPartitions))
}

func plural(n int, noun string) string {
	if n == 1 {
		return noun
	}
	return noun + "s"
}

func nodes(n int) string { return fmt.Sprintf("%d %s", n, plural(n, "node")) }

// listed joins parts as a list in words.
func listed(parts []string) string {
	if len(parts) < 2 {
		return strings.Join(parts, "")
	}
	return strings.Join(parts[:len(parts)-1], ", ") + " and " + parts[len(parts)-1]
}
