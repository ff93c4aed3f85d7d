package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	silentAfter      = time.Second            // before OnSeed is called for an unresponsive seed
	httpProbeTimeout = 500 * time.Millisecond // after the time to connect has run out
	seedGrace        = 200 * time.Millisecond // for the other seeds, once one has responded
)

// ErrSilent is passed to OnSeed for a seed that neither responds nor refuses the connection.
var ErrSilent = errors.New("no response")

// seed is one address of Options.Seeds, and its probe result.
type seed struct {
	address   string
	responded bool
	err       error // of the last try; nil: none has ended
	reported  bool  // its fatal error was passed to OnSeed
}

func (s *seed) fatal() bool { return fatal(s.err) != nil }

// fatal returns the non-retriable error that err wraps, or nil.
func fatal(err error) error {
	var notBroker *NoBrokerError
	var security *SecurityError
	switch {
	case errors.As(err, &notBroker):
		return notBroker
	case errors.As(err, &security):
		return security
	}
	return nil
}

// probeSeeds returns once a seed has responded, and drops those that hang or failed fatally. If none responds, it returns the last error.
func (o *Options) probeSeeds(ctx context.Context, k *kgo.Client) error {
	type outcome struct {
		of  int
		err error
	}
	probeCtx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	outcomes := make(chan outcome)
	seeds := make([]seed, len(o.Seeds))
	for i, b := range k.SeedBrokers() {
		seeds[i].address = o.Seeds[i]
		wg.Go(func() {
			for {
				err := o.probeSeed(probeCtx, b, o.Seeds[i])
				if err != nil && hasEnded(probeCtx) {
					return // the error of an interrupted probe would replace the reason that an earlier one has found
				}
				select {
				case outcomes <- outcome{i, err}:
				case <-probeCtx.Done():
					return
				}
				if err == nil || fatal(err) != nil || !Pause(probeCtx, retryInterval) {
					return
				}
			}
		})
	}
	silence := time.After(silentAfter)
	var grace <-chan time.Time // starts at the first response
	reported := false
	for {
		select {
		case got := <-outcomes:
			s := &seeds[got.of]
			s.responded, s.err = got.err == nil, got.err
			if s.responded && grace == nil {
				grace = time.After(seedGrace)
			}
		case <-silence:
			reported = reported || grace == nil && o.reportSeeds(seeds)
		case <-grace:
			return keepUsable(k, seeds)
		case <-ctx.Done():
			if grace == nil {
				return cmp.Or(o.webServerAmong(ctx, seeds), lastError(seeds, ctx.Err()))
			}
			return lastError(seeds, ctx.Err())
		}
		if !slices.ContainsFunc(seeds, func(s seed) bool { return !s.fatal() }) {
			return lastError(seeds, nil)
		}
		for i := range seeds {
			if s := &seeds[i]; s.fatal() && !s.reported {
				s.reported = true
				o.reportSeed(s)
			}
		}
		switch {
		case slices.ContainsFunc(seeds, func(s seed) bool { return !s.responded && s.err == nil }):
		case grace != nil:
			return keepUsable(k, seeds)
		case !reported:
			reported = o.reportSeeds(seeds)
		}
	}
}

// hasEnded also looks at the deadline, because a dialer can notice that before ctx does.
func hasEnded(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}

// probeSeed sends one Metadata request to a seed.
func (o *Options) probeSeed(ctx context.Context, b *kgo.Broker, address string) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	_, err := b.Request(ctx, req)
	if err == nil {
		return nil
	}
	if mismatch := o.Security.mismatch(ctx, address, err); mismatch != nil {
		return mismatch
	}
	if strings.Contains(err.Error(), "invalid large response size") {
		// kgo reads the first bytes of any other protocol as a size, and has no typed error for that.
		return &NoBrokerError{Address: address, Web: strings.Contains(err.Error(), "HTTP")}
	}
	if closed := (*kgo.ErrFirstReadEOF)(nil); errors.As(err, &closed) {
		return closedError{err}
	}
	return err
}

// closedError replaces kgo's guess, TLS or SASL, at why a node closed a new connection, after probes have confirmed neither.
type closedError struct{ cause error }

func (closedError) Error() string {
	return "the connection was closed without a response: the node may be at max.connections (limits.connections_max) or at a " +
		"connection_creation_rate quota, or be starting or stopping; its log gives the reason"
}

func (e closedError) Unwrap() error { return e.cause }

// webServerAmong returns a *NoBrokerError for the first seed that is a web server, or nil. It is only for a connection attempt that has
// failed, because a broker reads the probe as the size of a request of 1.2 GB.
func (o *Options) webServerAmong(attempt context.Context, seeds []seed) error {
	if o.TLS != nil || errors.Is(attempt.Err(), context.Canceled) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(attempt), httpProbeTimeout)
	defer cancel()
	found := make([]error, len(seeds))
	var wg sync.WaitGroup
	for i := range seeds {
		wg.Go(func() {
			if s := &seeds[i]; !s.fatal() && speaksHTTP(ctx, s.address) {
				found[i] = &NoBrokerError{Address: s.address, Web: true}
			}
		})
	}
	wg.Wait()
	return cmp.Or(found...)
}

// speaksHTTP reports whether a web server listens at an address. Many wait for the end of a line, which a Kafka request does not have, so
// they appear to hang. A broker closes the connection.
func speaksHTTP(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	if _, err := io.WriteString(conn, "HEAD / HTTP/1.0\r\n\r\n"); err != nil {
		return false
	}
	begin := make([]byte, len("HTTP/"))
	_, err = io.ReadFull(conn, begin)
	return err == nil && string(begin) == "HTTP/"
}

// keepUsable restricts the client to the seeds that responded or failed with a retriable error.
func keepUsable(k *kgo.Client, seeds []seed) error {
	var use []string
	for i := range seeds {
		if s := &seeds[i]; s.responded || s.err != nil && !s.fatal() && !errors.Is(s.err, context.DeadlineExceeded) {
			use = append(use, s.address)
		}
	}
	if len(use) == len(seeds) {
		return nil
	}
	return k.UpdateSeedBrokers(use...)
}

// lastError returns a seed's error that is not a context error, or else other.
func lastError(seeds []seed, other error) error {
	for i := range seeds {
		if err := seeds[i].err; err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled) {
			return err
		}
	}
	return other
}

// reportSeeds reports every seed that has not responded, except those whose fatal error was already reported.
func (o *Options) reportSeeds(seeds []seed) (reported bool) {
	for i := range seeds {
		if s := seeds[i]; !s.responded && !s.fatal() {
			if s.err == nil {
				s.err = ErrSilent
			}
			o.reportSeed(&s)
		}
	}
	return true
}

func (o *Options) reportSeed(s *seed) {
	if o.OnSeed != nil {
		o.OnSeed(s.address, plainDialError(s.err))
	}
}
