package console

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
	"cordwood/transport/client"
	"cordwood/transport/console/internal/search"
)

const (
	searchesMax        = 4 // steps that a node runs at once, which bounds their memory; further ones wait
	searchLimitDefault = 100
	searchLimitMax     = 5000
	searchFetchTimeout = 4 * time.Second
)

// searchRequest is one step of a search. The next step repeats it with the cursor of the response.
type searchRequest struct {
	search.Criteria
	Partition  *int32         `json:"partition"`  // null: all
	FromOffset *int64         `json:"fromOffset"` // all four bounds are inclusive and optional
	ToOffset   *int64         `json:"toOffset"`
	FromTime   *int64         `json:"fromTime"` // milliseconds since 1970
	ToTime     *int64         `json:"toTime"`
	Committed  bool           `json:"committed"` // leave out aborted and open transactions
	Limit      int            `json:"limit"`
	Whole      bool           `json:"whole"` // truncate nothing, and include the raw bytes
	Cursor     *search.Cursor `json:"cursor"`
}

// searchResponse is the result of one step. The counts cover all steps so far.
type searchResponse struct {
	Records  []Record       `json:"records"`  // those of each partition are in offset order
	Cursor   *search.Cursor `json:"cursor"`   // null: the search has ended
	Complete bool           `json:"complete"` // it has ended, and nothing is missing
	Examined int64          `json:"examined"` // records
	Total    int64          `json:"total"`    // offsets to search
	Left     int64          `json:"left"`     // offsets not yet searched
	Missing  []string       `json:"missing"`  // what could not be read, and why
	Stalled  bool           `json:"stalled"`  // nothing that is left can be read now; the cursor may be retried later
	// ThrottleMillis is how long to wait before the next step, because a quota is used up.
	ThrottleMillis int64 `json:"throttleMillis"`
}

func (r *searchRequest) check() error {
	for _, bound := range []*int64{r.FromOffset, r.ToOffset, r.FromTime, r.ToTime} {
		if bound != nil && (*bound < 0 || *bound == math.MaxInt64) {
			return badRequest(fmt.Sprintf("offsets and times must be from 0 to 2^63-2, not %d", *bound))
		}
	}
	reversed := func(from, to *int64) bool { return from != nil && to != nil && *from > *to }
	switch {
	case reversed(r.FromOffset, r.ToOffset), reversed(r.FromTime, r.ToTime):
		return badRequest("the range ends before it begins")
	case r.Limit < 1 || r.Limit > searchLimitMax:
		return badRequest(fmt.Sprintf("limit must be from 1 to %d, not %d", searchLimitMax, r.Limit))
	}
	return nil
}

// inTimeRange is needed besides the range of offsets, because timestamps need not rise with offsets.
func (r *searchRequest) inTimeRange(millis int64) bool {
	return (r.FromTime == nil || millis >= *r.FromTime) && (r.ToTime == nil || millis <= *r.ToTime)
}

func serveSearch(q *apiRequest) (any, error) {
	req := searchRequest{Limit: searchLimitDefault}
	if err := q.decodeBody(&req); err != nil {
		return nil, err
	}
	if err := req.check(); err != nil {
		return nil, err
	}
	if err := q.chooseLogicalTypes(); err != nil {
		return nil, err
	}
	source, err := q.newSearchSource(&req)
	if err != nil {
		return nil, err
	}
	cursor, err := source.cursorOf(q, &req)
	if err != nil {
		return nil, err
	}
	select {
	case q.searches.slots <- struct{}{}:
		defer func() { <-q.searches.slots }()
	case <-q.Done():
		return nil, q.Err()
	}
	filter := search.NewFilter(req.Criteria)
	scan := search.Scan{Fetch: source.fetch, Limit: req.Limit, Pacer: &q.searches.pacer,
		Match: func(r *client.Record) bool { return req.inTimeRange(r.Time) && q.matches(filter, r) }}
	examined := cursor.Records
	result, err := scan.Step(q, cursor)
	if err != nil {
		return nil, err
	}
	if cursor.Records > examined { // a search without matches reveals something about the records, too
		q.opt.Read(q.caller, source.topic)
	}
	out := &searchResponse{Records: []Record{}, Examined: cursor.Records, Total: cursor.Total, Left: cursor.Left(),
		Missing: append(append([]string{}, cursor.Skipped...), result.Unavailable...),
		Stalled: result.Stalled, ThrottleMillis: result.Throttle.Milliseconds()}
	if len(cursor.Ranges) > 0 {
		out.Cursor = cursor
	}
	out.Complete = out.Cursor == nil && len(out.Missing) == 0
	for i := range result.Matches {
		if req.Whole {
			out.Records = append(out.Records, q.wholeRecord(&result.Matches[i]))
		} else {
			out.Records = append(out.Records, q.record(&result.Matches[i], previewBytes, previewBytes))
		}
	}
	return out, nil
}

// searchLimits are shared by all searches of a node.
type searchLimits struct {
	slots chan struct{}
	pacer search.Pacer
}

// searchSource reads a topic with the caller's client, so its ACLs and quotas apply as they do to a consumer.
type searchSource struct {
	client    *client.Client
	topic     string
	leaders   *client.Leaders
	committed bool
	failed    map[int32]error // leaders that did not respond in this step; each is waited for only once
}

func (q *apiRequest) newSearchSource(req *searchRequest) (*searchSource, error) {
	s := &searchSource{client: q.client, topic: q.param("topic"), committed: req.Committed, failed: map[int32]error{}}
	if req.Committed {
		s.client = s.client.WithStableOffsets()
	}
	var err error
	s.leaders, err = s.client.Leaders(q, s.topic)
	return s, err
}

// cursorOf returns the request's cursor, or plans a new search.
func (s *searchSource) cursorOf(ctx context.Context, req *searchRequest) (*search.Cursor, error) {
	id := record.TopicID(s.leaders.TopicID).String()
	if req.Cursor == nil {
		return s.plan(ctx, id, req)
	}
	if req.Cursor.TopicID != id {
		return nil, badRequest("the cursor belongs to another topic, or the topic was deleted and created again: start a new search")
	}
	if err := req.Cursor.Check(len(s.leaders.Nodes)); err != nil {
		return nil, badRequest("invalid cursor: " + err.Error())
	}
	return req.Cursor, nil
}

// plan resolves the bounds to offsets. Records produced later are not searched, so every search ends. ToTime gives no offset: a
// record in the range may follow any number of later ones.
func (s *searchSource) plan(ctx context.Context, topicID string, req *searchRequest) (*search.Cursor, error) {
	partitions, err := choosePartitions(s.leaders, s.topic, req.Partition)
	if err != nil {
		return nil, err
	}
	from := client.First
	if req.FromTime != nil {
		from = *req.FromTime
	}
	offsets := map[int64]map[int32]int64{}
	// Each request waits for the leaders that do not respond, so they are asked at most once.
	reachable := slices.DeleteFunc(slices.Clone(partitions), func(p int32) bool { return s.leaders.Nodes[p] < 0 })
	for _, at := range []int64{client.End, from} {
		if offsets[at] != nil || len(reachable) == 0 {
			continue
		}
		if offsets[at], err = s.client.Offsets(ctx, s.topic, reachable, at); err != nil {
			return nil, err
		}
		reachable = slices.Sorted(maps.Keys(offsets[at]))
	}
	cursor := &search.Cursor{TopicID: topicID, Skipped: []string{}}
	for _, p := range partitions {
		end, endKnown := offsets[client.End][p]
		next, nextKnown := offsets[from][p]
		if !nextKnown || !endKnown {
			cursor.Skip("partition %d is not searched: it has no reachable leader", p)
			continue
		}
		if next < 0 { // no record is that recent
			continue
		}
		if req.FromOffset != nil {
			next = max(next, *req.FromOffset)
		}
		if req.ToOffset != nil {
			end = min(end, *req.ToOffset+1)
		}
		cursor.Add(search.Range{Partition: p, Next: next, End: end})
	}
	return cursor, nil
}

// choosePartitions returns one partition, or all if only is nil.
func choosePartitions(leaders *client.Leaders, topic string, only *int32) (partitions []int32, err error) {
	if only != nil {
		return []int32{*only}, leaders.Check(topic, *only)
	}
	for p := range leaders.Nodes {
		partitions = append(partitions, int32(p))
	}
	return partitions, nil
}

// fetch implements search.Scan.Fetch.
func (s *searchSource) fetch(ctx context.Context, partition int32, offset int64, maxBytes int32) (*search.Fetched, error) {
	ctx, cancel := context.WithTimeout(ctx, searchFetchTimeout)
	defer cancel()
	resp, err := s.request(ctx, partition, offset, maxBytes)
	if err != nil {
		return nil, &search.UnavailableError{Err: err}
	}
	out := &search.Fetched{Throttle: time.Duration(resp.ThrottleMillis) * time.Millisecond}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 { // as when it is throttled
		return out, nil
	}
	p := &resp.Topics[0].Partitions[0]
	err = client.Refused(s.topic, p.ErrorCode, nil)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		if starts, _ := s.client.Offsets(ctx, s.topic, []int32{partition}, client.First); starts[partition] > offset {
			return &search.Fetched{LogStart: starts[partition]}, nil
		}
	}
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return nil, err
	case err != nil:
		return nil, &search.UnavailableError{Err: err}
	}
	out.Batches = p.RecordBatches
	for _, t := range p.AbortedTransactions {
		out.Aborted = append(out.Aborted, search.Aborted{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset})
	}
	return out, nil
}

func (s *searchSource) request(ctx context.Context, partition int32, offset int64, maxBytes int32) (*kmsg.FetchResponse, error) {
	leader := s.leaders.Nodes[partition]
	if leader < 0 {
		return nil, errors.New("it has no leader")
	}
	if err := s.failed[leader]; err != nil {
		return nil, err
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: s.topic, TopicID: s.leaders.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	if s.committed {
		req.IsolationLevel = 1
	}
	resp, err := req.RequestWith(ctx, s.client.Broker(int(leader)))
	if err != nil {
		s.failed[leader] = fmt.Errorf("its leader %s does not respond, or a quota delays it: %w", nodeName(leader), err)
	}
	return resp, s.failed[leader]
}
