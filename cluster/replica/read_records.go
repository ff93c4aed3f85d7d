package replica

import (
	"errors"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// minRemoteWait is how long a fetch that has no records waits for a download, even if its MaxWait is shorter. It is Kafka's default of
// remote.fetch.max.wait.ms.
const minRemoteWait = 500 * time.Millisecond

// recordsQuery is a consumer's read of one partition; see logstore.Log.Read.
type recordsQuery struct {
	offset      int64
	maxBytes    int32
	bound       int64
	minOneBatch bool
	hideMarkers bool // see logstore.Log.ReadWithoutMarkers
	committed   bool // list the aborted transactions
	localOnly   bool // only the leader reads from the object store
}

// records is the result of a recordsQuery.
type records struct {
	logstore.ReadInfo
	aborted []partition.AbortedTransaction // nil unless the query is committed
}

// remoteWait connects a request to the downloads that its reads start.
type remoteWait struct {
	wake    loop.Waker // may be nil
	pending bool       // set by a read that returns nothing until a download or a repair ends
	expired bool       // the request waits no longer
}

// readRecords reads from the local log or, below its start offset, from the remote log. It never waits for the object store. The caller
// has checked the offset against Partition.logStart.
func (p *Partition) readRecords(q recordsQuery, remote *remoteWait) (records, error) {
	// The local log comes first and decides, because local retention may delete a segment at any moment.
	result, err := p.readLocal(q)
	if errors.Is(err, record.ErrOffsetOutOfRange) && !q.localOnly {
		if r, rangeErr := p.remoteRange(); r.holds(q.offset) {
			if rangeErr != nil {
				return records{}, rangeErr
			}
			return p.readRemote(r, q, remote)
		}
		result, err = p.readLocal(q) // a backfill may have lowered the local start meanwhile
	}
	if err != nil {
		p.readFailed(err)
	}
	return result, err
}

func (p *Partition) readLocal(q recordsQuery) (records, error) {
	read := p.log.ReadVisible
	if q.hideMarkers {
		read = p.log.ReadWithoutMarkers
	}
	info, err := read(q.offset, q.maxBytes, q.bound, q.minOneBatch)
	if err != nil || !q.committed {
		return records{ReadInfo: info}, err
	}
	aborted, err := p.log.AbortedInRead(q.offset, info)
	if err != nil {
		release(info.Spans)
		return records{}, err
	}
	return records{ReadInfo: info, aborted: abortedTransactions(aborted)}, nil
}

func (p *Partition) readRemote(r remoteRange, q recordsQuery, remote *remoteWait) (records, error) {
	info, aborted, ready, err := r.reader.Read(p.id, r.rec, logstore.ChunkRead{
		Offset: q.offset, MaxBytes: int64(q.maxBytes), Bound: q.bound, MinOneBatch: q.minOneBatch, HideMarkers: q.hideMarkers, NodeID: p.me,
	}, remote.wake)
	if err != nil {
		return records{}, err
	}
	if !ready {
		remote.pending = true
	}
	result := records{ReadInfo: info}
	if q.committed {
		result.aborted = abortedTransactions(aborted)
	}
	return result, nil
}

// abortedTransactions returns what a read_committed consumer must skip. The result is never nil.
func abortedTransactions(list []logstore.AbortedTxn) []partition.AbortedTransaction {
	out := make([]partition.AbortedTransaction, 0, len(list))
	for _, t := range list {
		out = append(out, partition.AbortedTransaction{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset})
	}
	return out
}
