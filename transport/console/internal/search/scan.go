package search

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// Limits of a step.
const (
	stepTime        = time.Second // so that the caller can show progress
	resultBytesMax  = 4 << 20     // one record may exceed it
	fetchBytesMin   = 64 << 10    // one batch may exceed it
	fetchBytesMax   = 1 << 20
	decompressedMax = 16 << 20 // of one batch; a few kilobytes can expand to gigabytes
)

// Fetched is a response to a fetch from one partition.
type Fetched struct {
	Batches  []byte        // may end in a partial batch
	Aborted  []Aborted     // transactions whose records are to be left out
	Throttle time.Duration // a quota is used up for this long
	// LogStart is set, and nothing else, if the requested offset was deleted.
	LogStart int64
}

// Aborted is an aborted transaction. It ends at the producer's next marker.
type Aborted struct{ ProducerID, FirstOffset int64 }

// UnavailableError is an error of Scan.Fetch that concerns only one partition, and may pass. All others end the search.
type UnavailableError struct{ Err error }

func (e *UnavailableError) Error() string { return e.Err.Error() }

// Scan runs one step of a search.
type Scan struct {
	Fetch func(ctx context.Context, partition int32, offset int64, maxBytes int32) (*Fetched, error)
	// Match selects records. It must not keep r or its slices.
	Match func(r *client.Record) bool
	Limit int // on the number of matches; at least 1
	Pacer *Pacer

	cursor      *Cursor
	deadline    time.Time
	result      Result
	resultBytes int
	reader      record.RecordReader
}

// Result is what one step has found.
type Result struct {
	Matches     []client.Record // those of each partition are in offset order
	Unavailable []string        // why some partitions could not be read; they stay in the cursor
	Stalled     bool            // no partition that is left could be read
	Throttle    time.Duration   // a quota is used up: the next step should wait this long
}

// Step searches from the cursor on, until it has Limit matches or reaches another limit, and advances the cursor. The partitions take
// turns of one fetch and an equal share of the matches, so that every page of results shows all of them.
//
// No record is lost or repeated between steps, because a range advances past a record only once that has been examined.
func (s *Scan) Step(ctx context.Context, cursor *Cursor) (*Result, error) {
	s.cursor, s.reader.Most = cursor, decompressedMax
	var unavailable []Range
	share := max(1, s.Limit/max(1, len(cursor.Ranges)))
	fetchBytes := int32(fetchBytesMin)
	s.deadline = time.Now().Add(stepTime)
	for len(cursor.Ranges) > 0 && !s.full() && s.result.Throttle == 0 && time.Now().Before(s.deadline) {
		r := cursor.Ranges[0]
		cursor.Ranges = cursor.Ranges[1:]
		began, matches := time.Now(), len(s.result.Matches)
		err := s.turn(ctx, &r, fetchBytes, matches+share)
		var cause *UnavailableError
		switch {
		case errors.As(err, &cause) && ctx.Err() == nil:
			unavailable = append(unavailable, r)
			s.result.Unavailable = appendNote(s.result.Unavailable, fmt.Sprintf("partition %d cannot be read: %v", r.Partition, err))
			s.deadline = s.deadline.Add(time.Since(began)) // a hung leader must not take the time of the others
		case err != nil:
			return nil, err
		case r.Next < r.End && s.result.Throttle > 0: // a leader admits a fetch that has waited, if it is for the same partition
			cursor.Ranges = slices.Insert(cursor.Ranges, 0, r)
		case r.Next < r.End:
			cursor.Ranges = append(cursor.Ranges, r)
		}
		// What a turn fetches beyond its share of matches is fetched again, so fetches grow only while matches are rare.
		if len(s.result.Matches) < matches+share {
			fetchBytes = min(2*fetchBytes, fetchBytesMax)
		}
	}
	s.result.Stalled = len(cursor.Ranges) == 0 && len(unavailable) > 0
	cursor.Ranges = append(cursor.Ranges, unavailable...)
	return &s.result, nil
}

func (s *Scan) full() bool {
	return len(s.result.Matches) >= s.Limit || s.resultBytes >= resultBytesMax
}

// turn fetches once, and examines records until the step has matchesMax matches.
func (s *Scan) turn(ctx context.Context, r *Range, fetchBytes int32, matchesMax int) error {
	fetched, err := s.Fetch(ctx, r.Partition, r.Next, fetchBytes)
	if err != nil {
		return err
	}
	if fetched.LogStart > r.Next {
		s.cursor.Skip("partition %d: offsets %d to %d were deleted during the search", r.Partition, r.Next, min(fetched.LogStart, r.End)-1)
		r.Next = fetched.LogStart
		return nil
	}
	s.result.Throttle = fetched.Throttle
	from := r.Next
	transactions := newAbortedSet(fetched.Aborted)
	rest := fetched.Batches
	for r.Next < r.End && len(s.result.Matches) < matchesMax && !s.full() {
		h, err := record.ParseHeader(rest)
		if errors.Is(err, record.ErrShortBatch) || err == nil && int64(len(rest)) < h.Size() {
			break
		}
		if err != nil {
			return &UnavailableError{fmt.Errorf("offset %d: %w", r.Next, err)}
		}
		began := time.Now()
		if transactions.hides(&h) {
			r.Next = max(r.Next, h.EndOffset())
		} else {
			s.examine(r, &h, rest[:h.Size()], matchesMax)
		}
		rest = rest[h.Size():]
		if err := s.pace(ctx, time.Since(began), int(h.Size())); err != nil {
			return err
		}
		if r.Next > from && time.Now().After(s.deadline) {
			break // one response can hold minutes of work, if it is compressed well
		}
	}
	if r.Next == from && fetched.Throttle == 0 {
		return &UnavailableError{fmt.Errorf("its leader returned no records at offset %d", from)}
	}
	return s.pace(ctx, 0, len(rest))
}

// pauseMin is the shortest pause worth a timer. A shorter one stays owed to the Pacer.
const pauseMin = 5 * time.Millisecond

func (s *Scan) pace(ctx context.Context, worked time.Duration, size int) error {
	if pause := s.Pacer.charge(time.Now(), worked, size); pause >= pauseMin {
		client.Pause(ctx, pause)
	}
	return ctx.Err()
}

// examine matches the records of a batch that lie in r, and advances r. A batch that cannot be decoded is skipped.
func (s *Scan) examine(r *Range, h *record.Header, batch []byte, matchesMax int) {
	err := record.Verify(h, batch)
	if err == nil {
		err = s.reader.Reset(h, batch)
	}
	x := client.Record{Partition: r.Partition, Codec: record.CodecName(h.Codec())}
	for err == nil && s.reader.Next() {
		next := &s.reader.Record
		if next.Offset < r.Next || next.Offset >= r.End {
			continue
		}
		x.Offset, x.Time, x.Key, x.Value, x.Headers = next.Offset, next.Timestamp, next.Key, next.Value, x.Headers[:0]
		for key, value := range next.EachHeader {
			x.Headers = append(x.Headers, [2][]byte{key, value})
		}
		r.Next = next.Offset + 1
		s.cursor.Records++
		if s.Match(&x) {
			s.keep(x)
		}
		if len(s.result.Matches) >= matchesMax || s.full() {
			return
		}
	}
	if err == nil {
		err = s.reader.Err()
	}
	if errors.Is(err, record.ErrBatchTooLarge) { // the topic's max.message.bytes is not the cause
		err = fmt.Errorf("the batch decompresses to over %d MiB", decompressedMax>>20)
	}
	if err != nil && max(r.Next, h.BaseOffset) < min(r.End, h.EndOffset()) {
		s.cursor.Skip("partition %d: offsets %d to %d cannot be decoded: %v", r.Partition, max(r.Next, h.BaseOffset), h.LastOffset(), err)
	}
	r.Next = max(r.Next, h.EndOffset())
}

// keep adds a copy of a record to the result.
func (s *Scan) keep(r client.Record) {
	const headerOverhead = 48 // empty headers take memory, too
	r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), slices.Clone(r.Headers)
	s.resultBytes += len(r.Key) + len(r.Value)
	for i, h := range r.Headers {
		r.Headers[i] = [2][]byte{bytes.Clone(h[0]), bytes.Clone(h[1])}
		s.resultBytes += len(h[0]) + len(h[1]) + headerOverhead
	}
	s.result.Matches = append(s.result.Matches, r)
}

// abortedSet follows the aborted transactions through the batches of one response.
type abortedSet struct {
	ahead []Aborted      // by first offset
	open  map[int64]bool // producers
}

func newAbortedSet(all []Aborted) *abortedSet {
	slices.SortFunc(all, func(a, b Aborted) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return &abortedSet{ahead: all, open: map[int64]bool{}}
}

// hides reports whether consumers do not see a batch, because it is aborted or a control batch. It must be called for every batch in order.
func (a *abortedSet) hides(h *record.Header) bool {
	for len(a.ahead) > 0 && a.ahead[0].FirstOffset <= h.LastOffset() {
		a.open[a.ahead[0].ProducerID] = true
		a.ahead = a.ahead[1:]
	}
	if h.IsControl() {
		delete(a.open, h.ProducerID)
		return true
	}
	return h.IsTransactional() && a.open[h.ProducerID]
}
