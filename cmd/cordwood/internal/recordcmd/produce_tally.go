package recordcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// sentAt is the context key of the time when a record was passed to the producer.
type sentAt struct{}

// tally counts the outcome of every record, and writes the acknowledged ones to a file.
type tally struct {
	opt   *ProduceOptions
	acked *ackedFile
	abort context.CancelCauseFunc // ends the run

	mu           sync.Mutex
	start        time.Time
	lastProgress time.Time // last acknowledgement, or first send after being idle
	sent         int64
	ok           int64
	failed       int64
	firstErr     error
	nextOffset   *int64 // of a conditional run that has written a record
	took         *hdrhistogram.Histogram
}

func newTally(o *ProduceOptions, acked *ackedFile, abort context.CancelCauseFunc) *tally {
	return &tally{opt: o, acked: acked, abort: abort, start: time.Now(), took: cli.NewHistogram()}
}

func (t *tally) sending() {
	t.mu.Lock()
	if t.sent == t.ok+t.failed {
		t.lastProgress = time.Now()
	}
	t.sent++
	t.mu.Unlock()
}

// watch aborts the run when pending records see no acknowledgement for --delivery-timeout. kgo checks record timeouts only when it sends
// a request or receives a response.
func (t *tally) watch(ctx context.Context) {
	for client.Pause(ctx, cli.RetryInterval) {
		t.mu.Lock()
		t.abortIfStalled(cli.ErrNoResponse)
		t.mu.Unlock()
	}
}

// stalledFor returns how long pending records have seen no acknowledgement.
func (t *tally) stalledFor() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sent == t.ok+t.failed {
		return 0
	}
	return time.Since(t.lastProgress)
}

// abortIfStalled aborts the run after --delivery-timeout without progress. The caller holds mu.
func (t *tally) abortIfStalled(err error) {
	if t.sent > t.ok+t.failed && time.Since(t.lastProgress) >= t.opt.Delivery {
		t.abort(&cli.DeliveryTimeoutError{Within: t.opt.Delivery, Err: cmp.Or(t.firstErr, err)})
	}
}

// done counts one record. If its line cannot be written, the run stops: verify would never check an acknowledgement that is
// missing in the file.
func (t *tally) done(r *kgo.Record, err error) {
	if err == nil && t.opt.AcksCount != 0 {
		if werr := t.acked.write(r); werr != nil {
			t.abort(werr)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		err = t.opt.refusals.withMessage(r.Partition, err)
		t.abortIfStalled(err)
		t.failed++
		if t.firstErr == nil {
			t.firstErr = err
		}
		return
	}
	t.ok++
	if t.opt.conditional {
		t.nextOffset = new(r.Offset + 1)
	}
	t.lastProgress = time.Now()
	if at, ok := r.Context.Value(sentAt{}).(time.Time); ok && t.opt.AcksCount != 0 {
		_ = t.took.RecordValue(max(1, time.Since(at).Microseconds())) // values above ten minutes are dropped
	}
}

// counts returns sent, acknowledged and failed records so far.
func (t *tally) counts() (sent, ok, failed int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sent, t.ok, t.failed
}

// view returns the final summary. Pending records count as failed.
func (t *tally) view() (*ProduceView, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := &ProduceView{APIVersion: cli.APIVersion, Topic: t.opt.Topic, Tag: t.opt.tag, Sent: t.sent, Acknowledged: t.ok, Failed: t.sent - t.ok,
		Seconds: float64(time.Since(t.start).Milliseconds()) / 1000, NextOffset: t.nextOffset}
	if t.took.TotalCount() > 0 {
		ms := func(us int64) float64 { return float64(us) / 1000 }
		v.AckMillis = &ackTime{P50: ms(t.took.ValueAtQuantile(50)), P99: ms(t.took.ValueAtQuantile(99)), Max: ms(t.took.Max())}
	}
	return v, t.firstErr
}

// ackedFile appends a line per acknowledged record. Whole lines are written at once, so a killed process leaves at most one unterminated
// line, which verify leaves out.
type ackedFile struct {
	f *os.File
}

// openAcked opens the file for appending; no name means no file.
func openAcked(name string) (*ackedFile, error) {
	if name == "" {
		return &ackedFile{}, nil
	}
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("--acked: %w", err)
	}
	return &ackedFile{f: f}, nil
}

// write appends partition<TAB>offset<TAB>id. The operating system has the line when write returns.
func (a *ackedFile) write(r *kgo.Record) error {
	if a.f == nil {
		return nil
	}
	line := make([]byte, 0, 64)
	line = strconv.AppendInt(line, int64(r.Partition), 10)
	line = append(line, '\t')
	line = strconv.AppendInt(line, r.Offset, 10)
	line = append(line, '\t')
	line = append(append(line, recordID(r)...), '\n')
	if _, err := a.f.Write(line); err != nil {
		return fmt.Errorf("--acked: %w", err)
	}
	return nil
}

func (a *ackedFile) close() error {
	if a.f == nil {
		return nil
	}
	return a.f.Close()
}

// produceLineInterval is the time between progress lines, without a terminal.
const produceLineInterval = 5 * time.Second

// progress describes the run so far.
func (t *tally) progress() (fraction float64, text string) {
	_, ok, failed := t.counts()
	errorCount := cli.Count(int(failed), "error")
	if t.opt.count == 0 {
		return cli.UnknownFraction, fmt.Sprintf("produced %d  %s", ok, errorCount)
	}
	return float64(ok+failed) / float64(t.opt.count), fmt.Sprintf("produced %d/%d  %s", ok, t.opt.count, errorCount)
}
