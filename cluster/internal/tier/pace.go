package tier

import (
	"context"
	"sync"
	"time"

	"cordwood/cluster/loop"
	"cordwood/logstore/store"
)

// paceBurst is how much unused time an upload may make up for, since sleeps overshoot.
const paceBurst = 100 * time.Millisecond

// NewPace limits all uploads of a store together to bytesPerSecond. For 0 it returns nil, which is no limit.
func NewPace(bytesPerSecond int64) store.Pace {
	if bytesPerSecond <= 0 {
		return nil
	}
	var mu sync.Mutex
	var paidUntil time.Time
	return func(ctx context.Context, n int) error {
		mu.Lock()
		if earliest := time.Now().Add(-paceBurst); paidUntil.Before(earliest) {
			paidUntil = earliest
		}
		paidUntil = paidUntil.Add(time.Duration(n) * time.Second / time.Duration(bytesPerSecond))
		wait := time.Until(paidUntil)
		mu.Unlock()
		loop.Sleep(ctx, wait)
		return ctx.Err()
	}
}
