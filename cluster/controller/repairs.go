package controller

import (
	"sync"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/control"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// repairHolds makes control.Repairs safe for concurrent use.
type repairHolds struct {
	mu      sync.Mutex // a leaf lock
	repairs control.Repairs
	logs    *loop.LogLimiter
}

func (h *repairHolds) note(image *metadata.Image, broker metadata.BrokerEpoch, unrepaired []record.PartitionID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.repairs.Note(image, broker, unrepaired)
}

func (h *repairHolds) acceptLoss(operation uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.repairs.AcceptLoss(operation)
}

// stalls returns why the active moves of an operation are held.
func (h *repairHolds) stalls(image *metadata.Image, op *metadata.Operation) (reasons []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range op.Active {
		if _, why := h.repairs.Holds(image, image.Partition(op.Active[i].Partition)); why != "" {
			reasons = append(reasons, why)
		}
	}
	return reasons
}

// heldForRepair reports whether the change of a partition must not complete yet, and logs why now and then.
func (t *term) heldForRepair(image *metadata.Image, id record.PartitionID) bool {
	h := &t.holds
	h.mu.Lock()
	held, why := h.repairs.Holds(image, image.Partition(id))
	due := false
	if why != "" {
		_, due = h.logs.Pass("held", time.Now())
	}
	h.mu.Unlock()
	if due {
		t.log.Warn("a reassignment waits for a repair", "reason", why)
	}
	return held
}
