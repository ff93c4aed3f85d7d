package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"cordwood/fsm/group"
	"cordwood/fsm/share"
)

// A diagnosis names maxKeyBlockers at most, and shows maxShownKeyBytes of each key.
const maxKeyBlockers, maxShownKeyBytes = 5, 60

// KeyBlocker is a record that later records with its key wait for, in a share group with share.delivery.order=key.
type KeyBlocker struct {
	Topic      string    `json:"topic"`
	Partition  int32     `json:"partition"`
	Offset     int64     `json:"offset"`
	Waiting    int64     `json:"waiting"` // among the records that have a slot
	State      string    `json:"state"`   // available, locked, backingOff, archiving or committing
	Deliveries int16     `json:"deliveries"`
	Member     group.Who `json:"member,omitzero"` // holds its lock
	// Key is absent if the user may not read the topic, or the record could not be read.
	Key *[]byte `json:"key,omitempty"`
}

// keyBlockers returns the records that block the most others, without their keys.
func (w *GroupDiagnosis) keyBlockers() (blockers []KeyBlocker) {
	for _, p := range w.Partitions {
		if p.Share.Order == nil {
			continue
		}
		for _, b := range p.Share.Order.Blockers {
			blocker := KeyBlocker{
				Topic: p.Topic, Partition: p.Partition, Offset: b.Offset, Waiting: b.Waiting, State: b.State, Deliveries: b.Deliveries,
				Member: group.Who{Member: b.Member},
			}
			if m := w.member(b.Member); m != nil {
				blocker.Member = m.identity()
			}
			blockers = append(blockers, blocker)
		}
	}
	slices.SortStableFunc(blockers, func(a, b KeyBlocker) int { return cmp.Compare(b.Waiting, a.Waiting) })
	return blockers[:min(len(blockers), maxKeyBlockers)]
}

// KeyText returns the beginning of the key in quotes, without control characters, or a dash if it is absent.
func (b *KeyBlocker) KeyText() string {
	if b.Key == nil {
		return "-"
	}
	if key := *b.Key; len(key) > maxShownKeyBytes {
		return fmt.Sprintf("%q...", key[:maxShownKeyBytes])
	}
	return fmt.Sprintf("%q", *b.Key)
}

// Doing says what the blocker itself waits for.
func (b *KeyBlocker) Doing() string {
	switch b.State {
	case share.BlockerLocked:
		return fmt.Sprintf("held by %s in delivery %d", Name(b.Member), b.Deliveries)
	case share.BlockerBackingOff:
		return fmt.Sprintf("backing off after delivery %d", b.Deliveries)
	case share.BlockerArchiving:
		return "waiting for its dead letter"
	case share.BlockerCommitting:
		return "finished, and not yet committed"
	case share.BlockerAvailable:
		return "waiting for a fetch"
	}
	return b.State
}

// waitingText counts the records that wait for their keys, as the end of a sentence.
func (w *GroupDiagnosis) waitingText() string {
	var waiting int64
	for _, p := range w.Partitions {
		if p.Share.Order != nil {
			waiting += p.Share.Order.Waiting
		}
	}
	if waiting == 0 {
		return ""
	}
	return "; " + Plural(waiting, "record waits", "records wait") + " for an earlier one with the same key"
}
