package main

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

// connect returns a client that has reached one of --brokers. The caller closes it.
func (a *app) connect(ctx context.Context, opts ...kgo.Opt) (*client.Client, error) {
	if a.verbose {
		opts = append(opts, kgo.WithHooks(&requestLog{app: a}))
	}
	o, err := a.clientOptions(ctx)
	if err != nil {
		return nil, err
	}
	o.Timeout, o.Version, o.OnGap, o.OnSeed, o.Kafka = a.timeout, buildVersion(), a.noteGap, a.noteSeed, opts
	o.FollowProgress = true
	return client.Connect(ctx, o)
}

// noteSeed reports a problem with a bootstrap address, once per address.
func (a *app) noteSeed(address string, err error) {
	if _, reported := a.seedsReported.LoadOrStore(address, true); reported {
		return
	}
	var notBroker *client.NoBrokerError
	var security *client.SecurityError
	switch {
	case errors.As(err, &notBroker), errors.As(err, &security):
		a.note("%v", err)
	case errors.Is(err, syscall.ECONNREFUSED):
		a.note("%s refuses connections: trying again for %s (--timeout)", address, a.timeout)
	case errors.Is(err, client.ErrSilent):
		a.note("%s does not respond: trying for %s (--timeout)", address, a.timeout)
	default:
		a.note("%s cannot be reached: trying again for %s (--timeout): %v", address, a.timeout, err)
	}
}

func (a *app) noteGap(g client.Gap) { a.note("%s: %s", g.What, describe(g.Err)) }

// withClient runs fn with a connected client, all of it within --timeout.
func (a *app) withClient(ctx context.Context, fn func(context.Context, *client.Client) error) error {
	if _, err := a.clientOptions(ctx); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	c, err := a.connect(limited)
	if err != nil {
		return err
	}
	defer c.Close()
	return a.explain(ctx, fn(limited, c))
}

// diagnoseTimeout is how long explain may take, after a command has already failed.
const diagnoseTimeout = time.Second

var errNoController = errors.New("the cluster has no controller to handle the request")

// explain adds a hint to a timeout or network error if the cluster has no controller.
func (a *app) explain(ctx context.Context, err error) error {
	var f *failure
	if err == nil || ctx.Err() != nil || errors.As(err, &f) || codeOf(err) != exitUnreachable {
		return err
	}
	why := a.noControllerReason(ctx)
	if why == "" {
		return err
	}
	var timedOut *deliveryTimeoutError
	if codeIn(err) == 0 && !errors.As(err, &timedOut) {
		err = errNoController // kgo only reports a timeout
	}
	return &failure{code: exitUnreachable, err: err, hint: why}
}

// noControllerReason queries all of --brokers in parallel and uses the first response. It returns "" if there is a controller or no node
// responds in time.
func (a *app) noControllerReason(ctx context.Context) string {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	o, err := a.clientOptions(ctx)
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

// showResult is show for a fetch that needs a connected client.
func (a *app) showResult(ctx context.Context, shape view, fetch func(context.Context, *client.Client) (view, error)) error {
	return a.show(ctx, shape, func(ctx context.Context) (v view, err error) {
		err = a.withClient(ctx, func(ctx context.Context, c *client.Client) (err error) {
			v, err = fetch(ctx, c)
			return err
		})
		return v, err
	})
}

// retryInterval is the backoff between attempts.
const retryInterval = 100 * time.Millisecond

// requestLog is -v: a line per request and per dial.
type requestLog struct{ app *app }

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (l *requestLog) OnBrokerE2E(meta kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	to := net.JoinHostPort(meta.Host, fmt.Sprint(meta.Port))
	if err := e2e.Err(); err != nil {
		fmt.Fprintf(l.app.err, "%s of %s: %v\n", kmsg.NameForKey(key), to, err)
		return
	}
	fmt.Fprintf(l.app.err, "%s of %s: %s\n", kmsg.NameForKey(key), to, e2e.DurationE2E().Round(time.Microsecond))
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (l *requestLog) OnBrokerConnect(meta kgo.BrokerMetadata, took time.Duration, _ net.Conn, err error) {
	to := net.JoinHostPort(meta.Host, fmt.Sprint(meta.Port))
	if err != nil {
		fmt.Fprintf(l.app.err, "dial %s: %v\n", to, err)
		return
	}
	fmt.Fprintf(l.app.err, "dial %s: %s\n", to, took.Round(time.Microsecond))
}

const (
	propagationTimeout = 2 * time.Second       // for a metadata change to reach all nodes
	pollInterval       = 20 * time.Millisecond // while waiting for it
)
