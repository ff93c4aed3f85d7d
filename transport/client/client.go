package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	retryInterval   = 100 * time.Millisecond // backoff between attempts
	dialTimeout     = 3 * time.Second
	timeoutOverhead = 3 * time.Second        // added to a request's own timeout
	metadataTimeout = 300 * time.Millisecond // for one Metadata attempt
)

// Options configures a Client.
type Options struct {
	Security
	Seeds   []string      // host:port; each is tried
	Timeout time.Duration // of Connect, and how long the cluster may take for a change
	Version string        // client software version, for the nodes' logs; may be empty
	// NodeTimeout is how long a report waits for the nodes' parts, before it does without those of a hung node. 0 means a second.
	NodeTimeout time.Duration
	// OnGap is called for each missing part of a result, possibly concurrently. May be nil.
	OnGap func(Gap)
	// OnSeed is called for an unusable seed: at once with a *NoBrokerError or *SecurityError, and with other errors only if no seed
	// responds at first. Connect keeps retrying. May be nil.
	OnSeed func(address string, err error)
	Kafka  []kgo.Opt // further options of the Kafka client, such as those of a producer
	// FollowProgress lets a request or response take any time while its bytes keep moving. Kafka must then have no option for dialing.
	FollowProgress bool
	// OnProduced is called, possibly concurrently, for each partition of each Produce response, before the Kafka client handles or retries
	// it. It needs FollowProgress. May be nil.
	OnProduced func(partition int32, errorCode int16, message *string)
}

// Gap describes a part of a result that is missing because a node did not respond.
type Gap struct {
	What string // a sentence, such as "offsets of orders are unknown"
	Err  error
}

// Client is an admin client. It retries until the context of a call ends. The embedded Kafka client produces and consumes. Safe for
// concurrent use.
type Client struct {
	*kgo.Client
	opt         Options
	localBroker *localBroker // receives metadata requests; nil: any node
	localDialer []kgo.Opt    // of NewLocal; every connection needs it to act as the same principal
	isolation   int8         // of Offsets
	controllers *controllerConns
}

// NewLocal returns a client for use within a node, over connections that dial opens. That node is the only seed and serves all metadata
// requests, so that a hung peer does not delay them. The client connects lazily and ignores Security and OnSeed. The caller closes it.
func NewLocal(o Options, dial func(ctx context.Context, network, address string) (net.Conn, error)) (*Client, error) {
	o.Security = Security{}
	k, err := o.open(kgo.Dialer(dial))
	if err != nil {
		return nil, err
	}
	return &Client{
		Client: k, opt: o, controllers: newControllerConns(),
		localDialer: []kgo.Opt{kgo.Dialer(dial)}, localBroker: &localBroker{Broker: k.SeedBrokers()[0]},
	}, nil
}

// localBroker sends requests to one node, and retries after a lost connection.
type localBroker struct {
	*kgo.Broker
	learned atomic.Pointer[[]kmsg.MetadataResponseBroker] // the broker list that kgo last received
}

// Request implements kmsg.Requestor.
func (h *localBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return h.RetriableRequest(ctx, req)
}

// anyBroker returns the target for requests that every node can serve.
func (c *Client) anyBroker() kmsg.Requestor {
	if c.localBroker != nil {
		return c.localBroker
	}
	return c.Client
}

// open returns a Kafka client, which has not connected yet.
func (o *Options) open(more ...kgo.Opt) (*kgo.Client, error) {
	opts := append([]kgo.Opt{
		kgo.SeedBrokers(o.Seeds...),
		kgo.ClientID("cordwood"),
		kgo.DisableClientMetrics(),
		kgo.RequestTimeoutOverhead(timeoutOverhead),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryInterval }),
		kgo.RequestRetries(1 << 20), // the context ends it
		kgo.RetryTimeout(o.Timeout),
		// The proxy of a killed container may still accept connections and close them. probeSeeds has already ruled out non-brokers.
		kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(retryInterval),
	}, append(o.connectionOptions(), o.Kafka...)...)
	if o.Version != "" {
		opts = append(opts, kgo.SoftwareNameAndVersion("cordwood", strings.ReplaceAll(o.Version, "+", "-")))
	}
	k, err := kgo.NewClient(append(opts, more...)...)
	if err != nil {
		return nil, &OptionError{err}
	}
	return k, nil
}

// Connect returns a client once a seed has responded. It probes all seeds in parallel and retries until the timeout or ctx ends; then the
// error is an *UnreachableError. Seeds that hang, are not brokers or require other Security are dropped; if all fail for the last two
// reasons, it returns at once. The caller closes the client.
func Connect(ctx context.Context, o Options) (*Client, error) {
	k, err := o.open(kgo.DialTimeout(min(dialTimeout, o.Timeout)))
	if err != nil {
		return nil, err
	}
	attemptCtx, stop := context.WithTimeout(ctx, o.Timeout)
	defer stop()
	err = o.probeSeeds(attemptCtx, k)
	for err == nil {
		if err = k.Ping(attemptCtx); err == nil { // so it learns the addresses of all nodes
			return &Client{Client: k, opt: o, controllers: newControllerConns()}, nil
		}
		if Pause(attemptCtx, retryInterval) {
			err = nil
		}
	}
	k.Close()
	if ctx.Err() != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, ctx.Err()
	}
	if fatalErr := fatal(err); fatalErr != nil {
		return nil, fatalErr
	}
	return nil, &UnreachableError{Seeds: o.Seeds, Within: o.Timeout, Err: plainDialError(err)}
}

// WithGaps returns a client that shares c's connections but has another OnGap. Close only one of them.
func (c *Client) WithGaps(on func(Gap)) *Client {
	other := *c
	other.opt.OnGap = on
	return &other
}

// WithFirstSeed returns a client that shares c's connections, but sends metadata requests only to the first seed, so that a hung node
// cannot delay them. Close only one of them.
func (c *Client) WithFirstSeed() *Client {
	other := *c
	other.localBroker = &localBroker{Broker: c.SeedBrokers()[0]}
	return &other
}

// gap reports a missing part of a result.
func (c *Client) gap(err error, format string, args ...any) {
	if c.opt.OnGap != nil {
		c.opt.OnGap(Gap{fmt.Sprintf(format, args...), err})
	}
}

// timeoutMillis is the timeout for the field of a request.
func (c *Client) timeoutMillis() int32 { return int32(min(c.opt.Timeout.Milliseconds(), 1<<31-1)) }

// fetchMetadata sends a Metadata request; nil selects all topics.
func fetchMetadata(ctx context.Context, to kmsg.Requestor, topics []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	if topics != nil {
		req.Topics = []kmsg.MetadataRequestTopic{}
	}
	for _, t := range topics {
		rt := kmsg.NewMetadataRequestTopic()
		rt.Topic = kmsg.StringPtr(t)
		req.Topics = append(req.Topics, rt)
	}
	return req.RequestWith(ctx, to)
}

// refreshBrokers updates kgo's broker list, which it needs to address a node by id.
func (c *Client) refreshBrokers(ctx context.Context) error {
	_, err := c.refreshedBrokers(ctx)
	return err
}

// refreshedBrokers is refreshBrokers, and returns the list.
func (c *Client) refreshedBrokers(ctx context.Context) ([]kmsg.MetadataResponseBroker, error) {
	if c.localBroker == nil {
		resp, err := hedged(ctx, func(ctx context.Context) (*kmsg.MetadataResponse, error) {
			return fetchMetadata(ctx, c.Client, []string{})
		})
		if err != nil {
			return nil, err
		}
		return resp.Brokers, nil
	}
	now, err := fetchMetadata(ctx, c.localBroker, []string{})
	if err != nil {
		return nil, err
	}
	if known := c.localBroker.learned.Load(); known != nil && reflect.DeepEqual(*known, now.Brokers) {
		return now.Brokers, nil
	}
	for { // kgo only learns from requests that it routes itself, and it may pick a hung node
		attemptCtx, cancel := context.WithTimeout(ctx, metadataTimeout)
		resp, err := fetchMetadata(attemptCtx, c.Client, []string{})
		cancel()
		if err == nil {
			c.localBroker.learned.Store(&resp.Brokers)
			return resp.Brokers, nil
		}
		if !Pause(ctx, retryInterval) {
			return nil, err
		}
	}
}

// Pause sleeps for d. It reports whether ctx is still alive.
func Pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// mayRetry backs off and reports whether another attempt is allowed.
func mayRetry(ctx context.Context, deadline time.Time) bool {
	return time.Now().Before(deadline) && Pause(ctx, retryInterval)
}

// plainDialError unwraps the system's error from what the library puts around it.
func plainDialError(err error) error {
	var op *net.OpError
	if errors.As(err, &op) {
		return op
	}
	return err
}
