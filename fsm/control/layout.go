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
}

// Room returns how many bytes a plan may add to a disk. It keeps 5 % of the disk free, and twice the space at which the node rejects
// produce requests.
func Room(free, total, diskStop int64) int64 { return max(0, free-max(total/20, 2*diskStop)) }

// PartitionLoad is a partition as the planner sees it.
type PartitionLoad struct {
	ID       record.PartitionID
	Topic    string
	Replicas []int32 // preferred leader first
	Bytes    int64   // of one replica
	Fixed    bool    // it cannot be moved now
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
}

// host is a node while a plan is computed.
type host struct{ NodeLoad }

// part is a partition while a plan is computed.
type part struct {
	*PartitionLoad
	on []*host // preferred leader first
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
		h := &host{NodeLoad: n}
		byID[n.ID], pl.hosts = h, append(pl.hosts, h)
		if n.Eligible {
			pl.eligible = append(pl.eligible, h)
		}
		pl.meanBytes += float64(n.Bytes)
		pl.meanReplicas += float64(n.Replicas)
		pl.meanLeaders += float64(n.Leaders)
	}
	n := float64(max(1, len(pl.eligible)))
	pl.meanBytes, pl.meanReplicas, pl.meanLeaders = pl.meanBytes/n, pl.meanReplicas/n, pl.meanLeaders/n
	for i := range l.Partitions {
		p := &part{PartitionLoad: &l.Partitions[i]}
		for _, id := range p.Replicas {
			if byID[id] == nil { // a client reads nodes and partitions at different times
				byID[id] = &host{NodeLoad: NodeLoad{ID: id}}
			}
			p.on = append(p.on, byID[id])
		}
		if i == 0 || l.Partitions[i-1].Topic != p.Topic {
			pl.topics = append(pl.topics, nil)
		}
		last := len(pl.topics) - 1
		pl.parts, pl.topics[last] = append(pl.parts, p), append(pl.topics[last], p)
	}
	return pl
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
	h.Replicas, h.Bytes, h.Room = h.Replicas+1, h.Bytes+p.Bytes, h.Room-p.Bytes
}

// lose removes a replica. One that exists today does not make room, so that the moves of a plan fit in any order.
func (h *host) lose(p *part) {
	h.Replicas, h.Bytes = h.Replicas-1, h.Bytes-p.Bytes
	if !slices.Contains(p.Replicas, h.ID) {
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

// isNew reports whether h neither has nor had a replica of p.
func (p *part) isNew(h *host) bool {
	return !slices.Contains(p.on, h) && !slices.Contains(p.Replicas, h.ID)
}

// accepts reports whether h may get a replica of p.
func (h *host) accepts(p *part) bool { return h.Eligible && h.Room > p.Bytes && p.isNew(h) }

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

// mayMove reports whether a replica can move without concentrating its partition in a rack.
func (pl *placer) mayMove(p *part, src, dst *host) bool {
	return !p.Fixed && slices.Contains(p.on, src) && dst.accepts(p) && pl.crowding(p, dst, src) <= pl.crowding(p, src, src)
}

// pressure is how much a replica of p on h adds to the squared relative loads. Large partitions go by bytes, small ones by replicas.
func (pl *placer) pressure(p *part, h *host) float64 {
	bytes, replicas := max(1, pl.meanBytes), max(1, pl.meanReplicas)
	return float64(p.Bytes)*float64(h.Bytes)/(bytes*bytes) + float64(h.Replicas)/(replicas*replicas)
}

// bestHost returns the node for another replica of p, or nil: the least loaded one in the least used rack. leaving may be nil.
func (pl *placer) bestHost(p *part, leaving *host) (best *host) {
	for _, h := range pl.eligible {
		if !h.accepts(p) {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(pl.crowding(p, h, leaving), pl.crowding(p, best, leaving)),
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
