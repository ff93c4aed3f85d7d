package sim

import (
	"cordwood/fsm/group"
	"cordwood/logstore/record"
)

// settleGroups checks at the end that every request has a response, that the coordinator returns what was committed, and that each replica
// holds the same state of every group.
func (w *World) settleGroups(dead []int32) {
	until := func(what string, done func() bool) {
		for round := 0; !done(); round++ {
			if round > healRounds {
				w.fail("G2: no progress until %s:\n%s", what, w)
			}
			w.runHealthy(dead)
		}
	}
	until("every request has a response", func() bool { return len(w.groups.open) == 0 })
	for range 4 {
		w.now = w.now.Add(deleteRetention)
		for _, n := range w.nodes {
			w.compact(n)
		}
		w.runHealthy(dead)
	}
	for _, c := range w.groups.consumers {
		fetched := w.Counts["offset fetched"]
		until("group "+c.group+" gets its offset", func() bool {
			for _, n := range w.nodes {
				coordinates := n.id == w.partitionState().Leader && n.up() && n.groups.shard != nil
				if coordinates && !c.open.awaitsResponse() && w.Counts["offset fetched"] == fetched {
					w.fetchOffset(n, c)
				}
			}
			return w.Counts["offset fetched"] > fetched
		})
	}
	until("all logs are equal", w.healed)
	w.compareGroups()
}

// compareGroups compares the group state in the replicas' logs: compaction has left different records in each.
func (w *World) compareGroups() {
	var want []group.Standing
	for i, id := range w.partitionState().Replicas {
		if !w.node(id).up() {
			continue
		}
		core := group.NewShard(group.DefaultOptions())
		var rr record.RecordReader
		err := w.log(id).Replay(w.logEnd(id), func(h *record.Header, batch []byte) error {
			if h.IsControl() {
				return nil
			}
			for _ = rr.Reset(h, batch); rr.Next(); {
				if err := core.Replay(rr.Record.Key, rr.Record.Value); err != nil {
					return err
				}
			}
			return rr.Err()
		})
		if err != nil {
			w.fail("node %d cannot read its log: %v", id, err)
		}
		core.Loaded(group.Moment{Now: w.now, Wall: w.now.UnixMilli(), Image: w.groups.image})
		have, _ := core.Standings(1 << 20)
		for _, s := range have {
			for i := range s.Positions {
				s.Positions[i].Moved = 0 // a log that was compacted does not know the first commit of an offset
			}
		}
		if want == nil {
			want = have
		}
		if a, b := sprintf("%+v", want), sprintf("%+v", have); a != b {
			w.fail("G3: by the log of node %d the groups are %s, by that of replica %d %s", id, b, i, a)
		}
	}
}
