package torture

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"cordwood/logstore/record"
)

// damagesSegments names the faults during which a consumer replays all logs without checking CRCs. They have done their damage when they
// have started, and they are of one class, so that they never overlap.
var damagesSegments = map[string]bool{"bitflip": true, "bitrot": true, "helical": true}

// startReplay starts that consumer.
func (r *runner) startReplay() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var replay sync.WaitGroup
	replay.Go(func() { r.work.Replay(ctx) })
	return func() {
		cancel()
		replay.Wait()
	}
}

// errStillDamaged means that segments were not repaired after the last fault.
var errStillDamaged = errors.New("the logs are still damaged")

// scrub repairs the damage that no client has met, so that the replicas can be compared.
func (r *runner) scrub(ctx context.Context) error {
	if r.site == nil {
		return nil
	}
	if err := r.site.Scrub(ctx); err != nil {
		return fmt.Errorf("%w: %w", errStillDamaged, err)
	}
	return nil
}

// collect is Place.Collect, except that a damaged segment fails the run without preventing the check of its history.
func (r *runner) collect() (Remains, error) {
	collected, err := r.opt.Place.Collect(&r.rec.h.Header)
	if errors.Is(err, record.ErrCorruptBatch) || errors.Is(err, record.ErrShortBatch) {
		r.unsettled = errors.Join(r.unsettled, fmt.Errorf("%w: %w", errStillDamaged, err))
		return collected, nil
	}
	return collected, err
}
