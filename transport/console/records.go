package console

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"cordwood/transport/client"
	"cordwood/transport/console/internal/search"
)

// Limits of a records response.
const (
	recordsMax        = 200
	recordsDefault    = 25
	previewBytes      = 4 << 10   // per value in a list
	valueMax          = 1 << 20   // bytes, when a single record is requested
	partitionMaxBytes = 256 << 10 // one batch may exceed it
	partitionsMax     = 64        // those with the highest end offsets are read
	lookBackOffsets   = 1024      // per partition and step, when the tail holds too few records
	lookBackSteps     = 16
)

// Records are some records of a topic, the newest first.
type Records struct {
	Records []Record        `json:"records"`
	Next    map[int32]int64 `json:"next"`    // next offset by partition
	Missing []string        `json:"missing"` // what could not be read, and why
	// Unread counts the offsets of these partitions that the limit left out. The filter was not applied to them.
	Unread int64 `json:"unread"`
}

// serveRecords reads records: the newest, those after a position, from an offset or a time on, or a single one.
func serveRecords(q *apiRequest) (any, error) {
	if err := q.chooseLogicalTypes(); err != nil {
		return nil, err
	}
	topic := q.param("topic")
	limit, err := q.intParam("limit", recordsDefault, 1, recordsMax)
	if err != nil {
		return nil, err
	}
	var missing gaps
	partitions, end, err := q.partitions(topic, &missing)
	if err != nil {
		return nil, err
	}
	first, err := q.client.Offsets(q, topic, partitions, client.First)
	if err != nil {
		return nil, err
	}
	from, err := q.startOffsets(topic, partitions, first, end, limit)
	if err != nil {
		return nil, err
	}
	shown := previewBytes
	if limit == 1 {
		shown = valueMax
	}
	r := &client.ReadRequest{Topic: topic, From: from, Most: int(limit), Bytes: partitionMaxBytes}
	newest := q.param("at") == "" && q.param("after") == "" && q.param("time") == ""
	if newest {
		r.Until = end
	}
	found, err := q.client.WithGaps(missing.add).Records(q, r)
	if err != nil {
		return nil, err
	}
	if newest {
		if err := q.lookBack(r, first, found, &missing); err != nil {
			return nil, err
		}
	}
	out := &Records{Next: found.Next, Missing: missing.list()}
	after, _ := parseOffsets(q.param("after")) // nil without the parameter; startOffsets has validated it
	for p, at := range after {
		if _, read := out.Next[p]; !read { // an unreadable partition keeps its position
			out.Next[p] = at
		}
	}
	out.Records = q.filterRecords(found.Records, shown)
	for p, at := range from {
		wanted := at
		if newest {
			wanted = first[p]
		} else if position, given := after[p]; given {
			wanted = min(at, max(position, first[p]))
		}
		out.Unread += at - wanted + max(0, end[p]-found.Next[p])
	}
	slices.SortStableFunc(out.Records, func(a, b Record) int {
		return cmp.Or(-cmp.Compare(a.Time, b.Time), cmp.Compare(a.Partition, b.Partition), -cmp.Compare(a.Offset, b.Offset))
	})
	if newest {
		out.Records = out.Records[:min(len(out.Records), int(limit))]
	}
	if len(found.Records) > 0 {
		q.opt.Read(q.caller, topic)
	}
	return out, nil
}

// lookBack fills a page of the newest records from earlier offsets, since compaction and transaction markers leave offsets without
// records. It adds to found, and lowers tail.From to where it has read.
func (q *apiRequest) lookBack(tail *client.ReadRequest, first map[int32]int64, found *client.ReadResult, missing *gaps) error {
	for step := 0; step < lookBackSteps && len(found.Records) < tail.Most && len(missing.list()) == 0; step++ {
		earlier := &client.ReadRequest{
			Topic: tail.Topic, From: map[int32]int64{}, Until: map[int32]int64{}, Most: lookBackOffsets, Bytes: tail.Bytes,
		}
		for p, at := range tail.From {
			if at > first[p] {
				earlier.From[p] = max(first[p], at-lookBackOffsets)
				earlier.Until[p] = at
			}
		}
		if len(earlier.From) == 0 {
			return nil
		}
		more, err := q.client.WithGaps(missing.add).Records(q, earlier)
		if err != nil {
			return err
		}
		for i := range more.Records {
			if r := &more.Records[i]; r.Offset < earlier.Until[r.Partition] {
				found.Records = append(found.Records, *r)
			}
		}
		maps.Copy(tail.From, earlier.From)
	}
	return nil
}

// filterRecords renders the records that match the request's parameters.
func (q *apiRequest) filterRecords(all []client.Record, valueLimit int) []Record {
	exact := q.param("exact") == "true"
	fields := search.NewFilter(search.Criteria{Key: q.param("key"), Value: q.param("value"), Header: q.param("header"), Exact: exact})
	anywhere := search.NewFilter(search.Criteria{Text: q.param("q"), Exact: exact})
	lowered := strings.ToLower(q.param("q"))
	out := []Record{}
	for i := range all {
		if !q.matches(fields, &all[i]) {
			continue
		}
		x := q.record(&all[i], valueLimit, previewBytes)
		if !exact && x.has(lowered) || q.matches(anywhere, &all[i]) {
			out = append(out, x)
		}
	}
	return out
}

// has reports whether the rendered record contains text, which must be lower case. That finds binary fields by their hexadecimal form.
func (r *Record) has(text string) bool {
	in := func(s string) bool { return strings.Contains(strings.ToLower(s), text) }
	return in(r.Key.Text) || in(r.Value.Text) || slices.ContainsFunc(r.Headers, func(h [2]string) bool { return in(h[0]) || in(h[1]) })
}

// partitions returns the partitions to read and their end offsets: the requested one, those in the after cursor, or all, up to
// partitionsMax. Omitted partitions are added to missing.
func (q *apiRequest) partitions(topic string, missing *gaps) (read []int32, end map[int32]int64, err error) {
	leaders, err := q.client.Leaders(q, topic)
	if err != nil {
		return nil, nil, err
	}
	switch {
	case q.param("partition") != "":
		n, err := q.intParam("partition", 0, 0, 1<<31-1)
		if err != nil {
			return nil, nil, err
		}
		if err := leaders.Check(topic, int32(n)); err != nil {
			return nil, nil, err
		}
		read = []int32{int32(n)}
	case q.param("after") != "" && len(leaders.Nodes) > partitionsMax:
		at, err := parseOffsets(q.param("after"))
		if err != nil {
			return nil, nil, err
		}
		if len(at) < len(leaders.Nodes) {
			missing.add(client.Gap{What: plural(len(leaders.Nodes)-len(at), "partition"), Err: errTooMany})
		}
		for _, n := range slices.Sorted(maps.Keys(at)) {
			if err := leaders.Check(topic, n); err != nil {
				return nil, nil, err
			}
			read = append(read, n)
		}
	default:
		for n := range leaders.Nodes {
			read = append(read, int32(n))
		}
	}
	if end, err = q.client.Offsets(q, topic, read, client.End); err != nil {
		return nil, nil, err
	}
	read = slices.DeleteFunc(read, func(n int32) bool {
		_, known := end[n]
		if !known {
			missing.add(client.Gap{What: fmt.Sprintf("%s/%d", topic, n), Err: errNoEnd})
		}
		return !known
	})
	if len(read) > partitionsMax {
		slices.SortStableFunc(read, func(a, b int32) int { return cmp.Compare(end[b], end[a]) })
		missing.add(client.Gap{What: plural(len(read)-partitionsMax, "partition"), Err: errTooMany})
		read = read[:partitionsMax]
	}
	return read, end, nil
}

var (
	errNoEnd   = errors.New("the leader does not respond")
	errTooMany = errors.New("those with the most records are shown; choose one to see others")
)

// startOffsets resolves the after, time or at parameter. The default is the tail of the log.
func (q *apiRequest) startOffsets(topic string, partitions []int32, first, end map[int32]int64, limit int64) (map[int32]int64, error) {
	var err error
	at := map[int32]int64{}
	switch {
	case q.param("after") != "":
		if at, err = parseOffsets(q.param("after")); err != nil {
			return nil, err
		}
		for p := range at { // skip ahead if more than one page has arrived
			at[p] = max(at[p], end[p]-limit)
		}
	case q.param("time") != "":
		ms, err := q.intParam("time", 0, 0, 1<<62)
		if err != nil {
			return nil, err
		}
		if at, err = q.client.Offsets(q, topic, partitions, ms); err != nil {
			return nil, err
		}
	case q.param("at") != "":
		n, err := q.intParam("at", 0, 0, 1<<62)
		if err != nil {
			return nil, err
		}
		for _, p := range partitions {
			at[p] = n
		}
	default:
		for _, p := range partitions {
			at[p] = end[p] - limit
		}
	}
	out := map[int32]int64{}
	for _, p := range partitions {
		last := end[p]
		from, given := at[p]
		if !given || from < 0 && q.param("time") != "" {
			from = last // no record at or after the timestamp
		}
		out[p] = min(max(from, first[p]), last)
	}
	return out, nil
}

// parseOffsets reads partitions with offsets, such as 0:1200,1:77.
func parseOffsets(s string) (map[int32]int64, error) {
	out := map[int32]int64{}
	for _, one := range strings.Split(s, ",") {
		var p int32
		var at int64
		if n, err := fmt.Sscanf(one, "%d:%d", &p, &at); n != 2 || err != nil || p < 0 || at < 0 {
			return nil, badRequest(fmt.Sprintf("after=%s: must be partition:offset pairs, such as 0:1200,1:77", s))
		}
		out[p] = at
	}
	return out, nil
}

// gaps collects the errors of a partial response. Safe for concurrent use.
type gaps struct {
	mu  sync.Mutex
	all []string
}

func (g *gaps) add(x client.Gap) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.all) < detailsShown {
		g.all = append(g.all, x.What+": "+x.Err.Error())
	}
}

func (g *gaps) list() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return append([]string{}, g.all...)
}
