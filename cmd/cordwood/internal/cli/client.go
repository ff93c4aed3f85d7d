package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/client"
)

// Connect returns a client that has reached one of --brokers. The caller closes it.
func (a *App) Connect(ctx context.Context, opts ...kgo.Opt) (*client.Client, error) {
	return a.ConnectProducer(ctx, nil, opts...)
}

// ProducedFunc is client.Options.OnProduced.
type ProducedFunc = func(partition int32, errorCode int16, message *string)

// ConnectProducer is Connect for a client that reports the results in its Produce responses.
func (a *App) ConnectProducer(ctx context.Context, onProduced ProducedFunc, opts ...kgo.Opt) (*client.Client, error) {
	opts = append(opts, kgo.WithHooks(&changeTracker{a}))
	if a.Verbose {
		opts = append(opts, kgo.WithHooks(&RequestLog{App: a}))
	}
	o, err := a.ClientOptions(ctx)
	if err != nil {
		return nil, err
	}
	o.Timeout, o.Version, o.OnGap, o.OnSeed, o.Kafka = a.Timeout, BuildVersion(), a.NoteGap, a.noteSeed, opts
	o.FollowProgress, o.NodeTimeout = true, nodeTimeout(a.Timeout)
	o.OnProduced = onProduced
	return client.Connect(ctx, o)
}

// nodeTimeout returns the share of --timeout for which a report waits for each node. A report has several such rounds, and must still end
// in time beside a hung node.
func nodeTimeout(timeout time.Duration) time.Duration { return max(time.Second, timeout/10) }

// noteSeed reports a problem with a bootstrap address, once per address.
func (a *App) noteSeed(address string, err error) {
	if _, reported := a.seedsReported.LoadOrStore(address, true); reported {
		return
	}
	var notBroker *client.NoBrokerError
	var security *client.SecurityError
	switch {
	case errors.As(err, &notBroker), errors.As(err, &security):
		a.Note("%v", err)
	case errors.Is(err, syscall.ECONNREFUSED):
		a.Note("%s refuses connections: trying again for %s (--timeout)", address, a.Timeout)
	case errors.Is(err, client.ErrSilent):
		a.Note("%s does not respond: trying for %s (--timeout)", address, a.Timeout)
	default:
		a.Note("%s cannot be reached: trying again for %s (--timeout): %v", address, a.Timeout, err)
	}
}

// NoteGap reports a missing part of a result on standard error.
func (a *App) NoteGap(g client.Gap) { a.Note("%s: %s", g.What, Describe(g.Err)) }

// WithClient runs fn with a connected client, all of it within --timeout.
func (a *App) WithClient(ctx context.Context, fn func(context.Context, *client.Client) error) error {
	if _, err := a.ClientOptions(ctx); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	c, err := a.Connect(limited)
	if err != nil {
		return err
	}
	defer c.Close()
	return a.Explain(ctx, fn(limited, c))
}

// diagnoseTimeout is how long explain may take, after a command has already failed.
const diagnoseTimeout = time.Second

var errNoController = errors.New("the cluster has no controller to handle the request")

// Explain adds a hint to a timeout or network error if the cluster has no controller.
func (a *App) Explain(ctx context.Context, err error) error {
	var f *Failure
	if err == nil || ctx.Err() != nil || errors.As(err, &f) || CodeOf(err) != ExitUnreachable {
		return err
	}
	why := a.noControllerReason(ctx)
	if why == "" {
		return err
	}
	var timedOut *DeliveryTimeoutError
	if CodeIn(err) == 0 && !errors.As(err, &timedOut) {
		err = errNoController // kgo only reports a timeout
	}
	return &Failure{Code: ExitUnreachable, Err: err, Hint: why}
}

// noControllerReason queries all of --brokers in parallel and uses the first response. It returns "" if there is a controller or no node
// responds in time.
func (a *App) noControllerReason(ctx context.Context) string {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	o, err := a.ClientOptions(ctx)
	if err != nil {
		return ""
	}
	views := make(chan *client.View, len(o.Seeds))
	for _, address := range o.Seeds {
		wg.Go(func() {
			v, _ := o.FetchView(ctx, address) // nil if it does not respond
			views <- v
		})
	}
	for range o.Seeds {
		if v := <-views; v != nil {
			return v.NoControllerReason()
		}
	}
	return ""
}

// ShowResult is show for a fetch that needs a connected client.
func (a *App) ShowResult(ctx context.Context, shape View, fetch func(context.Context, *client.Client) (View, error)) error {
	return a.Show(ctx, shape, func(ctx context.Context) (v View, err error) {
		err = a.WithClient(ctx, func(ctx context.Context, c *client.Client) (err error) {
			v, err = fetch(ctx, c)
			return err
		})
		return v, err
	})
}

// RetryInterval is the backoff between attempts.
const RetryInterval = 100 * time.Millisecond

// RequestLog is -v: a line per request and per dial.
type RequestLog struct{ App *App }

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (l *RequestLog) OnBrokerE2E(meta kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	to := net.JoinHostPort(meta.Host, fmt.Sprint(meta.Port))
	if err := e2e.Err(); err != nil {
		fmt.Fprintf(l.App.Err, "%s of %s: %v\n", kmsg.NameForKey(key), to, err)
		return
	}
	fmt.Fprintf(l.App.Err, "%s of %s: %s\n", kmsg.NameForKey(key), to, e2e.DurationE2E().Round(time.Microsecond))
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (l *RequestLog) OnBrokerConnect(meta kgo.BrokerMetadata, took time.Duration, _ net.Conn, err error) {
	to := net.JoinHostPort(meta.Host, fmt.Sprint(meta.Port))
	if err != nil {
		fmt.Fprintf(l.App.Err, "dial %s: %v\n", to, err)
		return
	}
	fmt.Fprintf(l.App.Err, "dial %s: %s\n", to, took.Round(time.Microsecond))
}

// Timing of waits and retries.
const (
	PropagationTimeout = 2 * time.Second       // for a metadata change to reach all nodes
	PollInterval       = 20 * time.Millisecond // while waiting for it
)
