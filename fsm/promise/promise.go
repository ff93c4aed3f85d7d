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

// acknowledged describes when a record written with acks=all is committed.
func (t *Topic) acknowledged() string {
	inSync := fmt.Sprintf("every in-sync replica has it %s, at least %d of %d", t.medium(), t.MinISR, t.Replicas)
	quorum := fmt.Sprintf("%d of %d replicas have it %s", metadata.WriteQuorum(t.Replicas, t.MinISR), t.Replicas, t.medium())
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

// tolerated is how many nodes may fail permanently while records survive and writes continue.
func (t *Topic) tolerated() int {
	inSync, quorum := int(t.MinISR)-1, min(t.Replicas-metadata.Majority(t.Replicas), metadata.WriteQuorum(t.Replicas, t.MinISR)-1)
	switch t.Rule {
	case metadata.RuleISR:
		return inSync
	case metadata.RuleQuorum:
		return quorum
	}
	return min(inSync, quorum)
}

func (t *Topic) survives() string {
	parts := []string{"kill -9 of every process"}
	if tolerated := t.tolerated(); tolerated > 0 {
		parts = append(parts, fmt.Sprintf("the loss of any %d of %d nodes", tolerated, t.Replicas))
	}
	if t.Durability == metadata.DurabilityDisk {
		parts = append(parts, "power loss on all nodes")
	}
	return listed(parts)
}

// lost names the smallest failures that can lose an acknowledged record.
func (t *Topic) lost() string {
	var parts []string
	tolerated := t.tolerated()
	if t.Durability != metadata.DurabilityDisk {
		power := "power loss on its only node"
		if t.Replicas > 1 {
			power = fmt.Sprintf("power loss on %d %s", tolerated+1, plural(tolerated+1, "node"))
		}
		parts = append(parts, power)
	}
	switch {
	case t.Replicas <= 1:
		return strings.Join(append(parts, "its disk"), ", or ")
	case tolerated == 0:
		parts = append(parts, "the only node in sync")
	}
	acks, _ := metadata.ParseAcks(t.MinAcks)
	if replicas := max(int(acks), 1); t.MinAcks != metadata.MinAcksAll && replicas <= tolerated {
		parts = append(parts, fmt.Sprintf("%d %s if written with a lower acks than all", replicas, plural(replicas, "node")))
	}
	if len(parts) == 0 {
		return fmt.Sprintf("%d disks", tolerated+1)
	}
	return strings.Join(parts, ", or ")
}

func (t *Topic) blocked() string {
	need := t.needed()
	if now := t.blockedPartitions(); now != "" {
		return now
	}
	live := t.Replicas
	for _, p := range t.Partitions {
		live = min(live, p.Live)
	}
	s := fmt.Sprintf("fewer than %d of %d replicas alive", need, t.Replicas)
	if t.Replicas <= 1 {
		return "the loss of its only node"
	}
	if len(t.Partitions) > 0 {
		s += fmt.Sprintf(" (now %d)", live)
	}
	if t.Rule != metadata.RuleQuorum {
		s += ", or a slow in-sync replica"
	}
	if acks, _ := metadata.ParseAcks(t.MinAcks); int(acks) > need {
		s += fmt.Sprintf("; with a lower acks than all, fewer than %d alive", acks)
	}
	return s
}

// blockedPartitions explains which partitions commit nothing now, by reason; empty when all do commit.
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

// blockedNow explains why a partition commits nothing now; empty when it does commit.
func (t *Topic) blockedNow(p Partition) string {
	quorum := metadata.WriteQuorum(t.Replicas, t.MinISR)
	switch {
	case t.Rule != metadata.RuleISR && p.Live < quorum:
		return fmt.Sprintf("too few replicas now: %d of %d alive, %d are needed", p.Live, t.Replicas, quorum)
	case t.Rule != metadata.RuleQuorum && p.InSync < int(t.MinISR):
		return fmt.Sprintf("too few in-sync replicas now: %d of %d, min.insync.replicas is %d", p.InSync, t.Replicas, t.MinISR)
	case !p.Led:
		return "the lack of a leader now"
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

// listed joins parts as a list in words.
func listed(parts []string) string {
	if len(parts) < 2 {
		return strings.Join(parts, "")
	}
	return strings.Join(parts[:len(parts)-1], ", ") + " and " + parts[len(parts)-1]
}
