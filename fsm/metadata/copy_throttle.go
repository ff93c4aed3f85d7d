package metadata

import (
	"slices"

	"cordwood/logstore/record"
)

// CopyThrottle limits how fast a reassignment copies a partition to its new replicas. Values in an Image are immutable.
type CopyThrottle struct {
	Rate  int64 `json:"rate"`            // bytes per second; 0: no limit
	Bytes int64 `json:"bytes,omitempty"` // expected size of a replica
}

// check validates a throttle, which may be nil.
func (t *CopyThrottle) check(level int32) error {
	if t == nil {
		return nil
	}
	if err := CheckLevel(level, PartialFailureLevel); err != nil {
		return err
	}
	if t.Bytes < 0 {
		return reject(ErrInvalidRequest, "the size %d is negative", t.Bytes)
	}
	return checkRate(t.Rate)
}

// orNil returns nil for a throttle that limits nothing.
func (t *CopyThrottle) orNil() *CopyThrottle {
	if t == nil || t.Rate == 0 {
		return nil
	}
	return t
}

// changeThrottle replaces the throttle of a reassignment that is still copying. nil keeps it.
func (s *State) changeThrottle(old *Partition, t *CopyThrottle) {
	if t == nil || len(old.Adding) == 0 {
		return
	}
	next := old.clone()
	next.Throttle = t.orNil()
	s.commit(old, next, noDataLoss, bumpAlways)
}

// Copying reports whether a reassignment is copying the partition to a node whose replica does not count for commits yet. Only such a
// copy may be throttled or paused.
func (p *Partition) Copying(node int32) bool {
	return slices.Contains(p.Adding, node) && !slices.Contains(p.Replicas, node) && !slices.Contains(p.ISR, node)
}

// CopyThrottles returns the limit of each throttled copy to a node. A copy shares its rate with the others to the same node and with the
// others from the same leader, so no node sends or receives more than the highest rate.
func (i *Image) CopyThrottles(node int32) map[record.PartitionID]CopyThrottle {
	all := map[*Partition]CopyThrottle{}
	if op := i.RunningOperation(); op != nil && op.Rate > 0 {
		for k := range op.Active {
			if m := &op.Active[k]; i.Moving(m) {
				all[i.Partition(m.Partition)] = CopyThrottle{Rate: op.Rate, Bytes: m.Bytes}
			}
		}
	}
	i.throttled.Scan(func(key string, _ struct{}) bool {
		p := i.Partition(partitionOf(key))
		all[p] = *p.Throttle
		return true
	})
	if len(all) == 0 {
		return nil
	}
	sent, received := map[int32]int{}, 0
	for p := range all {
		for _, id := range p.Adding {
			if p.Copying(id) {
				sent[p.Leader]++
			}
		}
		if p.Copying(node) {
			received++
		}
	}
	shares := make(map[record.PartitionID]CopyThrottle, received)
	for p, t := range all {
		if p.Copying(node) {
			t.Rate = max(1, t.Rate/int64(max(received, sent[p.Leader])))
			shares[p.ID] = t
		}
	}
	return shares
}

// CopyRates returns the rates of CopyThrottles, in bytes per second.
func (i *Image) CopyRates(node int32) map[record.PartitionID]int64 {
	throttles := i.CopyThrottles(node)
	if throttles == nil {
		return nil
	}
	rates := make(map[record.PartitionID]int64, len(throttles))
	for id, t := range throttles {
		rates[id] = t.Rate
	}
	return rates
}
