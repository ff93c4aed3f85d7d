package control

import (
	"fmt"
	"slices"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

const (
	stallAfter = 30 * time.Second // without progress, if no cause is known
	maxStalls  = 10               // reasons that are reported
)

// Progress is the state of an operation, for display.
type Progress struct {
	Done, Total metadata.Tally // Done.Bytes includes partial copies
	Left        time.Duration  // estimate for the remaining moves; negative if unknown
	Stalls      []string       // why moves, or the whole operation, wait
}

// sample is the progress at one time.
type sample struct {
	at   time.Time
	done metadata.Tally
	rate int64 // the throttle
}

// copyProgress records when the added replicas of a move last changed their size, and whether they gain on the leader.
type copyProgress struct {
	bytes int64
	since time.Time

	lag        int64     // in bytes, at lagAt
	lagAt      time.Time // zero if the lag is unknown
	notGaining bool      // the lag did not fall in the stallAfter before lagAt
}

// observeSize records the total size of the added replicas.
func (c *copyProgress) observeSize(bytes int64, now time.Time) {
	if c.since.IsZero() || bytes != c.bytes {
		c.bytes, c.since = bytes, now
	}
}

// observeLag records how many bytes they lack. Nodes report their sizes at different times, so only lags far apart are compared.
func (c *copyProgress) observeLag(lag int64, now time.Time) {
	switch {
	case c.lagAt.IsZero():
		c.lag, c.lagAt = lag, now
	case now.Sub(c.lagAt) >= stallAfter:
		c.notGaining = lag >= c.lag
		c.lag, c.lagAt = lag, now
	}
}

func (r *run) stall(reasons ...string) {
	for _, why := range reasons {
		if len(r.stalls) < maxStalls && !slices.Contains(r.stalls, why) {
			r.stalls = append(r.stalls, why)
		}
	}
}

// watchCopies reports the active moves that do not advance.
func (r *run) watchCopies(image *metadata.Image, active []metadata.PlannedMove, usage Usage, now time.Time) {
	copies := make(map[record.PartitionID]copyProgress, len(active))
	for i := range active {
		m := &active[i]
		p, added := image.Partition(m.Partition), m.Added()
		var bytes int64
		for _, id := range added {
			bytes += usage[id].Sizes[m.Partition]
		}
		c := r.copies[m.Partition]
		c.observeSize(bytes, now)
		if size, reported := usage[p.Leader].Sizes[m.Partition]; reported {
			c.observeLag(size*int64(len(added))-bytes, now)
		}
		copies[m.Partition] = c
		behind := slices.IndexFunc(added, func(id int32) bool { return awaitsCatchUp(image, p, id) })
		if why := whyNotCopying(image, m); why != "" {
			r.stall(why)
		} else if i := slices.IndexFunc(added, func(id int32) bool { return usage[id].Paused }); i >= 0 {
			r.stall(noRoom(added[i]))
		} else if now.Sub(c.since) >= stallAfter {
			r.stall(whyNoProgress(image, p, m, usage))
		} else if behind >= 0 && c.notGaining {
			r.stall(fmt.Sprintf("node %d copies %s no faster than producers write to it: check its link, disk and replication throttles",
				added[behind], partitionName(image, p)))
		}
	}
	r.copies = copies
}

// awaitsCatchUp reports whether a reassignment still waits for an added replica to catch up.
func awaitsCatchUp(image *metadata.Image, p *metadata.Partition, added int32) bool {
	if p.Rule == metadata.RuleQuorum {
		return !metadata.Trusted(p, added, image.Broker)
	}
	return !slices.Contains(p.ISR, added)
}

func whyNoProgress(image *metadata.Image, p *metadata.Partition, m *metadata.PlannedMove, usage Usage) string {
	for _, id := range m.To {
		if !image.Broker(id).MayLead() {
			return nodeDown(id)
		}
		if u, reported := usage[id]; reported && u.Room == 0 && !slices.Contains(m.From, id) {
			return noRoom(id)
		}
	}
	return fmt.Sprintf("%s has not advanced for %s: leader %d, ISR %v, target %v", partitionName(image, p), stallAfter, p.Leader, p.ISR, m.To)
}

// copied returns how many bytes of a move a node has.
func copied(m *metadata.PlannedMove, node int32, usage Usage) int64 {
	return min(m.Bytes, usage[node].Sizes[m.Partition])
}

func doneOf(image *metadata.Image, op *metadata.Operation, usage Usage) metadata.Tally {
	done := op.Done
	for i := range op.Active {
		m := &op.Active[i]
		if !image.Moving(m) {
			done.Add(*m)
			continue
		}
		for _, id := range m.Added() {
			done.Bytes += copied(m, id, usage)
		}
	}
	return done
}

// Stalls returns why moves waited in the last call of Next. The slice must not be changed.
func (b *Balancer) Stalls() []string { return b.run.stalls }

// Progress describes the latest operation of an image, which must have one.
func (b *Balancer) Progress(image *metadata.Image, usage Usage, now time.Time) Progress {
	op := image.LatestOperation()
	p := Progress{Done: doneOf(image, op, usage), Total: metadata.Tally{
		Moves: op.Done.Moves + op.Later.Moves, Bytes: op.Done.Bytes + op.Later.Bytes,
	}}
	p.Total.Add(op.Active...)
	p.Total.Add(op.Pending...)
	if op.State != metadata.OperationRunning {
		return p
	}
	p.Left = -1
	if b.run.id != op.ID {
		return p
	}
	p.Stalls = slices.Clone(b.run.stalls)
	if first := b.run.first; len(p.Stalls) == 0 && first.rate == op.Rate {
		observed := pace{elapsed: now.Sub(first.at), did: difference(p.Done, first.done), rate: op.Rate}
		throttled := CopyTime(image, slices.Concat(op.Active, op.Pending), usage, op.Rate)
		p.Left = observed.timeFor(difference(p.Total, p.Done), throttled)
	}
	return p
}

func difference(a, b metadata.Tally) metadata.Tally {
	return metadata.Tally{Moves: a.Moves - b.Moves, Bytes: a.Bytes - b.Bytes}
}

// CopyTime returns how long the busiest node needs for its part of the moves at a rate. It is negative without a rate.
func CopyTime(image *metadata.Image, moves []metadata.PlannedMove, usage Usage, rate int64) time.Duration {
	if rate == 0 {
		return -1
	}
	sent, received, most := map[int32]int64{}, map[int32]int64{}, int64(0)
	for i := range moves {
		m := &moves[i]
		p := image.Partition(m.Partition)
		if p == nil {
			continue
		}
		for _, id := range m.Added() {
			left := m.Bytes - copied(m, id, usage)
			sent[p.Leader] += left
			received[id] += left
			most = max(most, sent[p.Leader], received[id])
		}
	}
	return seconds(float64(most) / float64(rate))
}

// seconds converts without overflow.
func seconds(s float64) time.Duration { return time.Duration(min(s, 1e9) * float64(time.Second)) }
