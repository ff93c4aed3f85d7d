package replica

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// largeFetchBytes is the size from which a partition's records are appended asynchronously, so that a busy topic does not delay the
// acknowledgements of a quiet one with the same leader. To keep their order, the partition's later entries follow them there.
const largeFetchBytes = 128 << 10

// A stream continues while its partition's append hangs. Beyond maxQueuedEntries its entries are dropped, so that the other partitions go
// on, and it starts again once the queue is empty. maxQueuedResponses stops the fetcher only if many partitions hang.
const (
	maxQueuedEntries   = 4 * maxWindow
	maxQueuedResponses = 8 * maxQueuedEntries
)

// queueLimit returns how many responses may wait for handleLarge with this window.
func queueLimit(window int) int {
	if window == 1 {
		return 1
	}
	return maxQueuedResponses
}

// admitEntry returns the partition of an entry, or nil if the entry is dropped. busy reports that earlier entries wait for handleLarge.
func (f *fetcher) admitEntry(id record.PartitionID) (fo *fetchedPartition, busy bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fo = f.parts[id]
	if fo == nil {
		return nil, false // no longer followed
	}
	if fo.busy >= maxQueuedEntries {
		fo.streaming = false
		f.schedule(fo, fo.notBefore)
		return nil, false
	}
	return fo, fo.busy > 0
}

func (f *fetcher) follows(fo *fetchedPartition) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.parts[fo.p.id] == fo
}

type partitionResponse struct {
	fo   *fetchedPartition
	resp *kmsg.FetchResponseTopicPartition
}

// handleLarge appends the partitions that handleSmall returned. It may run on another goroutine. An error closes the connection.
func (f *fetcher) handleLarge(seq int64, large []partitionResponse, now time.Time) error {
	defer f.addBusy(large, -1)
	for _, x := range large {
		if !f.follows(x.fo) {
			continue
		}
		if err := f.handlePartition(seq, x.fo, x.resp, now); err != nil {
			return err
		}
	}
	return nil
}

// addBusy counts entries that wait for handleLarge.
func (f *fetcher) addBusy(large []partitionResponse, by int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range large {
		x.fo.busy += by
	}
}

// appendQueue runs tasks in the background, one after the other. It belongs to one goroutine. The zero value is empty.
type appendQueue struct{ tasks []*appendTask }

type appendTask struct {
	done chan struct{}
	err  error
}

func (q *appendQueue) add(work func() error) {
	var previous chan struct{}
	if len(q.tasks) > 0 {
		previous = q.tasks[len(q.tasks)-1].done
	}
	task := &appendTask{done: make(chan struct{})}
	q.tasks = append(q.tasks, task)
	go func() {
		defer close(task.done)
		if previous != nil {
			<-previous
		}
		task.err = work()
	}()
}

// oldestDone returns a channel that is closed when the oldest task has ended; nil if there is none.
func (q *appendQueue) oldestDone() <-chan struct{} {
	if len(q.tasks) == 0 {
		return nil
	}
	return q.tasks[0].done
}

// removeOldest waits for the oldest task and returns its error.
func (q *appendQueue) removeOldest() error {
	task := q.tasks[0]
	q.tasks = q.tasks[1:]
	<-task.done
	return task.err
}

// shrinkTo waits until at most n tasks are left, and returns the first error.
func (q *appendQueue) shrinkTo(n int) (err error) {
	for len(q.tasks) > n {
		err = cmp.Or(err, q.removeOldest())
	}
	return err
}
