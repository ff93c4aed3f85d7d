package control

import (
	"cmp"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// NodeLoad is a node as the planner sees it. The totals include partitions that the Layout does not list.
type NodeLoad struct {
	ID       int32
	Rack     string
	Replicas int
	Leaders  int   // partitions that prefer it
	Bytes    int64 // of its replicas
	Room     int64 // bytes that it may receive; see Room
	Eligible bool  // it is alive and stays, so it may get replicas
	NodeLimits
}

// PartitionLoad is a partition as the planner sees it.
type PartitionLoad struct {
	ID       record.PartitionID
	Topic    string
	Replicas []int32 // preferred leader first
	Bytes    int64   // of one replica
	Fixed    bool    // it cannot be moved now

	LeaderRacks metadata.LeaderRacks // of its topic
}

// Layout is the input of the planner. Its methods do not change it, and equal layouts yield equal plans.
type Layout struct {
	Nodes      []NodeLoad
	Partitions []PartitionLoad // those of a topic are adjacent
}

// Placement is the output of the planner.
type Placement struct {
	Moves []metadata.PlannedMove
	Nodes []NodeLoad // after the moves, in the order of Layout.Nodes
	// Later counts the moves of a balance that need the disk space which Moves free.
	Later metadata.Tally
}

// host is a node while a plan is computed.
type host struct {
	NodeLoad
	weight float64 // its capacity relative to the mean
	freed  int64   // bytes of today's replicas that it gives up
}

// part is a partition while a plan is computed.
type part struct {
	*PartitionLoad
	on      []*host // preferred leader first
	settled []*host // on, before the current phase of a balance
}

func (p *part) changed() bool {
	return !slices.EqualFunc(p.on, p.Replicas, func(h *host, id int32) bool { return h.ID == id })
}

// placer is a Layout that is being changed.
type placer struct {
	hosts    []*host
	eligible []*host
	parts    []*part
	topics   [][]*part
	racked   bool // every node names a rack

	// Means over the eligible nodes.
	meanBytes, meanReplicas, meanLeaders float64
}

func newPlacer(l *Layout) *placer {
	pl := &placer{racked: !slices.ContainsFunc(l.Nodes, func(n NodeLoad) bool { return n.Rack == "" })}
	byID := map[int32]*host{}
	for _, n := range l.Nodes {
		h := &host{NodeLoad: n, weight: 1}
		byID[n.ID], pl.hosts = h, append(pl.hosts, h)
		if n.Eligible {
			pl.eligible = append(pl.eligible, h)
		}
		pl.meanBytes += float64(n.Bytes)
		pl.meanReplicas += float64(n.Replicas)
		pl.meanLeaders += float64(n.Leaders)
	}
	weighByCapacity(pl.eligible)
	n := float64(max(1, len(pl.eligible)))
	pl.meanBytes, pl.meanReplicas, pl.meanLeaders = pl.meanBytes/n, pl.meanReplicas/n, pl.meanLeaders/n
	for i := range l.Partitions {
		p := &part{PartitionLoad: &l.Partitions[i]}
		for _, id := range p.Replicas {
			if byID[id] == nil { // a client reads nodes and partitions at different times
				byID[id] = &host{NodeLoad: NodeLoad{ID: id}, weight: 1}
			}
			p.on = append(p.on, byID[id])
		}
		p.settled = slices.Clone(p.on)
		if i == 0 || l.Partitions[i-1].Topic != p.Topic {
			pl.topics = append(pl.topics, nil)
		}
		last := len(pl.topics) - 1
		pl.parts, pl.topics[last] = append(pl.parts, p), append(pl.topics[last], p)
	}
	return pl
}

// weighByCapacity sets the weights. They stay equal unless every capacity is known.
func weighByCapacity(hosts []*host) {
	sum := 0.0
	for _, h := range hosts {
		if h.Capacity <= 0 {
			return
		}
		sum += float64(h.Capacity)
	}
	for _, h := range hosts {
		h.weight = float64(h.Capacity) * float64(len(hosts)) / sum
	}
}

// placement returns the difference from the layout.
func (pl *placer) placement() (out Placement) {
	for _, p := range pl.parts {
		if !p.changed() {
			continue
		}
		m := metadata.PlannedMove{Partition: p.ID, From: p.Replicas, Bytes: p.Bytes}
		for _, h := range p.on {
			m.To = append(m.To, h.ID)
		}
		out.Moves = append(out.Moves, m)
	}
	for _, h := range pl.hosts {
		out.Nodes = append(out.Nodes, h.NodeLoad)
	}
	return out
}

func (h *host) gain(p *part) {
	h.Replicas, h.Bytes = h.Replicas+1, h.Bytes+p.Bytes
	if slices.Contains(p.Replicas, h.ID) {
		h.freed -= p.Bytes
	} else {
		h.Room -= p.Bytes
	}
}

// lose removes a replica. One that exists today does not make room, so that the moves of a plan fit in any order.
func (h *host) lose(p *part) {
	h.Replicas, h.Bytes = h.Replicas-1, h.Bytes-p.Bytes
	if slices.Contains(p.Replicas, h.ID) {
		h.freed += p.Bytes
	} else {
		h.Room += p.Bytes
	}
}

// move gives src's position among the replicas to dst.
func (p *part) move(src, dst *host) {
	i := slices.Index(p.on, src)
	p.on[i] = dst
	src.lose(p)
	dst.gain(p)
	if i == 0 {
		src.Leaders--
		dst.Leaders++
	}
}

// isNew reports whether h has no replica of p, and had none when the phase began.
func (p *part) isNew(h *host) bool {
	return !slices.Contains(p.on, h) && !slices.Contains(p.settled, h)
}

// accepts reports whether h may get a replica of p.
func (h *host) accepts(p *part) bool { return h.Eligible && h.Room > p.Bytes && p.isNew(h) }

// reluctance is 1 if h should get a replica of p only as a last resort, else 0.
func (h *host) reluctance(p *part) int {
	if h.Welcomes(p.Bytes) {
		return 0
	}
	return 1
}

// crowding counts the replicas of p in h's rack, except the one on without. A node without a rack shares none, so that it does not turn off
// the rack limits of the others.
func (pl *placer) crowding(p *part, h, without *host) (n int) {
	for _, other := range p.on {
		if h.Rack != "" && other != without && other.Rack == h.Rack {
			n++
		}
	}
	return n
}

// mayMove reports whether a replica can move to a node that welcomes it, without concentrating its partition in a rack.
func (pl *placer) mayMove(p *part, src, dst *host) bool {
	return !p.Fixed && slices.Contains(p.on, src) && dst.accepts(p) && dst.Welcomes(p.Bytes) &&
		pl.crowding(p, dst, src) <= pl.crowding(p, src, src)
}

// pressure is how much a replica of p on h adds to the squared relative loads. Large partitions go by bytes, small ones by replicas.
func (pl *placer) pressure(p *part, h *host) float64 {
	bytes, replicas := max(1, pl.meanBytes), max(1, pl.meanReplicas)
	size := float64(p.Bytes)
	return (size*(bytesOf(h)+size/2)/(bytes*bytes) + (replicasOf(h)+0.5)/(replicas*replicas)) / h.weight
}

// bestHost returns the node for another replica of p, or nil: in the least used rack, the least loaded one of those that welcome it, else
// of the others. Before the load comes a rack that should lead. leaving may be nil.
func (pl *placer) bestHost(p *part, leaving *host) (best *host) {
	for _, h := range pl.eligible {
		if !h.accepts(p) {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(pl.crowding(p, h, leaving), pl.crowding(p, best, leaving)),
			cmp.Compare(h.reluctance(p), best.reluctance(p)), cmp.Compare(p.bestRankWith(h, leaving), p.bestRankWith(best, leaving)),
			cmp.Compare(pl.pressure(p, h), pl.pressure(p, best))) < 0 {
			best = h
		}
	}
	return best
}

// largestFirst returns the partitions by descending size, since small ones are easier to fit in at the end.
func largestFirst(parts []*part) []*part {
	return slices.SortedStableFunc(slices.Values(parts), func(a, b *part) int { return cmp.Compare(b.Bytes, a.Bytes) })
}
