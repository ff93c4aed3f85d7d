package tier

import (
	"context"
	"sync"
	"time"

	"cordwood/cluster/internal/pace"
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
	limiter := pace.Limiter{Rate: bytesPerSecond, CatchUp: paceBurst}
	return func(ctx context.Context, n int) error {
		mu.Lock()
		wait := limiter.Delay(n, time.Now())
		mu.Unlock()
		loop.Sleep(ctx, wait)
		return ctx.Err()
	}
}
