package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/dialect"
)

// NodeFacts is the process and disk status that a live node reports.
type NodeFacts struct {
	Node        int32
	Dir         string // its log directory
	Free, Total int64  // bytes of the disk; -1 unknown

	Told bool // whether the node reported the remaining fields; false on Apache Kafka
	dialect.NodeFacts
	clock span // how far its wall clock is ahead of ours
}

// span is a duration that is known within bounds.
type span struct{ lo, hi time.Duration }

func (s span) middle() time.Duration { return (s.lo + s.hi) / 2 }

// minus is the difference of two spans.
func (s span) minus(o span) span { return span{s.lo - o.hi, s.hi - o.lo} }

// atLeast is the difference that is certain, with its sign; 0 if there may be none.
func (s span) atLeast() time.Duration {
	switch {
	case s.lo > 0:
		return s.lo
	case s.hi < 0:
		return s.hi
	}
	return 0
}

// NodeFacts queries every live node for at most a second, and sorts the results by node id. An unreachable node is a Gap.
func (c *Client) NodeFacts(ctx context.Context, nodes []Node) []NodeFacts {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	var mu sync.Mutex
	var out []NodeFacts
	missed := func(id int32, err error) {
		c.gap(err, "the disk usage and status of node %d are unknown", id)
	}
	err := c.forEachNode(ctx, up(nodes), func(id int32) {
		if slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == id && n.lacksListener() }) {
			missed(id, errLacksListener)
			return
		}
		f, err := fetchNodeFacts(ctx, c.Broker(int(id)), id)
		if err != nil {
			missed(id, err)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		out = append(out, *f)
	})
	if err != nil {
		for _, n := range up(nodes) {
			missed(n.ID, err)
		}
	}
	slices.SortFunc(out, func(a, b NodeFacts) int { return int(a.Node - b.Node) })
	return out
}

// fetchNodeFacts queries one node, without listing its replicas.
func fetchNodeFacts(ctx context.Context, node kmsg.Requestor, id int32) (*NodeFacts, error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
	req.UnknownTags.Set(dialect.TagNodeFacts, nil)
	sent := time.Now()
	r, err := node.Request(ctx, req)
	received := time.Now()
	if err != nil {
		return nil, err
	}
	resp := r.(*kmsg.DescribeLogDirsResponse)
	if err := Refused("", resp.ErrorCode, nil); err != nil {
		return nil, err
	}
	if len(resp.Dirs) == 0 {
		return nil, fmt.Errorf("node %d names no log directory", id)
	}
	// Apache Kafka may have several: the fullest one stops it.
	d := slices.MinFunc(resp.Dirs, func(a, b kmsg.DescribeLogDirsResponseDir) int { return cmp.Compare(a.UsableBytes, b.UsableBytes) })
	f := &NodeFacts{Node: id, Dir: d.Dir, Free: d.UsableBytes, Total: d.TotalBytes}
	body, reported := dialect.Field(&resp.UnknownTags, dialect.TagNodeFacts)
	if !reported {
		return f, nil
	}
	if f.NodeFacts, err = dialect.DecodeNodeFacts(body); err != nil {
		return nil, err
	}
	f.Told = true
	now := time.UnixMicro(f.Now)
	f.clock = span{now.Sub(received), now.Sub(sent)}
	return f, nil
}

// aheadOf returns how far a node's clock is ahead of the median one, and whose that is. ok is false if there is no other.
func aheadOf(facts []NodeFacts, node int32) (ahead span, other int32, ok bool) {
	reported := slices.DeleteFunc(slices.Clone(facts), func(f NodeFacts) bool { return !f.Told })
	i := slices.IndexFunc(reported, func(f NodeFacts) bool { return f.Node == node })
	if i < 0 || len(reported) < 2 {
		return span{}, 0, false
	}
	nodeClock := reported[i].clock
	slices.SortStableFunc(reported, func(a, b NodeFacts) int { return cmp.Compare(a.clock.middle(), b.clock.middle()) })
	median := &reported[(len(reported)-1)/2]
	if median.Node == node { // it is the reference clock
		return span{}, node, true
	}
	return nodeClock.minus(median.clock), median.Node, true
}

// Bytes formats a size such as 41.2 GiB. Unknown ones are "-".
func Bytes(n int64) string {
	if n < 0 {
		return "-"
	}
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}
	size, u := float64(n), 0
	for ; size >= 1024 && u < len(units)-1; u++ {
		size /= 1024
	}
	if u == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", size, units[u])
}
