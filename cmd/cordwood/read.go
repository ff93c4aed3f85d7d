package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/transport/client"
)

const (
	maxPollRecords       = 10_000 // records of one poll
	readMaxWait          = 500 * time.Millisecond
	readBytes            = 16 << 20
	readPartBytes        = 1 << 20
	readIdle             = time.Second // without records, before the ends are checked again
	maxConcurrentFetches = 4
)

// logReader reads partitions from given offsets, up to given ends or forever.
type logReader struct {
	topic string
	from  map[int32]int64
	ends  map[int32]int64 // exclusive; nil: read forever

	committed bool   // read_committed
	rack      string // empty: read from the leaders

	position map[int32]int64
	progress time.Time // of the last record
}

// readLog calls each for every record, including control records, in the order of offsets within a partition. It stops when
// each returns false or all ends are reached. A partition has reached its end when the record before it was read, or when the
// log start has passed it. If the log stays shorter than the end for --timeout, its tail is lost: readLog notes that and stops
// waiting.
func (a *app) readLog(ctx context.Context, c *client.Client, l *logReader, each func(*kgo.Record) (bool, error)) error {
	l.position, l.progress = map[int32]int64{}, time.Now()
	start := map[int32]kgo.Offset{}
	for p, at := range l.from {
		l.position[p] = at
		if l.ends == nil || at < l.ends[p] {
			start[p] = kgo.NewOffset().At(at)
		}
	}
	if len(start) == 0 {
		return nil
	}
	r, err := a.connect(ctx,
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{l.topic: start}),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), // of a partition whose log start passed us
		kgo.KeepControlRecords(), isolationLevel(l.committed), kgo.Rack(l.rack), kgo.RecheckPreferredReplicaInterval(readReplicaLease),
		kgo.FetchMaxWait(readMaxWait), kgo.FetchMaxBytes(readBytes), kgo.FetchMaxPartitionBytes(readPartBytes),
		kgo.MaxConcurrentFetches(maxConcurrentFetches),
	)
	if err != nil {
		return err
	}
	defer r.Close()
	left := len(start)
	for left > 0 {
		idle, cancel := context.WithTimeout(ctx, readIdle)
		fetches := r.PollRecords(idle, maxPollRecords)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := a.fetchError(fetches); err != nil {
			return err
		}
		ended, more, err := l.deliver(fetches, each)
		if err != nil || !more {
			return err
		}
		if l.ends != nil && time.Since(l.progress) >= readIdle {
			finished, err := a.reachedEnds(ctx, c, l)
			if err != nil {
				return err
			}
			ended = append(ended, finished...)
		}
		if left -= len(ended); len(ended) > 0 {
			r.PauseFetchPartitions(map[string][]int32{l.topic: ended})
		}
	}
	return nil
}

// fetchError returns the first error that retrying cannot fix. A log that has become shorter is only noted.
func (a *app) fetchError(fetches kgo.Fetches) (first error) {
	fetches.EachError(func(topic string, p int32, err error) {
		var shorter *kgo.ErrDataLoss
		var session *kgo.ErrGroupSession
		switch {
		case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		case errors.As(err, &shorter):
			a.note("%s/%d: records from offset %d on are lost: %v", topic, p, shorter.ResetTo, err)
		case errors.As(err, &session):
			if first == nil && isFatalGroupError(session.Err) {
				first = session.Err
			} else {
				a.note("not in the group, joining again: %s", describe(session.Err))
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
func (l *logReader) deliver(fetches kgo.Fetches, each func(*kgo.Record) (bool, error)) (ended []int32, more bool, err error) {
	for it := fetches.RecordIter(); !it.Done(); {
		r := it.Next()
		l.progress = time.Now()
		if l.atEnd(r.Partition) {
			continue
		}
		if l.ends != nil && r.Offset >= l.ends[r.Partition] {
			l.position[r.Partition] = l.ends[r.Partition]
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
func (l *logReader) atEnd(p int32) bool { return l.ends != nil && l.position[p] >= l.ends[p] }

// reachedEnds finds out why no more records arrive, and ends the partitions whose last records no longer exist.
func (a *app) reachedEnds(ctx context.Context, c *client.Client, l *logReader) (ended []int32, err error) {
	var open []int32
	for p := range l.from {
		if !l.atEnd(p) {
			open = append(open, p)
		}
	}
	starts, err := c.AllOffsets(ctx, l.topic, open, client.First)
	if err != nil {
		return nil, err
	}
	now, err := c.AllOffsets(ctx, l.topic, open, client.End)
	if err != nil {
		return nil, err
	}
	if l.committed {
		l.skipAborted(ctx, c, open)
	}
	stuck := time.Since(l.progress) >= a.timeout
	for _, p := range open {
		switch {
		case l.atEnd(p):
			ended = append(ended, p)
		case starts[p] >= l.ends[p], stuck && now[p] <= l.position[p]:
			if starts[p] < l.ends[p] {
				a.note("%s/%d ends at %d now, and ended at %d before", l.topic, p, now[p], l.ends[p])
			}
			l.position[p] = l.ends[p]
			ended = append(ended, p)
		case stuck:
			return ended, newFailure(exitUnreachable, "%s/%d: no records came for %s, from offset %d of %d",
				l.topic, p, a.timeout, l.position[p], l.ends[p])
		}
	}
	return ended, nil
}

// skipAborted ends the partitions that have only aborted records left. Their marker may lie beyond the end, so no record signals it.
func (l *logReader) skipAborted(ctx context.Context, c *client.Client, partitions []int32) {
	readTo := map[client.TopicPartition]int64{}
	for _, p := range partitions {
		readTo[client.TopicPartition{Topic: l.topic, Partition: p}] = l.position[p]
	}
	unread, _ := backlog(ctx, c, readTo, true) // a failed partition stays open, until the next check or the timeout
	for p, u := range unread {
		if end := l.ends[p.Partition]; u.Next >= end {
			l.position[p.Partition] = end
		}
	}
}

// backlog finds the next record that a consumer gets after each offset. It advances readTo and repeats the request while that makes
// progress, because a leader skips a limited number of aborted batches at a time.
func backlog(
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

// readReplicaLease is how long a reader stays with a follower before it asks the leader again. franz-go does not leave one that is down.
const readReplicaLease = 10 * time.Second

func isolationLevel(committed bool) kgo.Opt {
	if committed {
		return kgo.FetchIsolationLevel(kgo.ReadCommitted())
	}
	return kgo.FetchIsolationLevel(kgo.ReadUncommitted())
}
