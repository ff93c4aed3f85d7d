package console

import (
	"fmt"
	"slices"
	"strings"

	"cordwood/fsm/promise"
	"cordwood/transport/client"
)

// Survival reports which replicas hold which offsets of a partition, and the effect of node failures.
type Survival struct {
	Partition int32   `json:"partition"`
	Level     string  `json:"level"`
	Title     string  `json:"title"`
	Text      string  `json:"text"`
	Rule      string  `json:"rule"`
	Leader    string  `json:"leader"` // empty: none
	Start     int64   `json:"start"`
	High      int64   `json:"high"` // high watermark; -1 unknown
	Copies    []Copy  `json:"copies"`
	Ranges    []Range `json:"ranges"` // from the first record to the newest
	Command   string  `json:"command"`

	RemoteEnd int64 `json:"remoteEnd,omitempty"` // of a tiered partition: the object store has the offsets from Start to it
}

// Copy is one replica.
type Copy struct {
	Node    int32  `json:"node"`
	Name    string `json:"name"`
	End     int64  `json:"end"`             // log end offset; -1: unreachable
	Flushed int64  `json:"flushed"`         // flushed offset; -1 unknown
	State   string `json:"state"`           // leads, in sync, behind, down, dead or no power
	Start   int64  `json:"start,omitempty"` // local log start offset, if the partition is tiered

	Excluded *client.Exclusion `json:"excluded,omitempty"` // why it does not count as a copy from an offset on
}

// Range is an offset range held by the same replicas.
type Range struct {
	From  int64    `json:"from"`
	End   int64    `json:"end"` // exclusive
	Nodes []string `json:"nodes"`
	Fate  string   `json:"fate"` // one of the constants below
	// IfDown is what `cordwood topic safety --if-down` says: safe, offline or lost.
	IfDown promise.Fate `json:"ifDown"`
}

// The durability of a Range.
const (
	fateSafe        = "safe"   // survives another node failure, and power loss on all nodes
	fateMemory      = "memory" // survives another node failure, but not power loss on all nodes
	fateSingle      = "single" // on one replica
	fateOffline     = "wait"   // retained, but writes are blocked until a node returns
	fateUnavailable = "away"   // only on failed nodes
	fateLost        = "lost"
	fateUnacked     = "open"
	fateStored      = "stored"      // in the object store and on nodes
	fateOnlyStored  = "only stored" // in the object store, and on no remaining node
	fateNoTier      = "no tier"     // deleted on the nodes, and not known to be in the object store
)

// fateUncertain counts records that only an unreachable replica may hold. They are displayed as fateUnavailable.
const fateUncertain = "guessed"

func serveSurvival(q *apiRequest) (any, error) {
	partition, err := q.intParam("partition", 0, 0, 1<<31-1)
	if err != nil {
		return nil, err
	}
	down, err := q.idsParam("down")
	if err != nil {
		return nil, err
	}
	slices.Sort(down)
	down = slices.Compact(down)
	all, err := q.client.Safety(q, q.param("topic"), int32(partition), down)
	if err != nil {
		return nil, err
	}
	p, err := q.loadTopics(q)
	if err != nil {
		return nil, err
	}
	out := survival(&all[0], down, q.param("power") == "true")
	// The assessment takes a live replica for one that keeps up. Only the leader knows better.
	if p.rejectsAcksAll(all[0].Topic, all[0].Partition) && out.Level != levelCritical {
		out.Level, out.Title = levelCritical, "The leader rejects acks=all: too few replicas keep up"
		out.Text = "Start the nodes that are down, and check the disks and links of the replicas that lag."
	}
	return out, nil
}

// survival assesses a partition assuming that the nodes in down crash or, with power, lose power.
func survival(s *client.Safety, down []int32, power bool) *Survival {
	out := &Survival{Partition: s.Partition, Rule: string(s.Rule), Start: s.Facts.LogStart, High: s.HighWatermark,
		RemoteEnd: s.Facts.RemoteEnd,
		Copies:    []Copy{}, Ranges: []Range{}, Command: fmt.Sprintf("cordwood topic safety %s/%d", s.Topic, s.Partition)}
	if len(down) > 0 {
		out.Command += " --if-down " + client.IDList(down)
	}
	if s.Leader >= 0 {
		out.Leader = nodeName(s.Leader)
	}
	var survivors []int32
	for i, r := range s.Replicas {
		c := Copy{Node: r.ID, Name: nodeName(r.ID), End: r.LogEnd, Flushed: r.Flushed, Start: s.Facts.Copies[i].Start}
		c.Excluded = r.Excluded
		alive := s.Facts.Copies[i].Alive
		switch {
		case slices.Contains(down, r.ID) && power:
			c.State = "no power"
		case slices.Contains(down, r.ID):
			c.State = "dead"
		case !alive:
			c.State = "down"
		case r.ID == s.Leader:
			c.State = "leads"
		case r.InSync:
			c.State = "in sync"
		default:
			c.State = "behind"
		}
		if alive && !slices.Contains(down, r.ID) {
			survivors = append(survivors, r.ID)
		}
		out.Copies = append(out.Copies, c)
	}
	sums := map[string]int64{}
	for i := range s.Ranges {
		r, uncertain := rangeOf(s, &s.Ranges[i], survivors, power)
		if uncertain {
			sums[fateUncertain] += r.End - r.From
		} else {
			sums[r.Fate] += r.End - r.From
		}
		out.Ranges = append(out.Ranges, r)
	}
	out.Level, out.Title, out.Text = describeSurvival(s, down, survivors, sums)
	if n := sums[fateOnlyStored]; n > 0 {
		out.Text += " Only the object store has the oldest " + thousands(n) + " records."
	}
	return out
}

// rangeOf assesses one range. uncertain means that it is unknown whether any replica holds it.
func rangeOf(s *client.Safety, r *client.RangeSafety, survivors []int32, power bool) (x Range, uncertain bool) {
	x = Range{From: r.From, End: r.End, Nodes: []string{}, IfDown: r.IfDown}
	holders, onDisk := 0, 0
	for _, id := range r.Holders {
		if slices.Contains(survivors, id) {
			holders++
			x.Nodes = append(x.Nodes, nodeName(id))
		}
	}
	for _, id := range r.OnDisk {
		if slices.Contains(survivors, id) {
			onDisk++
		}
	}
	// The page cache survives a process crash; only flushed data survives power loss.
	recoverable := len(r.Holders) > holders
	if power {
		recoverable = len(r.OnDisk) > onDisk
	}
	unreachable := len(unreachableReplicas(s)) > 0
	switch {
	case !r.Acknowledged:
		x.Fate = fateUnacked
	case r.InStore && holders == 0:
		x.Fate = fateOnlyStored
	case r.InStore:
		x.Fate = fateStored
	case !unreachable && !slices.ContainsFunc(s.Facts.Copies, func(c promise.Copy) bool { return c.Start <= r.From }):
		x.Fate = fateNoTier
	case r.IfDown == promise.FateLost && (recoverable || unreachable):
		x.Fate, uncertain = fateUnavailable, !recoverable
	case r.IfDown == promise.FateLost:
		x.Fate = fateLost
	case r.IfDown == promise.FateOffline:
		x.Fate = fateOffline
	case holders <= 1 && len(s.Replicas) > 1:
		x.Fate = fateSingle
	case onDisk >= min(2, len(s.Replicas)):
		x.Fate = fateSafe
	default:
		x.Fate = fateMemory
	}
	return x, uncertain
}

// unreachableReplicas returns the replicas of which it is unknown what they hold.
func unreachableReplicas(s *client.Safety) (ids []int32) {
	for _, c := range s.Replicas {
		if c.LogEnd < 0 || c.Excluded.Unknown() {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// describeSurvival summarizes the assessment for display.
func describeSurvival(s *client.Safety, down, survivors []int32, sums map[string]int64) (level, title, text string) {
	if n := sums[fateNoTier]; n > 0 {
		return levelCritical, thousands(n) + " acknowledged records are in neither tier", "Run cordwood tier check --repair."
	}
	if n := withoutIntactCopy(s); n > 0 {
		return levelCritical, thousands(n) + " acknowledged records are damaged on every reachable replica",
			"Keep all replicas, and follow cordwood health."
	}
	if len(down) == 0 {
		return describeCurrent(s, survivors, sums)
	}
	if s.HighWatermark < 0 {
		return levelInfo, "Unknown: no replica responds", "Retry in a moment."
	}
	nodes := joinAnd(nodeNames(down))
	blocked := ""
	if why := s.Facts.WhyOffline(down); why != "" {
		blocked = " Until a node is back nothing can be written: " + why + "."
	}
	switch {
	case sums[fateLost] > 0:
		return levelCritical, thousands(sums[fateLost]) + " acknowledged records would be lost permanently",
			"They were only in the memory of " + nodes + "." + blocked
	case sums[fateUnavailable] > 0:
		return levelCritical, fmt.Sprintf("%s acknowledged records would be lost, unless %s %s back", thousands(sums[fateUnavailable]), nodes,
			map[bool]string{true: "comes", false: "come"}[len(down) == 1]), "No remaining node has them." + blocked
	case sums[fateUncertain] > 0:
		return levelCritical, fmt.Sprintf("%s acknowledged records would be lost, unless %s still has them", thousands(sums[fateUncertain]),
			strings.ReplaceAll(joinAnd(nodeNames(unreachableReplicas(s))), " and ", " or ")), "It is unknown what it holds." + blocked
	case len(s.Facts.Missing) > 0:
		return describeMissing(s)
	case blocked != "" && s.Facts.WhyOffline(nil) != "":
		return levelCritical, "Writes are already blocked, with or without " + nodes, blocked[1:]
	case blocked != "":
		return levelWarning, "Nothing is lost, but nothing can be written without " + nodes, blocked[1:]
	case sums[fateSingle] > 0:
		return levelRisk, "Nothing is lost, but some records would have one replica", "A failed leader is replaced within a second."
	}
	text = "Writes continue."
	if slices.Contains(down, s.Leader) {
		text = "A new leader is elected within a second."
		if n := sums[fateUnacked]; n > 0 {
			text += " Producers retry " + thousands(n) + " unacknowledged records."
		}
	}
	return levelOK, "Nothing is lost without " + nodes, text
}

func describeMissing(s *client.Safety) (level, title, text string) {
	return levelCritical, "The leader lacks acknowledged records that are on " + joinAnd(nodeNames(s.Facts.Missing)),
		"Keep all replicas, and follow cordwood health."
}

// withoutIntactCopy counts the acknowledged records of which only damaged copies are known.
func withoutIntactCopy(s *client.Safety) (records int64) {
	for i := range s.Ranges {
		if r := &s.Ranges[i]; r.Acknowledged && len(r.Damaged) > 0 && len(r.Holders) == 0 && !r.InStore {
			records += r.End - r.From
		}
	}
	return records
}

// describeCurrent summarizes the state without assumed failures.
func describeCurrent(s *client.Safety, survivors []int32, sums map[string]int64) (level, title, text string) {
	const hint = "Click a node to simulate its failure."
	var failed, behind []int32
	var excluded []string
	for _, r := range s.Replicas {
		switch {
		case r.Excluded != nil:
			excluded = append(excluded, nodeName(r.ID)+" ("+r.Excluded.State+")")
		case !slices.Contains(survivors, r.ID):
			failed = append(failed, r.ID)
		case !r.InSync:
			behind = append(behind, r.ID)
		}
	}
	why, unreplicated := s.Facts.WhyOffline(nil), singleReplicaRecords(s, survivors)
	unavailable := sums[fateLost] + sums[fateUnavailable] + sums[fateUncertain]
	switch {
	case unavailable > 0:
		return levelCritical, thousands(unavailable) + " acknowledged records are on no reachable node", restartHint(failed) + hint
	case len(s.Facts.Missing) > 0:
		return describeMissing(s)
	case why != "":
		title = "Nothing can be written: " + why
		if s.Leader < 0 {
			title = "Offline: " + why
		}
		if unreplicated > 0 {
			text = thousands(unreplicated) + " acknowledged records are on one reachable node: do not stop it. "
		}
		return levelCritical, title, text + restartHint(failed) + hint
	case s.Leader < 0:
		return levelWarning, "Leader election in progress", "It normally completes within a second."
	case s.HighWatermark < 0:
		return levelInfo, "Unknown: no replica responds", "Retrying."
	case unreplicated > 0:
		return levelRisk, thousands(unreplicated) + " acknowledged records are on one replica", "Do not stop the node that has them. " + hint
	case len(excluded) > 0:
		return levelWarning, "Not a complete copy: " + joinAnd(excluded) + ". Keep the others running", hint
	case len(failed) > 0:
		return levelWarning, "Nothing is lost, but " + joinAnd(nodeNames(failed)) + isOrAre(len(failed)) + "down. Keep the others running", hint
	case len(behind) > 0:
		return levelWarning, "Nothing is lost, but " + joinAnd(nodeNames(behind)) + isOrAre(len(behind)) + "behind. Keep the others running", hint
	case slices.ContainsFunc(s.Ranges, func(r client.RangeSafety) bool { return len(r.Damaged) > 0 }):
		return levelWarning, "Nothing is lost, but a replica has damaged records. Keep the others running", hint
	case len(s.Replicas) == 1:
		return levelOK, "The replication factor is 1", hint
	}
	return levelOK, "Any one node can fail without data loss", hint
}

// singleReplicaRecords counts the acknowledged records of a replicated partition that only one surviving replica holds.
func singleReplicaRecords(s *client.Safety, survivors []int32) (records int64) {
	if len(s.Replicas) < 2 {
		return 0
	}
	for i := range s.Ranges {
		r := &s.Ranges[i]
		holders := 0
		for _, id := range r.Holders {
			if slices.Contains(survivors, id) {
				holders++
			}
		}
		if r.Acknowledged && holders == 1 && !r.InStore {
			records += r.End - r.From
		}
	}
	return records
}

func restartHint(failed []int32) string {
	if len(failed) == 0 {
		return ""
	}
	return "Start " + joinAnd(nodeNames(failed)) + " again. "
}
