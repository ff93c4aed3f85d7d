package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

const (
	// maxShareRecords bounds the records that the command locks with one fetch.
	maxShareRecords = 500
	// busyShareWait is the wait of a fetch while other leaders may have records.
	busyShareWait = 5 * time.Millisecond

	peekHint = "--peek shows a queue without using deliveries"
)

// queueReader prints and acknowledges the records of a share group. It asks one leader at a time, for no more than it will print.
//
// A released record would come straight back, until its deliveries are used up. So releases wait for the end of the command, and that
// comes before the first lock expires. releaseToRepeat is the exception.
type queueReader struct {
	a      *cli.App
	o      *consumeOptions
	member *shareMember
	kind   kgo.AckStatus   // of acknowledgement
	ends   map[int32]int64 // of -e
	write  func(*kgo.Record) error

	printed    int64
	printedIn  map[int32]int64
	reachedEnd map[int32]bool // the last record before the end, or a later one, was printed
	releaseBy  time.Time      // zero unless releases are waiting
	released   int64          // of printed, by releaseToRepeat
	lastRecord time.Time
	lastNote   time.Time
}

func (r *queueReader) run(ctx context.Context) error {
	for idle := false; ; {
		before := r.printed
		if err := r.round(ctx, idle); err != nil || r.wanted() == 0 {
			return err
		}
		idle = r.printed == before
		if !idle {
			r.lastRecord = time.Now()
		} else if err := r.tolerate(ctx, r.releaseToRepeat(ctx)); err != nil {
			return err
		}
		if r.o.toEnd && (idle || len(r.reachedEnd) > 0) {
			if done, err := r.atEnd(ctx); err != nil || done {
				return err
			}
		}
	}
}

// wanted returns how many records the next fetch may lock.
func (r *queueReader) wanted() int32 {
	if r.o.count == 0 {
		return maxShareRecords
	}
	return int32(min(maxShareRecords, r.o.count-r.printed))
}

// round fetches once from each leader.
func (r *queueReader) round(ctx context.Context, idle bool) error {
	if err := r.tolerate(ctx, r.member.refresh(ctx)); err != nil {
		return err
	}
	sessions, wait := r.member.activeSessions(), busyShareWait
	if len(sessions) == 0 {
		client.Pause(ctx, cli.RetryInterval)
	} else if idle {
		wait = cli.ReadMaxWait / time.Duration(len(sessions))
	}
	for _, s := range sessions {
		if err := r.readFrom(ctx, s, wait); err != nil || r.wanted() == 0 {
			return err
		}
	}
	return ctx.Err()
}

func (r *queueReader) readFrom(ctx context.Context, s *shareSession, wait time.Duration) error {
	if !r.releaseBy.IsZero() {
		wait = min(wait, time.Until(r.releaseBy))
	}
	if wait <= 0 {
		return stoppedReleasing("the locks of the first records are about to expire")
	}
	records, fetchErr := s.fetch(ctx, r.wanted(), wait)
	if r.kind != kgo.AckRelease {
		defer r.flush(ctx, s)
	} else if len(records) > 0 && r.releaseBy.IsZero() {
		r.releaseBy = time.Now().Add(s.lockDuration / 2)
	}
	for _, record := range records {
		if r.wanted() == 0 { // before KIP-1206, a leader locks whole batches
			break
		}
		if err := r.write(record); err != nil {
			return err
		}
		s.mark(record.Partition, record.Offset, r.kind)
		r.printed++
		r.printedIn[record.Partition]++
		if record.Offset+1 >= r.ends[record.Partition] {
			r.reachedEnd[record.Partition] = true
		}
	}
	return r.tolerate(ctx, fetchErr)
}

// tolerate returns an error that ends the command. After any other it pauses, and has the leaders looked up again.
func (r *queueReader) tolerate(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	if isFatalShareError(err) {
		return err
	}
	if r.lastNote.IsZero() {
		r.lastNote = time.Now() // a single failure is routine
	} else if time.Since(r.lastNote) > r.a.Timeout {
		r.lastNote = time.Now()
		r.a.Note("retrying: %s", cli.Describe(err))
	}
	r.member.heartbeatDue = time.Time{}
	client.Pause(ctx, cli.RetryInterval)
	return ctx.Err()
}

func (r *queueReader) flush(ctx context.Context, s *shareSession) {
	if err := s.flush(ctx); err != nil {
		r.a.Note("an acknowledgement failed, so its records may be delivered again: %s", cli.Describe(err))
	}
}

func (r *queueReader) flushAll(ctx context.Context) {
	for _, s := range r.member.sessions {
		if s.epoch != openEpoch { // else its end has released them
			r.flush(ctx, s)
		}
	}
}

func (r *queueReader) close(ctx context.Context) {
	r.flushAll(ctx)
	if r.kind == kgo.AckRelease && r.printed > 0 {
		r.a.Note("released %s; each release uses one of a record's deliveries, and it is given up after the last. %s",
			cli.Count(int(r.printed), "record"), peekHint)
	}
	if err := r.member.leave(ctx); err != nil {
		r.a.Note("failed to leave the group, which keeps this member until its session expires: %s", cli.Describe(err))
	}
}

// atEnd reports whether all records before the ends are finished, by whichever member. For releases, it is enough that none is available.
func (r *queueReader) atEnd(ctx context.Context) (bool, error) {
	groups, err := r.member.c.DescribeGroups(ctx, r.member.group)
	if errors.As(err, new(*client.NoGroupError)) { // the first heartbeat creates it
		return false, nil
	} else if err != nil {
		return false, err
	}
	var limited error
	ended := 0
	for _, p := range groups[0].Partitions {
		end, wanted := r.ends[p.Partition]
		unavailable := max(r.printedIn[p.Partition], p.Share.Locked+p.Share.BackingOff+p.Share.Archiving)
		switch {
		case p.Topic != r.o.topic || !wanted:
		case p.Lag == 0 || p.Share.Oldest >= end:
			ended++
		case r.kind != kgo.AckRelease:
		case r.reachedEnd[p.Partition] || p.Lag > 0 && p.Lag <= unavailable:
			ended++
		case p.Share.Order != nil && p.Share.Order.Waiting > 0 && p.Lag <= unavailable+p.Share.Order.Waiting:
			ended++
			limited = stoppedReleasing(fmt.Sprintf("the other records of %s/%d wait for earlier ones with their keys", p.Topic, p.Partition))
		case p.Share.AtLimit && p.Share.Retrying <= unavailable:
			ended++
			limited = stoppedReleasing(fmt.Sprintf("%s/%d is at share.partition.max.record.locks", p.Topic, p.Partition))
		}
	}
	if ended < len(r.ends) {
		return false, nil
	}
	return true, limited
}

func stoppedReleasing(reason string) error {
	return cli.NewFailure(cli.ExitPartial, "stopped, so that no record is delivered twice: %s", reason)
}
