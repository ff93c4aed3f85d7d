package console

import (
	"context"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/docs"
	"cordwood/transport/client"
)

// Caller identifies the caller of an HTTP request.
type Caller struct {
	Principal string // such as User:alice; "" without authentication
	Host      string // client address; "" without authentication, when all callers have the same permissions
}

// Options configure a Console. All but Hosts, Allows, Schemas, ReadableSchemas and Registry are required.
type Options struct {
	Node    int32
	Version string
	// Hosts returns the allowed Host header names. IP addresses and localhost are always allowed.
	Hosts func() []string
	// Who authenticates a request, returning http.StatusOK or an error status.
	Who func(r *http.Request) (caller Caller, status int)
	// Client returns a Kafka client with the caller's permissions.
	Client func(caller Caller) (*client.Client, error)
	// Allows reports whether the caller's ACLs allow an operation on a topic, which need not exist. It audits nothing.
	Allows func(caller Caller, op kmsg.ACLOperation, topic string) bool
	// Metadata returns the index of the newest metadata that this node has.
	Metadata func() uint64
	Meter    Meter
	Events   func() []Event // newest first
	// Writable allows changes without authentication.
	Writable bool
	// Schemas decodes a key or value to JSON using a schema registry, and returns its format; may be nil.
	Schemas func(ctx context.Context, b []byte) (kind string, text []byte, err error)
	// ReadableSchemas is Schemas with Avro's logical types as text; nil: Schemas is used.
	ReadableSchemas func(ctx context.Context, b []byte) (kind string, text []byte, err error)
	// Registry returns a transport to the node's own schema registry, with the caller's permissions; nil if it has none.
	Registry func(caller Caller) http.RoundTripper
	// Read audits a read of a topic's records. It must not block.
	Read   func(caller Caller, topic string)
	Logger *slog.Logger
	Wall   func() time.Time // for the timestamps of produced records; nil: time.Now
}

// Console is the web console of a node.
type Console struct {
	opt      Options
	sessions sessionPool
	streams  chan struct{} // semaphore for event streams
	searches searchLimits
	handler  http.Handler
	closed   context.Context // canceled by Close to end the event streams
	cancel   context.CancelFunc
}

const (
	streamsMax        = 64
	requestTimeout    = 15 * time.Second
	eventWriteTimeout = 5 * time.Second // slower clients are disconnected
	bodyMax           = 2 << 20
)

// New returns a console that connects to the cluster on first use.
func New(opt Options) *Console {
	if opt.Wall == nil {
		opt.Wall = time.Now
	}
	c := &Console{opt: opt, streams: make(chan struct{}, streamsMax)}
	c.searches.slots = make(chan struct{}, searchesMax)
	c.sessions = sessionPool{opt: &c.opt, all: map[Caller]*session{}}
	c.closed, c.cancel = context.WithCancel(context.Background())
	mux := http.NewServeMux()
	for i := range routes {
		r := &routes[i]
		mux.Handle(r.method+" "+r.path, c.api(r))
	}
	mux.HandleFunc("GET /v1/live", c.live)
	mux.HandleFunc("GET /v1/openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(openAPI)
	})
	mux.HandleFunc("/v1/", func(w http.ResponseWriter, r *http.Request) {
		writeProblem(w, http.StatusNotFound, "unknown", "unknown route "+r.URL.Path+": see /v1/openapi.json")
	})
	mux.Handle("/", c.page(Pages()))
	c.handler = c.secured(http.NewCrossOriginProtection().Handler(mux))
	return c
}

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) { c.handler.ServeHTTP(w, r) }

// Close ends the event streams and sessions. Later requests fail.
func (c *Console) Close() {
	c.cancel()
	c.sessions.close()
}

//go:embed web openapi.json
var embedded embed.FS

var (
	files      = must(fs.Sub(embedded, "web"))
	openAPI, _ = embedded.ReadFile("openapi.json")
)

// etag changes with every version of the pages. It is computed on first use, since every command would pay for it at startup.
var etag = sync.OnceValue(func() string {
	sum := sha256.New()
	for _, all := range []fs.FS{files, docs.Operate} {
		_ = fs.WalkDir(all, ".", func(name string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				b, _ := fs.ReadFile(all, name)
				_, _ = sum.Write(b)
			}
			return err
		})
	}
	return fmt.Sprintf("%q", fmt.Sprintf("%x", sum.Sum(nil)[:8]))
})

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // the embedded files are missing from the build
	}
	return v
}

// secured rejects unknown Host headers to prevent DNS rebinding, and sets the security headers.
func (c *Console) secured(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if host := hostOf(r.Host); !c.allowedHost(host) {
			writeProblem(w, http.StatusMisdirectedRequest, "unknown-host", "unknown host name "+host+
				": set http.advertise to the name under which browsers reach it, or use its address")
			return
		}
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'self'; img-src 'self' data:; connect-src 'self'"+c.peerOrigins()+
			"; frame-ancestors 'none'; base-uri 'none'; form-action 'self'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		next.ServeHTTP(w, r)
	})
}

// hostOf takes the port off a Host header.
func hostOf(header string) string {
	if host, _, err := net.SplitHostPort(header); err == nil {
		return host
	}
	return strings.Trim(header, "[]")
}

func (c *Console) allowedHost(host string) bool {
	return isLocalOrIP(host) ||
		c.opt.Hosts != nil && slices.ContainsFunc(c.opt.Hosts(), func(n string) bool { return strings.EqualFold(n, host) })
}

// Pages serves the static files without authentication, for programs that serve /v1 themselves.
func Pages() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/docs/operate/", http.StripPrefix("/docs", http.FileServerFS(docs.Operate)))
	mux.Handle("/", http.FileServerFS(files))
	return mux
}

// OnlyHere rejects cross-origin writes, and hosts other than localhost or an IP address.
func OnlyHere(next http.Handler) http.Handler {
	next = http.NewCrossOriginProtection().Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if host := hostOf(r.Host); !isLocalOrIP(host) {
			writeProblem(w, http.StatusMisdirectedRequest, "unknown-host", "unknown host name "+host)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// isLocalOrIP reports whether a host is immune to DNS rebinding.
func isLocalOrIP(host string) bool {
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || net.ParseIP(host) != nil
}

// peerOrigins lists the consoles that a page can fail over to.
func (c *Console) peerOrigins() string {
	var b strings.Builder
	all := c.opt.Meter.Consoles()
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if all[id] != "" {
			b.WriteString(" " + all[id])
		}
	}
	return b.String()
}

// page serves a static file. It authenticates first, so that the browser sends credentials with the API requests.
func (c *Console) page(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, ok := c.authenticate(w, r); !ok {
			return
		}
		w.Header().Set("Cache-Control", "no-cache") // the files change with an upgrade
		w.Header().Set("ETag", etag())
		if strings.Contains(r.Header.Get("If-None-Match"), etag()) {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// authenticate writes the error response if it fails.
func (c *Console) authenticate(w http.ResponseWriter, r *http.Request) (caller Caller, ok bool) {
	caller, status := c.opt.Who(r)
	switch status {
	case http.StatusOK:
		return caller, true
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", `Basic realm="Cordwood", charset="UTF-8"`)
		writeProblem(w, status, "no-login", "authentication required: enter the name and password of a cluster user")
	case http.StatusUpgradeRequired:
		w.Header().Set("Upgrade", "TLS/1.3")
		writeProblem(w, status, "no-login", "authentication would send passwords in clear text: set http.tls on this node, or "+
			"http.login_without_tls if the network is trusted")
	default:
		writeProblem(w, status, "no-rights", http.StatusText(status))
	}
	return caller, false
}

func (c *Console) api(route *route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, ok := c.authenticate(w, r)
		if !ok {
			return
		}
		if route.changes() && caller.Principal == "" && !c.opt.Writable {
			writeProblem(w, http.StatusForbidden, "read-only", "the console is read-only without authentication: run the command shown, "+
				"or enable authentication")
			return
		}
		a, err := c.sessions.acquire(caller)
		if err != nil {
			writeError(w, err)
			return
		}
		defer a.release()
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		r.Body = http.MaxBytesReader(w, r.Body, bodyMax)
		v, err := route.serve(&apiRequest{Context: ctx, session: a, httpRequest: r, searches: &c.searches})
		if err != nil {
			if !errors.Is(err, context.Canceled) {
				c.opt.Logger.Debug("console request failed", "path", r.URL.Path, "client", r.RemoteAddr, "err", err)
			}
			writeError(w, route.explainDenial(err))
			return
		}
		writeJSON(w, http.StatusOK, v)
	})
}
