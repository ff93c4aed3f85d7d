package share

// Status summarizes a share-partition for operators. Its numbers count offsets.
type Status struct {
	StartOffset int64
	Finished    int64 // above StartOffset
	Acquired    int64
	BackingOff  int64
	Archiving   int64
	Retrying    int64 // will be delivered again after a failed delivery, or are being

	OldestDeliveries int16  // of the record at StartOffset
	OldestMember     string // holds its lock

	Locks   map[string]int64 // by member
	AtLimit bool             // no slot is free
}

// Status returns the current summary.
func (p *Partition) Status() Status {
	s := Status{StartOffset: p.start, Archiving: p.archiving, AtLimit: p.freeSlots() == 0}
	if len(p.ranges) > 0 {
		s.OldestDeliveries, s.OldestMember = p.ranges[0].deliveries, p.ranges[0].member
	}
	for _, r := range p.ranges {
		switch r.state {
		case finished:
			s.Finished += r.len()
		case backingOff:
			s.BackingOff += r.len()
		case acquired:
			s.Acquired += r.len()
			if s.Locks == nil {
				s.Locks = map[string]int64{}
			}
			s.Locks[r.member] += r.len()
		case available, rejected, exhausted:
		}
		if r.undelivered() && r.deliveries > 0 || r.state == acquired && r.deliveries > 1 {
			s.Retrying += r.len()
		}
	}
	return s
}
