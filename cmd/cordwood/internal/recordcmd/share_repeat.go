package recordcmd

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/metadata"
)

// repeatAfter is how long no other record must have arrived before records are printed again.
const repeatAfter = time.Second

// releaseToRepeat releases the locked records early if -n, without -e, asks for more deliveries than the queue has records. It does so only
// if each of them has a delivery left once the count is reached.
func (r *queueReader) releaseToRepeat(ctx context.Context) error {
	held := r.printed - r.released
	needsRepeats := !r.releaseBy.IsZero() && r.o.count > 0 && !r.o.toEnd
	if !needsRepeats || held == 0 || time.Since(r.lastRecord) < repeatAfter {
		return nil
	}
	limit, err := r.deliveryLimit(ctx)
	if err != nil {
		return err
	}
	passes := (r.o.count-r.printed-1)/held + 1
	for _, s := range r.member.sessions {
		if passes >= limit-int64(s.mostDeliveries) {
			return nil
		}
	}
	r.flushAll(ctx)
	r.released, r.releaseBy = r.printed, time.Time{}
	return nil
}

// deliveryLimit returns the group's share.delivery.count.limit, or 0 if that is unknown.
func (r *queueReader) deliveryLimit(ctx context.Context) (int64, error) {
	ctx, cancel := context.WithDeadline(ctx, r.releaseBy)
	defer cancel()
	settings, err := r.member.c.SetOnGroup(ctx, r.member.group, nil, nil)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return 0, nil
	}
	for _, s := range settings {
		if s.Name == metadata.SettingShareDeliveryLimit {
			return strconv.ParseInt(s.Value, 10, 64)
		}
	}
	return 0, err
}
