package logstore

import (
	"errors"
	"testing"
)

// Retention and DeleteRecords do not wait for compaction. A pass that loses its segments is aborted, and has not failed.
func TestDeletionAtAnyStepOfCompactionIsNoFailure(t *testing.T) {
	for deleteAt := 1; ; deleteAt++ {
		w := newCompactWorld(t, 1)
		for _, value := range []string{"1", "2", "3"} {
			w.set("a", value)
			w.seal()
		}
		w.cfg.SegmentBytes = 1 // segments are not merged, so that the first ones become empty
		w.log.SetConfig(w.cfg)
		w.log.SetHighWatermark(w.log.EndOffset())
		steps := 0
		_, err := w.log.Clean(w.now, func(int) error {
			steps++
			if steps != deleteAt {
				return nil
			}
			return w.log.RaiseStart(2)
		})
		if err != nil && !errors.Is(err, errLogChanged) {
			t.Errorf("deletion at step %d: %v", deleteAt, err)
		}
		if steps == 0 {
			t.Fatal("nothing was compacted")
		}
		if steps < deleteAt {
			return
		}
	}
}
