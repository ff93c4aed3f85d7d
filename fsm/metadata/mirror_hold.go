package metadata

// A hold lets producers move to a mirror's topics before they are promoted. Produce then fails with a retriable error, so the producers
// buffer their records and send them after the promotion.
//
// Retries alone would not keep the order. A producer may have several batches in flight: if the promotion falls between the first and the
// second, the log would accept the second from a producer that it does not know, and then reject the first as out of order, for ever. So
// while such retries can arrive, an unknown producer must start at sequence 0 (RequiresSequenceZero). The second batch is then rejected
// too, and the producer sends both again in order.

const (
	// MaxHoldMillis bounds a hold. It is far above the delivery timeouts of producers.
	MaxHoldMillis = 60 * 60 * 1000
	// holdDrainMillis is how long after a hold the batches that it rejected may be retried: librdkafka's default message.timeout.ms.
	holdDrainMillis = 5 * 60 * 1000
)

// HoldMirror starts a hold of read-only topics of a mirror, or moves its deadline. Since metadata level 12.
type HoldMirror struct {
	Name    string    `json:"name"`
	Topics  []string  `json:"topics"`
	Millis  int64     `json:"millis"` // from Time on
	Time    int64     `json:"time"`
	Request RequestID `json:"request"`
}

// Kind implements Command.
func (*HoldMirror) Kind() Kind { return KindHoldMirror }

func (s *State) holdMirror(c *HoldMirror) error {
	m, err := s.mirror(c.Name)
	if err != nil {
		return err
	}
	if c.Millis <= 0 || c.Millis > MaxHoldMillis {
		return reject(ErrInvalidRequest, "a hold lasts 1 to %d ms", MaxHoldMillis)
	}
	for _, name := range c.Topics {
		if mt := m.Topics[name]; mt == nil || mt.Promoted {
			return reject(ErrUnknownTopic, "mirror %s has no read-only topic %s", c.Name, name)
		}
	}
	for _, name := range c.Topics {
		t := s.mutableTopic(m.Topics[name].ID)
		held := *t.Import
		held.HoldUntil = c.Time + c.Millis
		t.Import = &held
		s.pending.topics[t.ID] = struct{}{}
	}
	return nil
}

// Held reports whether a producer that finds the topic read-only should retry. It is false for nil.
func (i *Import) Held(now int64) bool {
	return i != nil && now < i.HoldUntil
}

// RequiresSequenceZero reports whether batches that a hold has rejected may still be retried. It is false for nil.
func (i *Import) RequiresSequenceZero(now int64) bool {
	if i == nil || i.HoldUntil == 0 {
		return false
	}
	end := i.HoldUntil
	if i.PromotedAt != 0 {
		end = min(end, i.PromotedAt)
	}
	return now < end+holdDrainMillis
}
