package replica

import "cmp"

// entryQueue handles the entries of fetch responses in the background: those of one partition in order, and different partitions in
// parallel. It belongs to one goroutine, which passes whatever it receives from handled to finish.
type entryQueue struct {
	appendSlots, syncSlots chan struct{} // separate, so that appends never wait for another partition's fsync
	handled                chan handledEntry
	entries                int // that are not finished
	responses              int // whose records are not all appended
}

// queuedResponse counts the unfinished entries of a response.
type queuedResponse struct {
	entries, withRecords int
	release              func()
}

type handledEntry struct {
	response   *queuedResponse
	hadRecords bool
	err        error
}

func newEntryQueue(opt *Options) *entryQueue {
	return &entryQueue{
		appendSlots: make(chan struct{}, opt.AppendWorkers), syncSlots: make(chan struct{}, opt.SyncWorkers), handled: make(chan handledEntry),
	}
}

// add starts to handle the entries of one response. release is called after the last.
func (q *entryQueue) add(entries []partitionResponse, handle func(partitionResponse) error, release func()) {
	response := &queuedResponse{entries: len(entries), release: release}
	for _, x := range entries {
		hasRecords := len(x.resp.RecordBatches) > 0
		if hasRecords {
			response.withRecords++
		}
		previous, done := x.fo.lastQueued, make(chan struct{})
		x.fo.lastQueued = done
		go func() {
			if previous != nil {
				<-previous
			}
			err := q.inSlot(x, handle)
			close(done)
			q.handled <- handledEntry{response, hasRecords, err}
		}()
	}
	q.entries += len(entries)
	if response.withRecords > 0 {
		q.responses++
	}
}

func (q *entryQueue) inSlot(x partitionResponse, handle func(partitionResponse) error) error {
	slots := q.appendSlots
	if x.syncs {
		slots = q.syncSlots
	}
	slots <- struct{}{}
	defer func() { <-slots }()
	return handle(x)
}

// finish accounts for a handled entry, and returns its error.
func (q *entryQueue) finish(e handledEntry) error {
	q.entries--
	e.response.entries--
	if e.response.entries == 0 {
		e.response.release()
	}
	if e.hadRecords {
		e.response.withRecords--
		if e.response.withRecords == 0 {
			q.responses--
		}
	}
	return e.err
}

// shrinkTo waits until at most n responses have records to append, and returns the first error.
func (q *entryQueue) shrinkTo(n int) (err error) {
	for q.responses > n {
		err = cmp.Or(err, q.finish(<-q.handled))
	}
	return err
}

// drain waits for all entries. Their errors no longer matter, because the connection is closing.
func (q *entryQueue) drain() {
	for q.entries > 0 {
		_ = q.finish(<-q.handled)
	}
}
