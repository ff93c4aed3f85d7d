package api

import (
	"context"
	"encoding/binary"
	"hash/maphash"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/partition"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// usage tracks quota usage on this node. mu is a leaf lock.
type usage struct {
	mu    sync.Mutex
	count access.Usage
}

// quotaEntity returns the entity charged for a request. It is zero for inter-broker requests.
func quotaEntity(r *transport.Request) access.Entity {
	if r.Conn.Internal {
		return access.Entity{}
	}
	entity := access.Entity{User: access.UserOf(principalOf(r))}
	if r.ClientID != nil {
		entity.ClientID = *r.ClientID
	}
	return entity
}

// quotas returns the cluster's quotas, or nil if there are none or the entity is exempt.
func (h *Handlers) quotas(entity access.Entity) *access.Quotas {
	if entity == (access.Entity{}) {
		return nil
	}
	if q := h.Metadata.Image().Quotas(); q.Len() > 0 {
		return q
	}
	return nil
}

// handleWithQuota runs the handler and charges the request and produce quotas. overFetchQuota and countMutations charge the others. Without
// quotas the overhead is one read of the image.
func (h *Handlers) handleWithQuota(ctx context.Context, r *transport.Request) transport.Response {
	spec := specOf(r.Key)
	if r.Conn.Internal || attemptOf(ctx).forwarded || h.quotas(quotaEntity(r)) == nil || transport.Urgent(spec.key) {
		return spec.handle(h, ctx, r)
	}
	began := h.now()
	resp := spec.handle(h, ctx, r)
	now := h.now()
	entity := quotaEntity(r)
	wait, quota := h.chargeQuota(access.RequestPercent, entity, 100*now.Sub(began).Seconds()), access.RequestPercent
	if spec.key == kmsg.Produce {
		if w := h.chargeQuota(access.ProduceRate, entity, float64(len(r.Frame))); w > wait {
			wait, quota = w, access.ProduceRate
		}
	}
	if wait > resp.Throttle {
		resp.Throttle, resp.Quota = wait, quota
	}
	if later := resp.Wait; later != nil {
		resp.Wait = func(ctx context.Context) transport.Response {
			resp := later(ctx)
			setThrottleTime(r.Key, &resp, wait)
			return resp
		}
		return resp
	}
	setThrottleTime(r.Key, &resp, wait)
	return resp
}

// chargeQuota records usage and returns the throttle time.
func (h *Handlers) chargeQuota(quota string, entity access.Entity, amount float64) time.Duration {
	q := h.quotas(entity)
	if q == nil {
		return 0
	}
	h.usage.mu.Lock()
	defer h.usage.mu.Unlock()
	return h.usage.count.Use(q, quota, entity, amount, h.now())
}

// setThrottleTime writes the longest of three throttle times into the response: the request's, the fetch quota's, and the controller's
// mutation quota's.
func setThrottleTime(key int16, resp *transport.Response, wait time.Duration) {
	if typed, ok := resp.Body.(kmsg.ThrottleResponse); ok {
		if ms, _ := typed.Throttle(); ms > 0 && time.Duration(ms)*time.Millisecond > resp.Throttle {
			resp.Throttle, resp.Quota = time.Duration(ms)*time.Millisecond, access.MutationRate
		}
	}
	ms := millis(max(wait, resp.Throttle))
	if ms == 0 {
		return
	}
	if typed, ok := resp.Body.(kmsg.SetThrottleResponse); ok {
		typed.SetThrottle(ms)
	}
	if (key == kmsg.Fetch.Int16() || key == kmsg.ShareFetch.Int16()) && len(resp.Pieces) > 0 {
		binary.BigEndian.PutUint32(resp.Pieces[0].Bytes, uint32(ms)) // an encoded response begins with it
	}
}

func millis(d time.Duration) int32 {
	return int32(min((d+time.Millisecond-1)/time.Millisecond, math.MaxInt32))
}

// maxFetchQuotaBytes caps a fetch at one second of the client's quota, which smooths its throughput.
func (h *Handlers) maxFetchQuotaBytes(entity access.Entity) int32 {
	if limit, _, ok := h.quotas(entity).Limit(access.FetchRate, entity); ok {
		return int32(min(limit, math.MaxInt32))
	}
	return math.MaxInt32
}

// overFetchQuota charges a response's records to the quota, or returns the throttle time.
func (f *fetchOp) overFetchQuota(res *partition.FetchResult) time.Duration {
	q := f.h.quotas(f.quotaEntity)
	if q == nil {
		return 0
	}
	bytes := int64(0)
	for i := range res.Answers {
		for _, s := range res.Answers[i].Spans {
			bytes += s.Len
		}
	}
	if bytes == 0 {
		return 0 // a response without records is never throttled
	}
	consumer := f.consumerID()
	f.h.usage.mu.Lock()
	defer f.h.usage.mu.Unlock()
	return f.h.usage.count.Admit(q, access.FetchRate, f.quotaEntity, consumer, float64(bytes), f.h.now())
}

var consumerSeed = maphash.MakeSeed()

// consumerID distinguishes the consumers that share a quota, by host, client id and set of partitions. The connection would not do: some
// clients reconnect when they are throttled.
func (f *fetchOp) consumerID() uint64 {
	id := maphash.Comparable(consumerSeed, [...]string{f.host, f.quotaEntity.User, f.quotaEntity.ClientID})
	for i := range f.replicaReq.Partitions {
		id += maphash.Comparable(consumerSeed, f.replicaReq.Partitions[i].ID) // a sum, because clients rotate the order
	}
	return id
}

// throttled builds an empty response. An existing session is unchanged, and a new one is discarded.
func (f *fetchOp) throttled(res *partition.FetchResult, wait time.Duration) transport.Response {
	res.Release()
	a := dialect.FetchResponse{Version: f.req.Version, SessionID: f.open.id, Sequence: -1}
	if f.open.full && f.open.session != nil {
		f.h.sessions.cancel(f.open.session)
		a.SessionID = noSession
	}
	resp := pieces(&a)
	resp.Throttle, resp.Quota = wait, access.FetchRate
	return resp
}

// mutations tracks one request's use of the controller mutation quota.
type mutations struct {
	h           *Handlers
	quotaEntity access.Entity
	strict      bool // reject when over quota (KIP-599); older versions succeed and are throttled
	wait        time.Duration
}

type mutationsKey struct{}

// strictSince is the first version of each API that is rejected when over quota.
var strictSince = map[kmsg.Key]int16{kmsg.CreateTopics: 6, kmsg.DeleteTopics: 5, kmsg.CreatePartitions: 3}

// countMutations wraps f so that it can call chargeMutations, and sets the response's throttle time. f runs on the controller, so the quota
// is cluster-wide.
func (h *Handlers) countMutations(r *transport.Request, f func(context.Context) kmsg.Response) func(context.Context) kmsg.Response {
	since, counted := strictSince[kmsg.Key(r.Key)]
	if !counted || h.quotas(quotaEntity(r)) == nil {
		return f
	}
	return func(ctx context.Context) kmsg.Response {
		m := &mutations{h: h, quotaEntity: quotaEntity(r), strict: r.Version >= since}
		resp := f(context.WithValue(ctx, mutationsKey{}, m))
		if typed, ok := resp.(kmsg.SetThrottleResponse); ok && m.wait > 0 {
			typed.SetThrottle(millis(m.wait))
		}
		return resp
	}
}

var errTooManyMutations = apiErrorf(kerr.ThrottlingQuotaExceeded, "quota %s for created and deleted partitions exceeded: try again later",
	access.MutationRate)

// chargeMutations charges created or deleted partitions, or rejects them.
func chargeMutations(ctx context.Context, partitions int) error {
	m, _ := ctx.Value(mutationsKey{}).(*mutations)
	if m == nil || attemptOf(ctx).Again {
		return nil // an earlier attempt was charged and may still be applied, so a rejection could be false
	}
	q, now := m.h.quotas(m.quotaEntity), m.h.now()
	m.h.usage.mu.Lock()
	defer m.h.usage.mu.Unlock()
	u := &m.h.usage.count
	if !m.strict {
		m.wait = u.Use(q, access.MutationRate, m.quotaEntity, float64(partitions), now)
		return nil
	}
	if wait := u.Owed(q, access.MutationRate, m.quotaEntity, now); wait > 0 {
		m.wait = wait
		return errTooManyMutations
	}
	u.Use(q, access.MutationRate, m.quotaEntity, float64(partitions), now)
	return nil
}

// Arrive applies the connection rate quota. It returns the delay, or false to reject the connection.
func (h *Handlers) Arrive(host string) (wait time.Duration, ok bool) {
	q := h.quotas(access.Entity{IP: host})
	if q == nil {
		return 0, true
	}
	h.usage.mu.Lock()
	defer h.usage.mu.Unlock()
	return h.usage.count.Arrive(q, host, h.now())
}
