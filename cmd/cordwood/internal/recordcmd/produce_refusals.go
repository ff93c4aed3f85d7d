package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// refusalNoteDelay keeps a change of leader, which clients ride out, from being reported.
const refusalNoteDelay = time.Second

// refusals remembers why brokers refuse a topic's records, which the Kafka client does not pass on. A nil one knows of none.
type refusals struct {
	a         *cli.App
	topic     string
	delivery  time.Duration
	partition int32          // negative: records may go to any
	client    *client.Client // once connected

	mu          sync.Mutex
	byPartition map[int32]refusal // of the partitions whose last response was an error
	noted       map[int16]bool    // error codes
}

type refusal struct {
	err         error // with the broker's message
	code        *kerr.Error
	since, last time.Time // of the responses without a success between them
}

func newRefusals(a *cli.App, o *ProduceOptions) *refusals {
	return &refusals{a: a, topic: o.Topic, delivery: o.Delivery, partition: o.Partition,
		byPartition: map[int32]refusal{}, noted: map[int16]bool{}}
}

// observe takes the result for a partition in a Produce response. It reports each kind of error that keeps being retried, once.
func (r *refusals) observe(partition int32, code int16, message *string) {
	if lasting, isNew := r.update(partition, code, message); isNew {
		r.a.Note("retrying for up to %s (--delivery-timeout): %v   [%s]", r.delivery, lasting.err, cli.KafkaName(lasting.code))
	}
}

func (r *refusals) update(partition int32, code int16, message *string) (latest refusal, toNote bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if code == 0 {
		delete(r.byPartition, partition)
		return refusal{}, false
	}
	now := time.Now()
	latest = refusal{err: client.Refused(fmt.Sprintf("%s/%d", r.topic, partition), code, message), code: kerr.TypedErrorForCode(code),
		since: now, last: now}
	if before, ok := r.byPartition[partition]; ok && before.code.Retriable {
		latest.since = before.since
	}
	r.byPartition[partition] = latest
	toNote = latest.code.Retriable && now.Sub(latest.since) >= refusalNoteDelay && !r.noted[code]
	if toNote {
		r.noted[code] = true
	}
	return latest, toNote
}

// watchLeaders reports offline partitions while a run is stalled. The client stops sending to them, so no response says why.
func (r *refusals) watchLeaders(ctx context.Context, stalledFor func() time.Duration) {
	offline := map[int32]bool{}
	for client.Pause(ctx, refusalNoteDelay) {
		if stalledFor() < refusalNoteDelay && len(offline) == 0 {
			continue
		}
		lookUp, cancel := context.WithTimeout(ctx, produceTimeout)
		leaders, err := r.client.Leaders(lookUp, r.topic)
		cancel()
		if err != nil { // the run reports its own timeout
			continue
		}
		for i, leader := range leaders.Nodes {
			switch p := int32(i); {
			case leader < 0 && (r.partition < 0 || r.partition == p):
				offline[p] = true
				r.observe(p, kerr.LeaderNotAvailable.Code, new("the partition has no leader"))
			case offline[p]:
				delete(offline, p)
				r.observe(p, 0, nil)
			}
		}
	}
}

// withMessage adds the broker's message to the error of a record, if the client has reduced that to its code.
func (r *refusals) withMessage(partition int32, err error) error {
	if r == nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.byPartition[partition]; ok && err.Error() == last.code.Error() {
		return last.err
	}
	return err
}

// latestRetried returns the most recent of the refusals that the client has retried without success.
func (r *refusals) latestRetried() (latest refusal, found bool) {
	if r == nil {
		return refusal{}, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.byPartition {
		if x.code.Retriable && x.last.After(latest.last) {
			latest, found = x, true
		}
	}
	return latest, found
}

// explain adds the brokers' last error to that of a run which has timed out. The exit code stays.
func (r *refusals) explain(err error) error {
	latest, found := r.latestRetried()
	if !found || !timedOut(err) {
		return err
	}
	f := &cli.Failure{Code: cli.ExitCodeOf(err), Hint: cli.HintFor(latest.err, latest.code), Kafka: cli.KafkaName(latest.code)}
	if explained, ok := errors.AsType[*cli.Failure](err); ok && explained.Hint != "" {
		f.Hint = explained.Hint
	}
	delivery, isWholeRun := errors.AsType[*cli.DeliveryTimeoutError](err)
	switch age := time.Since(latest.last); {
	case age > 2*produceTimeout:
		f.Err = fmt.Errorf("%w; the last response, %s ago, was: %w", err, age.Round(time.Second), latest.err)
	case isWholeRun:
		f.Err = &cli.DeliveryTimeoutError{Within: delivery.Within, Err: latest.err}
	default:
		f.Err = fmt.Errorf("%w; the last response was: %w", err, latest.err)
	}
	return f
}

// timedOut reports whether a run has ended for lack of an acknowledgement, and not for an error that no retry would have fixed.
func timedOut(err error) bool {
	if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable {
		return false
	}
	_, isWholeRun := errors.AsType[*cli.DeliveryTimeoutError](err)
	return isWholeRun || errors.Is(err, kgo.ErrRecordTimeout)
}
