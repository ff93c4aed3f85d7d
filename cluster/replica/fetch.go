package replica

import (
	"context"
	"errors"
	"slices"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// Fetch reads, or registers a waiter. A follower's offsets are recorded before it returns.
func (m *Manager) Fetch(_ context.Context, req *partition.FetchRequest) partition.PendingFetch {
	if req.ReplicaID >= 0 {
		return m.fetchFollower(req)
	}
	return &consumerFetch{m: m, req: req, deadline: m.now().Add(req.MaxWait)}
}

// consumerFetch defers its read until the connection is ready to respond, so it holds no resources while queued.
type consumerFetch struct {
	m        *Manager
	req      *partition.FetchRequest
	deadline time.Time

	// Parallel to req.Partitions.
	results []partition.FetchPartitionResult
	sources []fetchSource

	bytes  int64 // in results
	remote remoteWait
}

// fetchSource is the replica that a result was read from.
type fetchSource struct {
	p       *Partition // nil if this node does not host it
	version uint64     // p.version before the read
}

// Wait returns when MinBytes are available, a partition needs an immediate response, MaxWait expires or ctx ends.
func (c *consumerFetch) Wait(ctx context.Context) partition.FetchResult {
	if !c.begin() {
		c.await(ctx)
	}
	c.m.counts.read.Add(c.bytes)
	c.countByTopic()
	if acceptsFollower(c.req) {
		c.m.countFollowerReads(c.results)
	}
	return partition.FetchResult{Answers: c.results}
}

// begin reads every partition and reports whether the response is due.
func (c *consumerFetch) begin() (enough bool) {
	n := len(c.req.Partitions)
	c.results, c.sources = slices.Grow(c.req.ResultBuffer[:0], n)[:n], make([]fetchSource, n)
	clear(c.results)
	return c.read(true)
}

// await reads again after every change of a partition, until the response is due.
func (c *consumerFetch) await(ctx context.Context) {
	w := loop.NewWaker()
	c.remote.wake = w
	for _, s := range c.sources { // all are hosted, or the first read would have been enough
		s.p.park(w)
	}
	defer func() {
		for _, s := range c.sources {
			s.p.unpark(w)
		}
	}()
	wait := time.Until(c.deadline)
	if c.awaitsDownload() {
		wait = max(wait, minRemoteWait)
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	var recheck <-chan time.Time
	if c.needsRecheck() {
		ticker := time.NewTicker(followerRecheck)
		defer ticker.Stop()
		recheck = ticker.C
	}
	for all := false; !c.read(all); {
		select {
		case <-w:
			all = false
		case <-recheck:
			all = true
		case <-timer.C:
			c.remote.expired = true
			c.read(true) // a new log start offset wakes nobody
			return
		case <-ctx.Done():
			return
		}
	}
}

// read updates the results and reports whether the response is due. Unless all is true it skips the partitions in which the consumer is
// at the high watermark and nothing has changed: usually nearly all of them.
func (c *consumerFetch) read(all bool) (enough bool) {
	c.bytes, c.remote.pending = 0, false
	for i := range c.req.Partitions {
		q, a, s := &c.req.Partitions[i], &c.results[i], &c.sources[i]
		if !all && s.p.version.Load() == s.version && q.FetchOffset >= a.HighWatermark {
			continue
		}
		release(a.Spans)
		if s.p == nil {
			s.p = c.m.find(q.ID)
		}
		var n int64
		var urgent bool
		if s.p != nil {
			s.version = s.p.version.Load()
			n, urgent = s.p.read(c.req, q, int64(c.req.MaxBytes)-c.bytes, c.bytes == 0, &c.remote, a)
		}
		if s.p == nil || a.Err != nil && c.m.find(q.ID) == nil { // also if it was deleted during the wait
			leader, epoch, err := c.m.notHosted(q.ID)
			setFetchError(a, err)
			a.Leader, a.LeaderEpoch, urgent = leader, epoch, true
		}
		if a.Err != nil && c.req.Rack != "" {
			c.m.redirectToLeader(c.req, q, a)
		}
		a.ID = q.ID
		c.bytes += n
		enough = enough || urgent
	}
	return enough || c.bytes >= int64(c.req.MinBytes) && !c.awaitsDownload()
}

// awaitsDownload reports whether the response would be empty although a download is about to provide records.
func (c *consumerFetch) awaitsDownload() bool { return c.bytes == 0 && c.remote.pending }

func setFetchError(a *partition.FetchPartitionResult, err error) {
	*a = partition.FetchPartitionResult{ID: a.ID, Err: err, HighWatermark: -1, LastStableOffset: -1, LogStartOffset: -1, LogStartEpoch: -1,
		LeaderEpoch: -1, Leader: -1}
}

// read serves a consumer at most remaining bytes. If first is true the response is still empty, and one batch may exceed every limit.
// urgent means that the response must not wait for MinBytes.
func (p *Partition) read(
	req *partition.FetchRequest, q *partition.FetchPartition, remaining int64, first bool, remote *remoteWait,
	a *partition.FetchPartitionResult,
) (n int64, now bool) {
	leader := p.validateFetch(q, req.Committed, a)
	var follower *partition.Follower
	if acceptsFollower(req) && errors.Is(a.Err, partition.ErrNotLeader) {
		follower = p.validateFollowerRead(req, q, a)
	}
	if leader == nil && follower == nil {
		p.reportEpochMismatch(q, a)
		return 0, true
	}
	if leader != nil && req.Rack != "" && p.redirectToFollower(leader, req, q, a) {
		return 0, true
	}
	bound := a.HighWatermark
	if req.Committed {
		bound = a.LastStableOffset
	}
	if q.FetchOffset >= bound || remaining <= 0 && !first {
		return 0, false
	}
	// A client that sends leader epochs (KIP-320) skips control batches itself, and sarama would cross a gap batch one offset per fetch.
	hideMarkers := req.Legacy && q.CurrentLeaderEpoch < 0
	query := recordsQuery{
		offset: q.FetchOffset, maxBytes: int32(max(0, min(int64(q.MaxBytes), remaining))), bound: bound, minOneBatch: first,
		hideMarkers: hideMarkers, committed: req.Committed, localOnly: leader == nil,
	}
	info, err := p.readRecords(query, remote)
	if err == nil && hideMarkers && info.Bytes > 0 {
		decided := p.hideTrailingGap(a, info.End, remote.wake)
		if !decided && !remote.expired { // the records wait for the download that tells whether they are the last ones
			release(info.Spans)
			info, remote.pending = records{}, true
		}
	}
	if p.deposed(leader) || follower != nil && !p.followerReadValid(follower, err) { // the read may reflect another leader's log
		if err == nil {
			release(info.Spans)
		}
		setFetchError(a, partition.ErrNotLeader)
		p.addLeaderHint(a)
		return 0, true
	}
	if errors.Is(err, record.ErrDamagedRange) && !remote.expired { // its repair wakes the fetch
		remote.pending = true
		return 0, false
	}
	if err != nil {
		setFetchError(a, err)
		return 0, true
	}
	a.Spans, a.Aborted, a.Records = info.Spans, info.aborted, p.log.RecordsInRead(q.FetchOffset, info.ReadInfo)
	// A read ends with its segment: waiting would not make this response larger. kafka-go ignores a gap batch that comes after MaxWait.
	return info.Bytes, info.Gap || info.Bytes > 0 && info.End >= 0 && info.End < bound
}

// hideTrailingGap reports end as the high watermark if no record follows it. kafka-go computes its lag from the response that carried
// the last message, so trailing epoch markers would count as lag until the next one. The next fetch gets the true high watermark.
// It returns false if the decision needs a download, which wakes w.
func (p *Partition) hideTrailingGap(a *partition.FetchPartitionResult, end int64, w loop.Waker) (decided bool) {
	if end >= a.HighWatermark {
		return true
	}
	_, _, found, err := p.log.NextRecord(max(end, p.log.StartOffset()), a.HighWatermark)
	if err != nil {
		p.readFailed(err)
	}
	if err != nil || found {
		return true
	}
	onlyGap, decided := p.remoteIsGap(end, w)
	if onlyGap {
		a.HighWatermark, a.LastStableOffset = end, min(a.LastStableOffset, end)
	}
	return decided
}

// validateFetch checks a consumer's epoch and offset, and fills in the offsets of the response. It returns the leader state, or nil if
// the response is already complete: an error or a diverging epoch.
func (p *Partition) validateFetch(q *partition.FetchPartition, committed bool, a *partition.FetchPartitionResult) *partition.Leader {
	p.mu.Lock()
	leader, err := p.leads(q.CurrentLeaderEpoch)
	if err == nil && p.isolated() && q.FetchOffset >= p.readableEnd(committed) {
		err = partition.ErrNotLeader // only a successor can have more
	}
	if err == nil && committed {
		err = p.log.CheckProducerState()
	}
	if err != nil {
		setFetchError(a, err)
		a.Leader, a.LeaderEpoch = p.leaderHint()
		p.mu.Unlock()
		return nil
	}
	// Read all offsets while still leader: a follower's log may be truncated below them.
	hw, epoch := leader.HighWatermark(), leader.Epoch()
	start, end, stable := p.logStart(), p.log.EndOffset(), min(p.log.LastStableOffset(), hw)
	p.mu.Unlock()

	*a = partition.FetchPartitionResult{HighWatermark: hw, LastStableOffset: stable, LogStartOffset: start, LeaderEpoch: epoch, Leader: -1}
	if q.LastFetchedEpoch >= 0 {
		at, err := p.epochEnd(q.LastFetchedEpoch)
		switch {
		case err != nil:
			setFetchError(a, err)
			return nil
		case at.Epoch < 0 || q.FetchOffset < start:
			setFetchError(a, record.ErrOffsetOutOfRange)
			return nil
		case at.Epoch < q.LastFetchedEpoch || at.End < q.FetchOffset:
			a.Diverging = new(at) // &at would allocate in every call
			return nil
		}
	}
	if q.FetchOffset > end && !p.node.holdsLease(p.id, epoch) {
		// Without the leader lease, avoid OFFSET_OUT_OF_RANGE: the client would reset its offset, and a newer leader may have the records.
		setFetchError(a, partition.ErrNotLeader)
		p.addLeaderHint(a)
		return nil
	}
	if q.FetchOffset < start || q.FetchOffset > end {
		setFetchError(a, record.ErrOffsetOutOfRange)
		return nil
	}
	return leader
}

// readFailed marks the log as failed if err shows that it cannot be read any more. Leadership continues after a single failed read,
// such as a wrong offset or a file that cannot be opened now.
func (p *Partition) readFailed(err error) {
	if !errors.Is(err, record.ErrDamaged) && !errors.Is(err, record.ErrCorruptBatch) && !errors.Is(err, record.ErrDirOffline) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fail(err)
}

func (p *Partition) deposed(l *partition.Leader) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leader != l
}
