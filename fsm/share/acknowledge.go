package share

import (
	"fmt"
	"slices"
	"time"
)

// Acknowledgement types, as on the wire.
const (
	Gap     int8 = 0 // the offset has no record
	Accept  int8 = 1
	Release int8 = 2
	Reject  int8 = 3
	Renew   int8 = 4
)

// Acknowledgement covers the offsets First to Last, inclusive. Types has one entry for all of them, or one for each.
type Acknowledgement struct {
	First, Last int64
	Types       []int8
}

// CheckAcknowledgements checks the form of one partition's acknowledgements. renews is the request's IsRenewAck.
func CheckAcknowledgements(acks []Acknowledgement, renews bool) error {
	for i, a := range acks {
		switch {
		case a.First > a.Last:
			return fmt.Errorf("%w: first offset %d is above last offset %d", ErrInvalidRequest, a.First, a.Last)
		case i > 0 && a.First < acks[i-1].Last:
			return fmt.Errorf("%w: offset %d follows offset %d", ErrInvalidRequest, a.First, acks[i-1].Last)
		case len(a.Types) == 0 || len(a.Types) > 1 && int64(len(a.Types)-1) != a.Last-a.First:
			return fmt.Errorf("%w: %d acknowledgement types for offsets %d to %d", ErrInvalidRequest, len(a.Types), a.First, a.Last)
		case slices.Min(a.Types) < Gap || slices.Max(a.Types) > Renew:
			return fmt.Errorf("%w: unknown acknowledgement type for offsets %d to %d", ErrInvalidRequest, a.First, a.Last)
		case !renews && slices.Contains(a.Types, Renew):
			return fmt.Errorf("%w: a renewal needs IsRenewAck", ErrInvalidRequest)
		}
	}
	return nil
}

// Acknowledge applies all of a member's acknowledgements or, with an error, none. They must have passed CheckAcknowledgements.
// Success may be reported only once Committed(sequence) is true.
func (p *Partition) Acknowledge(now time.Time, member string, acks []Acknowledgement) (sequence int64, err error) {
	p.Tick(now)
	for i, a := range acks {
		if i > 0 && a.First == acks[i-1].Last {
			return 0, fmt.Errorf("%w: offset %d is acknowledged twice", ErrRecordState, a.First)
		}
		if err := p.checkLocks(member, a); err != nil {
			return 0, err
		}
	}
	for _, a := range acks {
		for first := a.First; first <= a.Last; {
			kind, end := a.run(first)
			ranges := p.isolate(first, end)
			for i := range ranges {
				p.acknowledge(now, &ranges[i], kind)
			}
			first = end
		}
	}
	p.normalize()
	return p.sequence, nil
}

// checkLocks checks that member holds the offsets of a. Kafka ignores those below the start offset, and so confirms a late acknowledgement
// that has no effect: a reject without a dead letter, or the renewal of a lock that is gone.
func (p *Partition) checkLocks(member string, a Acknowledgement) error {
	switch {
	case a.First < p.start:
		return fmt.Errorf("%w: offset %d is already finished; the member's lock may have expired", ErrRecordState, a.First)
	case len(p.ranges) == 0:
		return fmt.Errorf("%w: no record is acquired", ErrRecordState)
	case a.Last >= p.end():
		return fmt.Errorf("%w: offset %d has not been delivered by this leader", ErrInvalidRequest, a.Last)
	case !p.settings.RenewEnabled && slices.Contains(a.Types, Renew):
		return fmt.Errorf("%w: the group's share.renew.acknowledge.enable is false", ErrRecordState)
	}
	for _, r := range p.ranges[p.search(a.First):] {
		if r.first > a.Last {
			break
		}
		if r.state != acquired || r.member != member {
			return fmt.Errorf("%w: the member does not hold offset %d; its lock may have expired", ErrRecordState, max(r.first, a.First))
		}
	}
	return nil
}

// run returns the type of the offset first, and the end of the consecutive offsets that have it.
func (a Acknowledgement) run(first int64) (kind int8, end int64) {
	if len(a.Types) == 1 {
		return a.Types[0], a.Last + 1
	}
	kind, end = a.Types[first-a.First], first+1
	for end <= a.Last && a.Types[end-a.First] == kind {
		end++
	}
	return kind, end
}

func (p *Partition) acknowledge(now time.Time, r *offsetRange, kind int8) {
	switch kind {
	case Gap:
		p.finish(r)
	case Accept:
		p.counts.Accepted += r.len()
		p.finish(r)
	case Release:
		p.counts.Released += r.len()
		p.retry(now, r)
	case Reject:
		p.counts.Rejected += r.len()
		p.giveUp(r, rejected)
	case Renew:
		r.deadline = now.Add(p.settings.LockDuration)
	}
}
