package scenarios

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// How long a transaction waits for a frozen node depends on the request that meets the freeze. After a Produce request has timed out,
// franz-go refreshes its metadata. After an EndTxn request, it tries the same coordinator again. Left to chance, the two builds of a
// comparison would often measure different cases. So each case has a client of its own, which is held just before that request until the
// node is frozen.

// FranzInEndTxn names the transactional client that meets a frozen node with its EndTxn request.
const FranzInEndTxn = Franz + " in EndTxn"

// transactionHold stops a transactional client once, before a request.
type transactionHold struct {
	before   kmsg.Key
	armed    atomic.Bool
	reached  chan struct{}
	released chan struct{}
}

func newTransactionHold(before kmsg.Key) *transactionHold {
	return &transactionHold{before: before, reached: make(chan struct{}), released: make(chan struct{})}
}

// pass returns when the client may send a request.
func (h *transactionHold) pass(ctx context.Context, request kmsg.Key) {
	if request != h.before || !h.armed.Load() {
		return
	}
	h.armed.Store(false)
	close(h.reached)
	select {
	case <-h.released:
	case <-ctx.Done():
	}
}

// whileHeld calls fault once all clients wait at their holds, and then releases them.
func whileHeld(ctx context.Context, holds []*transactionHold, fault func() error) error {
	ctx, cancel := context.WithTimeout(ctx, eventTimeout)
	defer cancel()
	for _, h := range holds {
		h.armed.Store(true)
		defer close(h.released)
	}
	for _, h := range holds {
		select {
		case <-h.reached:
		case <-ctx.Done():
			return fmt.Errorf("no transaction has reached its %s request: %w", h.before.Name(), ctx.Err())
		}
	}
	return fault()
}
