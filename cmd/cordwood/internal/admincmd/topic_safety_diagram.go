package admincmd

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/fsm/promise"
	"cordwood/transport/client"
)

// diagramWidth is the width of a replica's lane in characters; a range has at least minRangeWidth of them.
const (
	diagramWidth  = 48
	minRangeWidth = 3
)

// Fills of a lane.
const (
	onDisk       = "█"
	inMemory     = "▒"
	absent       = "·"
	unknownFill  = "?"
	damagedFill  = "X"
	divergedFill = "!"
)

// safetyDiagram draws one lane for each replica, and a table of what is lost if nodes die.
type safetyDiagram struct {
	*client.Safety
	ifDown []int32 // nodes assumed dead; empty: see scenarios
}

func (v *safetyDiagram) write(w io.Writer) {
	fmt.Fprintf(w, "%s/%d   commit %s, %s   leader %s (epoch %d)   HW %s\n",
		v.Topic, v.Partition, v.Rule, v.Facts.Durability, cli.NodeName(v.Leader), v.LeaderEpoch, cli.IntOrDash(v.HighWatermark))
	widths := v.widths()
	margin := v.margin()
	fmt.Fprintln(w, strings.Repeat(" ", margin)+v.axis(widths))
	for _, r := range v.Replicas {
		fmt.Fprintf(w, "%-*s%s  %s\n", margin, v.head(r), v.lane(r, widths), v.note(r))
	}
	if v.tiered() {
		_, _ = fmt.Fprintf(w, "%-*s%s  end %d\n", margin, storeHead, v.storeLane(widths), v.Facts.RemoteEnd)
	}
	if at := v.watermark(widths); at >= 0 {
		fmt.Fprintf(w, "%s▲ HW\n", strings.Repeat(" ", margin+at))
	}
	fmt.Fprintf(w, "%s on disk   %s in memory   %s not there%s\n\n", onDisk, inMemory, absent, v.faultLegend())
	v.writeOutcomes(w)
	v.writeExclusions(w)
	v.writeIntegrity(w)
}

func (v *safetyDiagram) faultLegend() (legend string) {
	if slices.ContainsFunc(v.Ranges, func(r client.RangeSafety) bool { return len(r.Damaged) > 0 }) {
		legend += "   " + damagedFill + " damaged"
	}
	if slices.ContainsFunc(v.Replicas, func(r client.ReplicaSafety) bool { return r.Excluded != nil && !r.Excluded.Unknown() }) {
		legend += "   " + divergedFill + " other records"
	}
	return legend
}

// writeExclusions writes which logs do not count, and why.
func (v *safetyDiagram) writeExclusions(w io.Writer) {
	for _, r := range v.Replicas {
		if e := r.Excluded; e != nil {
			why := cmp.Or(e.Detail, "its log diverges there")
			if e.State == client.ExcludedUnverified {
				why = "it is unknown whether its log matches the leader's"
			}
			_, _ = fmt.Fprintf(w, "node %d does not count from offset %d on: %s\n", r.ID, e.From, why)
		}
		if slices.Contains(v.Facts.Missing, r.ID) {
			_, _ = fmt.Fprintf(w, "node %d has acknowledged records that the leader lacks: see cordwood health\n", r.ID)
		}
	}
}

// writeIntegrity writes when each replica was last scrubbed, and its damaged ranges.
func (v *safetyDiagram) writeIntegrity(w io.Writer) {
	var scrubs, damage []string
	for _, r := range v.Replicas {
		scrubs = append(scrubs, fmt.Sprintf("node %d %s", r.ID, lastScrub(r.Integrity)))
		if r.Integrity == nil {
			continue
		}
		for _, d := range r.Integrity.Damaged {
			damage = append(damage, fmt.Sprintf("node %d: %s", r.ID, client.DescribeDamage(d)))
		}
		if r.Integrity.Truncated {
			damage = append(damage, fmt.Sprintf("node %d has further damaged ranges: its later records may not be intact", r.ID))
		}
	}
	for _, line := range append(damage, "last scrubbed: "+strings.Join(scrubs, ", ")) {
		_, _ = fmt.Fprintln(w, line)
	}
}

func lastScrub(integrity *client.ReplicaIntegrity) string {
	switch {
	case integrity == nil:
		return "unknown"
	case integrity.Scrubbed == 0:
		return "never"
	}
	return time.UnixMilli(integrity.Scrubbed).UTC().Format(time.RFC3339)
}

const storeHead = "store"

// tiered reports whether the object store has any of the records.
func (v *safetyDiagram) tiered() bool { return v.Facts.RemoteEnd > v.Facts.LogStart }

func (v *safetyDiagram) storeLane(widths []int) string {
	var b strings.Builder
	for i, r := range v.Ranges {
		fill := absent
		if r.InStore {
			fill = onDisk
		}
		b.WriteString(strings.Repeat(fill, widths[i]))
	}
	return b.String() + "|"
}

// holders names the nodes that have a range, and the object store.
func holders(r client.RangeSafety) string {
	switch {
	case !r.InStore:
		return client.IDList(r.Holders)
	case len(r.Holders) == 0:
		return "only the store"
	}
	return client.IDList(r.Holders) + " and the store"
}

// head names a replica.
func (v *safetyDiagram) head(r client.ReplicaSafety) string {
	s := fmt.Sprintf("%d", r.ID)
	if r.ID == v.Leader {
		s += " L"
	}
	if r.InSync {
		s += " sync"
	}
	return s
}

func (v *safetyDiagram) margin() int {
	m := 0
	if v.tiered() {
		m = len(storeHead)
	}
	for _, r := range v.Replicas {
		m = max(m, len(v.head(r)))
	}
	return m + 2
}

// widths shares the lane among the ranges: by the logarithm of their lengths, so that the newest records, which are few,
// can be seen beside the old ones.
func (v *safetyDiagram) widths() []int {
	var weights []float64
	sum := 0.0
	for _, r := range v.Ranges {
		x := math.Log2(float64(r.End-r.From) + 1)
		weights = append(weights, x)
		sum += x
	}
	spare := max(0, diagramWidth-minRangeWidth*len(weights))
	var out []int
	for _, x := range weights {
		out = append(out, minRangeWidth+int(float64(spare)*x/sum))
	}
	return out
}

// axis writes the first offset of each range above it, where there is room.
func (v *safetyDiagram) axis(widths []int) string {
	var b strings.Builder
	at, free := 0, 0
	put := func(offset int64) {
		if s := fmt.Sprint(offset); at >= free {
			b.WriteString(strings.Repeat(" ", at-b.Len()) + s)
			free = at + len(s) + 1
		}
	}
	for i, r := range v.Ranges {
		put(r.From)
		at += widths[i]
	}
	if n := len(v.Ranges); n > 0 {
		put(v.Ranges[n-1].End)
	} else {
		put(v.Facts.LogStart)
	}
	return b.String()
}

func (v *safetyDiagram) lane(r client.ReplicaSafety, widths []int) string {
	var b strings.Builder
	for i, records := range v.Ranges {
		fill := absent
		switch {
		case r.LogEnd < 0:
			fill = unknownFill
		case r.Excluded.Unknown() && records.From >= r.CopyEnd():
			fill = unknownFill
		case r.CopyEnd() <= records.From && records.From < r.LogEnd:
			fill = divergedFill
		case slices.Contains(records.Damaged, r.ID):
			fill = damagedFill
		case slices.Contains(records.OnDisk, r.ID):
			fill = onDisk
		case slices.Contains(records.Holders, r.ID):
			fill = inMemory
		}
		b.WriteString(strings.Repeat(fill, widths[i]))
	}
	return b.String() + "|"
}

// note is the text behind a lane.
func (v *safetyDiagram) note(r client.ReplicaSafety) string {
	if r.LogEnd < 0 {
		return "no response"
	}
	s := fmt.Sprintf("end %d  on disk %s", r.LogEnd, cli.IntOrDash(r.Flushed))
	if r.Excluded != nil {
		s += "  " + r.Excluded.State
	} else if behind := v.furthest() - r.LogEnd; behind > 0 {
		s += fmt.Sprintf("  %d behind", behind)
	}
	if v.Rule.ElectBy() == metadata.RuleQuorum && !r.Trusted {
		s += "  untrusted: cannot vote until the leader certifies it"
	}
	return s
}

func (v *safetyDiagram) furthest() int64 {
	end := int64(0)
	for _, r := range v.Replicas {
		end = max(end, r.CopyEnd())
	}
	return end
}

// watermark is the position of the high watermark on the lane; -1 if it is not there.
func (v *safetyDiagram) watermark(widths []int) int {
	at := 0
	for i, r := range v.Ranges {
		if r.From == v.HighWatermark {
			return at
		}
		if at += widths[i]; r.End == v.HighWatermark {
			return at
		}
	}
	return -1
}

// scenarios returns the sets of failed nodes to evaluate: those of --if-down, else the leader, and the leader with the likely next leader.
func (v *safetyDiagram) scenarios() [][]int32 {
	if len(v.ifDown) > 0 {
		return [][]int32{v.ifDown}
	}
	var order []int32
	if v.Leader >= 0 {
		order = append(order, v.Leader)
	}
	for _, wantSync := range []bool{true, false} {
		for _, r := range v.Replicas {
			if r.ID != v.Leader && r.InSync == wantSync {
				order = append(order, r.ID)
			}
		}
	}
	var sets [][]int32
	for n := 1; n <= min(2, len(order)); n++ {
		sets = append(sets, order[:n])
	}
	return sets
}

// writeOutcomes writes what happens to each range.
func (v *safetyDiagram) writeOutcomes(w io.Writer) {
	sets := v.scenarios()
	fmt.Fprint(w, "RECORDS\tON NODES\tON DISK OF")
	for _, down := range sets {
		fmt.Fprintf(w, "\tIF %s", ifDied(down))
	}
	fmt.Fprintln(w, "\tIF ALL LOSE POWER NOW")
	uncommitted := int64(0)
	why := map[string]bool{}
	var reasons []string
	for _, r := range v.Ranges {
		if !r.Acknowledged {
			uncommitted += r.End - r.From
		}
		fmt.Fprintf(w, "%d..%d\t%s\t%s", r.From, r.End-1, holders(r), client.IDList(r.OnDisk))
		for _, down := range sets {
			fate := v.FateIfDown(r, down)
			text := string(fate)
			if fate == promise.FateOffline {
				text += " (*)"
				if reason := fmt.Sprintf("if %s: %s", strings.ToLower(ifDied(down)), v.whyOffline(down)); !why[reason] {
					why[reason] = true
					reasons = append(reasons, reason)
				}
			}
			fmt.Fprintf(w, "\t%s", text)
		}
		fmt.Fprintf(w, "\t%s\n", v.powerText(r))
	}
	for _, reason := range reasons {
		fmt.Fprintf(w, "(*) %s\n", reason)
	}
	what := "uncommitted"
	if v.Leader < 0 { // the high watermark is what some replica remembers
		what = "not known to be committed"
	}
	fmt.Fprintf(w, "%s: %s\n", what, cli.Count(int(uncommitted), "record"))
}

func (v *safetyDiagram) whyOffline(down []int32) string {
	return cmp.Or(v.Facts.WhyOffline(down), "only a node that is down may have an intact copy")
}

func ifDied(down []int32) string {
	if len(down) == 1 {
		return fmt.Sprintf("%d DIES", down[0])
	}
	var words []string
	for _, id := range down {
		words = append(words, fmt.Sprint(id))
	}
	return strings.Join(words[:len(words)-1], ", ") + " AND " + words[len(words)-1] + " DIE"
}

func (v *safetyDiagram) powerText(r client.RangeSafety) string {
	switch v.FateIfPowerLost(r) {
	case promise.FateSafe:
		return "safe"
	case promise.FateOffline:
		if r.InStore {
			return "in the store, unsafe election"
		}
		return "on disk of " + client.IDList(r.OnDisk) + ", unsafe election"
	}
	return "lost"
}
