package api

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/internal/limit"
	"cordwood/transport/internal/traffic"
	"cordwood/transport/login"
)

// Options are what the handlers need beside Deps.
type Options struct {
	Logger *slog.Logger
	// Now is the clock for the age of fetch sessions; nil: time.Now.
	Now func() time.Time
	// Wall is the wall clock, for record timestamps; nil: Now.
	Wall func() time.Time
	// FetchSessions limits the incremental fetch sessions kept at once; 0 means 1000.
	FetchSessions int
	// NoFetchSessions makes every consumer send full fetch requests.
	NoFetchSessions bool
	// WaitingBytes limits what waiting fetches hold together; 0 means 64 MiB. Half of that is for admin requests that wait for a
	// controller, and another half for Produce requests that wait for their producer's previous transaction.
	WaitingBytes int64
	// PackingBytes limits the memory for recompression; 0 means 64 MiB.
	PackingBytes int64
}

// Handlers serves every API in the table. It implements transport.Handler, transport.Observer and transport.Table, and is safe for
// concurrent use.
type Handlers struct {
	Deps
	log      *slog.Logger
	now      func() time.Time
	wall     func() time.Time
	configs  topicConfigs
	sessions *fetchSessions
	open     context.Context // ends with Close
	close    context.CancelFunc
	warned   atomic.Int64 // time of the last warnOfLocalhost, Unix milliseconds

	transactional loggedClients // that needed transactions
	weakOffsets   atomic.Bool   // warnOfWeakOffsets has logged the current config
	fenceTimes    atomic.Value  // of type fenceTimes, stored by WatchBrokers
	topicClients  *topicClients
	traffic       *traffic.Table
	debugCache    debugCache
	httpAuth      *login.BasicAuth
	usage         usage // of quotas

	partitionLimit  partitionLimit
	leaderChanges   leaderChanges
	rejectedBatches rejectedBatches

	// Limits: see the table in transport/doc.go.
	codecs              *limit.Semaphore
	logins              *limit.PerKey
	repairReads         *limit.Semaphore
	fetchMemory         *semaphore.Weighted
	adminMemory         *semaphore.Weighted
	adminMemoryMax      int64
	txnMemory           *semaphore.Weighted
	recompressMemory    *semaphore.Weighted
	recompressMemoryMax int64
}

// New makes the handlers of a node.
func New(deps Deps, opts Options) *Handlers {
	h := &Handlers{Deps: deps, log: opts.Logger, now: opts.Now, wall: opts.Wall, sessions: newFetchSessions(opts.FetchSessions),
		codecs: limit.NewSemaphore(limit.AllCPUsButOne()), logins: limit.NewPerKey(loginsPerAddress),
		repairReads: limit.NewSemaphore(maxRepairReads)}
	if opts.NoFetchSessions {
		h.sessions.limit = 0
	}
	waiting := cmp.Or(opts.WaitingBytes, 64<<20)
	h.adminMemoryMax, h.recompressMemoryMax = waiting/2, cmp.Or(opts.PackingBytes, 64<<20)
	h.fetchMemory = semaphore.NewWeighted(waiting)
	h.adminMemory = semaphore.NewWeighted(h.adminMemoryMax)
	h.txnMemory = semaphore.NewWeighted(waiting / 2)
	h.recompressMemory = semaphore.NewWeighted(h.recompressMemoryMax)
	h.partitionLimit.inFlight = map[*reservation]struct{}{}
	h.open, h.close = context.WithCancel(context.Background())
	if h.log == nil {
		h.log = slog.New(slog.DiscardHandler)
	}
	if h.now == nil {
		h.now = time.Now
	}
	if h.wall == nil {
		h.wall = h.now
	}
	h.topicClients = newTopicClients(h.now, func(id record.TopicID) bool { return h.Metadata.Image().TopicByID(id) != nil })
	h.traffic = traffic.NewTable(h.now, h.topicName)
	if h.Login != nil {
		h.httpAuth = login.NewBasicAuth(h.Login)
	}
	if h.Node.TopicDefaults.Settings == nil {
		h.Node.TopicDefaults.Settings, _ = metadata.NewDefaults(nil) // the built-in ones are valid: a test checks them
	}
	return h
}

// Close cancels admin requests that wait for a controller, so that their connections can drain. Attempts in progress complete.
func (h *Handlers) Close() { h.close() }

// Lookup implements transport.Table.
func (h *Handlers) Lookup(key, version int16, internal bool) (kmsg.Request, transport.Action) {
	if key == transport.AckKey {
		if !internal || version != 0 {
			return nil, transport.Refuse
		}
		return transport.NewOneWay(key, nil), transport.Serve
	}
	spec := specOf(key)
	if spec == nil || spec.internal && !internal {
		return nil, transport.Refuse
	}
	if spec.level > 0 && !spec.enabled(h.Metadata.Image()) {
		return nil, transport.Refuse
	}
	action := transport.Serve
	if version < spec.min || version > spec.max {
		if spec.key != kmsg.ApiVersions {
			return nil, transport.Refuse
		}
		action, version = transport.ServeOldest, 0
	}
	req := kmsg.RequestForKey(key)
	req.SetVersion(version)
	return req, action
}

// Handle implements transport.Handler.
func (h *Handlers) Handle(ctx context.Context, r *transport.Request) transport.Response {
	if r.Key == transport.AckKey {
		return handleAck(h, r)
	}
	spec := specOf(r.Key)
	if spec == nil {
		return transport.Response{Close: true, Reason: "unknown-key"}
	}
	if !attemptOf(ctx).forwarded { // the node that received it has counted it
		h.countRequest(r)
	}
	if resp, rejected := h.checkLogin(ctx, r); rejected {
		if resp.Fault != "" {
			h.auditUnauthenticated(r)
		}
		return resp
	}
	noteLeaderUse(r)
	return h.audited(ctx, r, (*Handlers).handleWithQuota)
}

// body is a response that need not wait.
func body(resp kmsg.Response) transport.Response { return transport.Response{Body: resp} }

// wait returns a delayed response that f builds off the reader goroutine. f may block until ctx ends or the request times out. The
// connection's next request is handled after f has returned, so it sees f's changes.
func wait(f func(ctx context.Context) kmsg.Response) transport.Response {
	return transport.Response{Ordered: true, Wait: func(ctx context.Context) transport.Response {
		resp := f(ctx)
		if resp == nil {
			return transport.Response{Close: true, Reason: "no-answer"}
		}
		return transport.Response{Body: resp}
	}}
}
