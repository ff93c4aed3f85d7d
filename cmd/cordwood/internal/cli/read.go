package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/transport/client"
)

// Limits of reading.
const (
	MaxPollRecords       = 10_000 // records of one poll
	ReadMaxWait          = 500 * time.Millisecond
	ReadBytes            = 16 << 20
	ReadPartBytes        = 1 << 20
	ReadIdle             = time.Second // without records, before the ends are checked again
	maxConcurrentFetches = 4
)

// LogReader reads partitions from given offsets, up to given ends or forever.
type LogReader struct {
	Topic string
	From  map[int32]int64
	Ends  map[int32]int64 // exclusive; nil: read forever

	Committed bool   // read_committed
	Rack      string // empty: read from the leaders

	position map[int32]int64
	progress time.Time // of the last record
}

// ReadLog calls each for every record, including control records, in the order of offsets within a partition. It stops when
// each returns false or all ends are reached. A partition has reached its end when the record before it was read, or when the
// log start has passed it. If the log stays shorter than the end for --timeout, its tail is lost: ReadLog notes that and stops
// waiting.
func (a *App) ReadLog(ctx context.Context, c *client.Client, l *LogReader, each func(*kgo.Record) (bool, error)) error {
	l.position, l.progress = map[int32]int64{}, time.Now()
	start := map[int32]kgo.Offset{}
	for p, at := range l.From {
		l.position[p] = at
		if l.Ends == nil || at < l.Ends[p] {
			start[p] = kgo.NewOffset().At(at)
		}
	}
	if len(start) == 0 {
		return nil
	}
	r, err := a.Connect(ctx,
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{l.Topic: start}),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), // of a partition whose log start passed us
		kgo.KeepControlRecords(), IsolationLevel(l.Committed), kgo.Rack(l.Rack), kgo.RecheckPreferredReplicaInterval(ReadReplicaLease),
		kgo.FetchMaxWait(ReadMaxWait), kgo.FetchMaxBytes(ReadBytes), kgo.FetchMaxPartitionBytes(ReadPartBytes),
		kgo.MaxConcurrentFetches(maxConcurrentFetches),
	)
	if err != nil {
		return err
	}
	defer r.Close()
	left, stall := len(start), a.WatchStall(c, l.Topic)
	for left > 0 {
		idle, cancel := context.WithTimeout(ctx, ReadIdle)
		fetches := r.PollRecords(idle, MaxPollRecords)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := a.FetchError(fetches); err != nil {
			return err
		}
		ended, more, err := l.deliver(fetches, each)
		if err != nil || !more {
			return err
		}
		if l.Ends == nil {
			stall.Polled(ctx, fetches, func() map[int32]int64 { return l.position })
		}
		if l.Ends != nil && time.Since(l.progress) >= ReadIdle {
			finished, err := a.reachedEnds(ctx, c, l)
			if err != nil {
				return err
			}
			ended = append(ended, finished...)
		}
		if left -= len(ended); len(ended) > 0 {
			r.PauseFetchPartitions(map[string][]int32{l.Topic: ended})
		}
	}
	return nil
}

// FetchError returns the first error that retrying cannot fix. A log that has become shorter is only noted.
func (a *App) FetchError(fetches kgo.Fetches) (first error) {
	fetches.EachError(func(topic string, p int32, err error) {
		var shorter *kgo.ErrDataLoss
		var session *kgo.ErrGroupSession
		switch {
		case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		case errors.As(err, &shorter):
			a.Note("%s/%d: records from offset %d on are lost: %v", topic, p, shorter.ResetTo, err)
		case errors.As(err, &session):
			if first == nil && isFatalGroupError(session.Err) {
				first = session.Err
			} else {
				a.Note("not in the group, joining again: %s", Describe(session.Err))
			}
		case first == nil:
			first = fmt.Errorf("%s/%d: %w", topic, p, err)
		}
	})
	return first
}

// isFatalGroupError reports whether rejoining the group cannot succeed.
func isFatalGroupError(err error) bool {
	var refused *kerr.Error
	return errors.As(err, &refused) && !refused.Retriable && refused != kerr.UnknownMemberID && refused != kerr.IllegalGeneration
}

// deliver passes the records of one poll to each. It returns the partitions that reached their end.
func (l *LogReader) deliver(fetches kgo.Fetches, each func(*kgo.Record) (bool, error)) (ended []int32, more bool, err error) {
	for it := fetches.RecordIter(); !it.Done(); {
		r := it.Next()
		l.progress = time.Now()
		if l.atEnd(r.Partition) {
			continue
		}
		if l.Ends != nil && r.Offset >= l.Ends[r.Partition] {
			l.position[r.Partition] = l.Ends[r.Partition]
			ended = append(ended, r.Partition)
			continue
		}
		l.position[r.Partition] = r.Offset + 1
		if more, err := each(r); err != nil || !more {
			return ended, false, err
		}
		if l.atEnd(r.Partition) {
			ended = append(ended, r.Partition)
		}
	}
	return ended, true, nil
}

// atEnd reports whether a partition has been read to its end.
func (l *LogReader) atEnd(p int32) bool { return l.Ends != nil && l.position[p] >= l.Ends[p] }

// reachedEnds finds out why no more records arrive, and ends the partitions whose last records no longer exist.
func (a *App) reachedEnds(ctx context.Context, c *client.Client, l *LogReader) (ended []int32, err error) {
	var open []int32
	for p := range l.From {
		if !l.atEnd(p) {
			open = append(open, p)
		}
	}
	starts, err := c.AllOffsets(ctx, l.Topic, open, client.First)
	if err != nil {
		return nil, err
	}
	now, err := c.AllOffsets(ctx, l.Topic, open, client.End)
	if err != nil {
		return nil, err
	}
	if l.Committed {
		l.skipAborted(ctx, c, open)
	}
	stuck := time.Since(l.progress) >= a.Timeout
	for _, p := range open {
		switch {
		case l.atEnd(p):
			ended = append(ended, p)
		case starts[p] >= l.Ends[p], stuck && now[p] <= l.position[p]:
			if starts[p] < l.Ends[p] {
				a.Note("%s/%d ends at %d now, and ended at %d before", l.Topic, p, now[p], l.Ends[p])
			}
			l.position[p] = l.Ends[p]
			ended = append(ended, p)
		case stuck:
			_, obstacle := a.storeObstacle(ctx, c, l.Topic, map[int32]int64{p: l.position[p]})
			return ended, NewFailure(ExitUnreachable, "%s/%d: no records came for %s, from offset %d of %d%s",
				l.Topic, p, a.Timeout, l.position[p], l.Ends[p], obstacle)
		}
	}
	return ended, nil
}

// skipAborted ends the partitions that have only aborted records left. Their marker may lie beyond the end, so no record signals it.
func (l *LogReader) skipAborted(ctx context.Context, c *client.Client, partitions []int32) {
	readTo := map[client.TopicPartition]int64{}
	for _, p := range partitions {
		readTo[client.TopicPartition{Topic: l.Topic, Partition: p}] = l.position[p]
	}
	unread, _ := Backlog(ctx, c, readTo, true) // a failed partition stays open, until the next check or the timeout
	for p, u := range unread {
		if end := l.Ends[p.Partition]; u.Next >= end {
			l.position[p.Partition] = end
		}
	}
}

// Backlog finds the next record that a consumer gets after each offset. It advances readTo and repeats the request while that makes
// progress, because a leader skips a limited number of aborted batches at a time.
func Backlog(
	ctx context.Context, c *client.Client, readTo map[client.TopicPartition]int64, committed bool,
) (map[client.TopicPartition]client.Unread, error) {
	if !committed {
		return c.UnreadUncommitted(ctx, readTo)
	}
	for {
		unread, err := c.Unread(ctx, readTo)
		advanced := false
		for p, u := range unread {
			if readTo[p] < u.Next && u.Next < u.End {
				readTo[p], advanced = u.Next, true
			}
		}
		if err != nil || !advanced {
			return unread, err
		}
	}
}

// ReadReplicaLease is how long a reader stays with a follower before it asks the leader again. franz-go does not leave one that is down.
const ReadReplicaLease = 10 * time.Second

// IsolationLevel returns the consumer option for read_committed or read_uncommitted.
func IsolationLevel(committed bool) kgo.Opt {
	if committed {
		return kgo.FetchIsolationLevel(kgo.ReadCommitted())
	}
	return kgo.FetchIsolationLevel(kgo.ReadUncommitted())
}
