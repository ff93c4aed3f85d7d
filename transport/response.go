package transport

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
	"cordwood/transport/internal/limit"
)

// Request is one decoded frame. Byte slices in Body, tagged fields included, alias the frame's buffer.
//
// Only the buffer of a Produce request is reused, once the frame is released: its handler is done with the records when it returns. Other
// requests may wait in the queue of a coordinator or the controller after their handler has given up, so their bytes stay valid. They no
// longer count in the memory budget then, so a caller that retains a part of them copies it.
type Request struct {
	Key           int16
	Version       int16
	CorrelationID int32
	ClientID      *string
	Body          kmsg.Request
	Frame         []byte // the frame without its size: header and body, for forwarding
	Conn          *ConnInfo
	// Bare marks a raw SASL token: see ConnInfo.Bare. Its response is in Response.Pieces, and has no header either.
	Bare bool
	// TooNew marks an ApiVersions of an unknown, newer version. Body is then an empty version 0, and the response must be in
	// version 0 too.
	TooNew bool
	// Kept is per-request state owned by the Handler.
	Kept any
}

// ConnInfo is what handlers may know of the connection a request came in on.
type ConnInfo struct {
	ID       uint64
	Listener string // name of the listener
	Internal bool   // the peer is a broker, and may use inter-broker APIs
	TLS      bool   // the connection is encrypted
	Remote   net.Addr
	Host     string // of Remote, without the port
	Local    net.Addr
	// Access is the access.mode of the node that forwarded the request; "" if it was not forwarded.
	Access string
	// Closed is closed when the connection ends. To a controller that is a hint that the peer may be dead.
	Closed <-chan struct{}

	// Bare means that the next frame is a raw SASL token without a header, as sent after SaslHandshake v0. It is delivered as a
	// SaslAuthenticate request. Only Handle may set it.
	Bare bool

	SoftwareName, SoftwareVersion string // from ApiVersions v3 and above, empty before

	// principal is the authenticated identity. The reader goroutine writes it, and any goroutine may read it.
	principal atomic.Pointer[string]

	largeFrames *limit.Semaphore // nil on the inter-broker listener, which is not limited

	// Kept is per-connection state owned by the Handler. Only Handle may access it, not Response.Wait.
	Kept any
}

// Identify sets the authenticated principal, such as User:alice.
func (c *ConnInfo) Identify(principal string) { c.principal.Store(&principal) }

// Principal returns the authenticated principal, or "".
func (c *ConnInfo) Principal() string {
	if p := c.principal.Load(); p != nil {
		return *p
	}
	return ""
}

// owner is the key for fair sharing: the principal if authenticated, otherwise the address.
func (c *ConnInfo) owner() string {
	if p := c.Principal(); p != "" {
		return p
	}
	return c.Host
}

// Piece is a part of a hand-encoded response body: bytes, or a file range when Span.Len > 0.
type Piece struct {
	Bytes []byte
	Span  record.Span
}

// Response is what a handler returns: exactly one of Body, Pieces, Wait, None or Close is set.
type Response struct {
	// Body is encoded by kmsg with the request's version.
	Body kmsg.Response
	// Pieces is an encoded body (without size and response header) whose file ranges leave by sendfile. The connection
	// releases every Span exactly once on every path.
	Pieces []Piece
	// Wait is called once by the connection's writer, when all earlier responses were sent. It may block, bounded by the
	// request's own limits and ctx (ended when the connection closes), and returns a Response without Wait. Later
	// requests of the connection are read and handled meanwhile, in order.
	Wait func(ctx context.Context) Response
	// Ordered delays the connection's next request until Wait has returned, so that it sees what this one changed.
	Ordered bool
	// Failed holds the error codes in Pieces, for the metrics. Those in a Body are found there.
	Failed []int16
	// FrameDone means that nothing refers to the request's frame any more, so it is released before the response is sent.
	FrameDone bool
	// None sends no response (Produce with acks=0).
	None bool
	// Last closes the connection after this response. Reason is a label of the metric.
	Last bool
	// Close closes the connection without a response. Reason is a label of the metric.
	Close  bool
	Reason string
	// Reset makes Close send a TCP reset, which clients take for a network failure and not for a rejection.
	Reset bool
	// Throttle is how long the connection is muted because a quota was exceeded. The response itself is sent immediately. Quota names the
	// quota, as a metric label.
	Throttle time.Duration
	Quota    string
	// Fault describes the client error that caused Close or Last. It is logged once a minute for each address; "" is not.
	Fault string
}

// Handler serves requests. The connection's reader calls Handle sequentially. Handle does the work that must be ordered, such as an append,
// and defers waiting to Response.Wait. ctx ends when the connection closes.
type Handler interface {
	Handle(ctx context.Context, r *Request) Response
}
