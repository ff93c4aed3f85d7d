package history

import (
	"errors"
	"fmt"
	"slices"
)

// limit bounds offsets and times, so that the sum of two does not overflow.
const limit = 1 << 61

// Validate reports whether Check can process the history: all keys, topics, types and numbers must be in range, and operations must be
// sorted by their ends. Histories from Read are valid.
func (h *History) Validate() error {
	err := h.Header.valid()
	for i := 0; err == nil && i < len(h.Ops); i++ {
		if err = h.Ops[i].valid(&h.Header); err == nil && i > 0 && h.Ops[i-1].End > h.Ops[i].End {
			err = errors.New("it ended before the preceding one")
		}
		if err != nil {
			err = fmt.Errorf("operation %d: %w", i, err)
		}
	}
	for i := 0; err == nil && i < len(h.Faults); i++ {
		err = h.Faults[i].valid()
	}
	for i := 0; err == nil && i < len(h.Losses); i++ {
		err = h.Losses[i].valid(&h.Header)
	}
	for i := 0; err == nil && i < len(h.Watermarks); i++ {
		err = h.Watermarks[i].valid(&h.Header)
	}
	for i := 0; err == nil && i < len(h.Copies); i++ {
		err = h.Copies[i].valid(&h.Header)
	}
	for i := 0; err == nil && i < len(h.Positions); i++ {
		err = h.Positions[i].valid(&h.Header)
	}
	for i := 0; err == nil && i < len(h.Shares); i++ {
		err = h.Shares[i].valid(&h.Header)
	}
	return err
}

func (h *Header) valid() error {
	if h.Version < 1 {
		return fmt.Errorf("unknown format version %d", h.Version)
	}
	for i := range h.Topics {
		t := &h.Topics[i]
		if err := t.valid(); err != nil {
			return fmt.Errorf("topic %q: %w", t.Name, err)
		}
	}
	for i, k := range h.Keys {
		if k.Topic < 0 || k.Topic >= len(h.Topics) || k.Partition < 0 {
			return fmt.Errorf("key %d: invalid topic %d or partition %d", i, k.Topic, k.Partition)
		}
	}
	return nil
}

func (t *Topic) valid() error {
	switch {
	case t.Replicas < 1 || t.MinISR < 1:
		return fmt.Errorf("invalid replicas %d or min.insync.replicas %d", t.Replicas, t.MinISR)
	case t.Retains < 0 || t.Retains > limit:
		return fmt.Errorf("invalid number of retained offsets %d", t.Retains)
	case t.Rule != "isr" && t.Rule != "quorum":
		return fmt.Errorf("unknown commit rule %q", t.Rule)
	case t.Durability != "memory" && t.Durability != "disk":
		return fmt.Errorf("unknown durability %q", t.Durability)
	}
	for _, acks := range []string{t.Acks, t.MinAcks} {
		if _, err := parseAcks(acks); err != nil {
			return err
		}
	}
	return nil
}

func (h *Header) hasKeys(keys ...int) error {
	for _, k := range keys {
		if k < 0 || k >= len(h.Keys) {
			return fmt.Errorf("unknown key %d of %d", k, len(h.Keys))
		}
	}
	return nil
}

func (o *Op) valid(h *Header) error {
	switch {
	case !slices.Contains([]Type{OK, Fail, Info}, o.Type):
		return fmt.Errorf("unknown type %q", o.Type)
	case !slices.Contains([]F{Send, Poll, Txn, Assign, Subscribe, Crash}, o.F):
		return fmt.Errorf("unknown operation %q", o.F)
	case o.Process < 0 || o.Start < 0 || o.End < o.Start || o.End > limit:
		return fmt.Errorf("invalid process %d or time from %d to %d", o.Process, o.Start, o.End)
	}
	for _, m := range o.Mops {
		if m.Send != nil && m.Poll != nil {
			return errors.New("a send and a poll in one entry")
		}
		if s := m.Send; s != nil {
			if s.Value < 1 || s.Offset < -1 || s.Offset > limit {
				return fmt.Errorf("invalid sent value %d or offset %d", s.Value, s.Offset)
			}
			if err := h.hasKeys(s.Key); err != nil {
				return err
			}
		}
		for _, s := range m.Poll {
			if s.Value < 0 || s.Offset < 0 || s.Offset > limit {
				return fmt.Errorf("invalid polled value %d or offset %d", s.Value, s.Offset)
			}
			if err := h.hasKeys(s.Key); err != nil {
				return err
			}
		}
	}
	return errors.Join(h.hasKeys(o.Keys...), h.hasKeys(o.Moved...))
}

func (f *Fault) valid() error {
	if f.Start < 0 || f.End < 0 || f.Start > limit || f.End > limit {
		return fmt.Errorf("invalid time of fault %q from %d to %d", f.Name, f.Start, f.End)
	}
	return nil
}

func (l *Loss) valid(h *Header) error {
	if l.From < 0 || l.To < l.From || l.At < 0 || l.At > limit {
		return fmt.Errorf("invalid loss of offsets %d to %d at time %d", l.From, l.To, l.At)
	}
	if l.Key == OffsetsKey || l.Key == DeadLettersKey {
		return nil
	}
	return h.hasKeys(l.Key)
}

func (w *Watermark) valid(h *Header) error {
	if w.Process < 0 || w.High < 0 || w.At < 0 || w.At > limit || w.High > limit {
		return fmt.Errorf("invalid high watermark %d of process %d at time %d", w.High, w.Process, w.At)
	}
	return h.hasKeys(w.Key)
}

func (p *Position) valid(h *Header) error {
	if p.Group < 0 || p.Offset < -1 || p.Offset > limit || p.Start < 0 || p.End < p.Start || p.End > limit ||
		!slices.Contains([]Type{OK, Fail, Info}, p.Type) {
		return fmt.Errorf("invalid position %d of group %d from time %d to %d", p.Offset, p.Group, p.Start, p.End)
	}
	return h.hasKeys(p.Key)
}

func (c *Copy) valid(h *Header) error {
	if c.Start < 0 || c.End < c.Start || c.High < 0 || c.End > limit || c.High > limit {
		return fmt.Errorf("invalid copy from offset %d to %d with high watermark %d", c.Start, c.End, c.High)
	}
	for _, b := range c.Batches {
		if b.Base < 0 || b.Last < b.Base || b.Last > limit {
			return fmt.Errorf("invalid batch from offset %d to %d", b.Base, b.Last)
		}
		if len(b.Offsets) > 0 && len(b.Offsets) != len(b.Values) {
			return fmt.Errorf("batch at offset %d has %d values and %d offsets of them", b.Base, len(b.Values), len(b.Offsets))
		}
	}
	return h.hasKeys(c.Key)
}
