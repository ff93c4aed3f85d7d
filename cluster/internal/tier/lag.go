package tier

import (
	"context"
	"fmt"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// All lag queries together wait for the store for at most lagWait in each lagPeriod, however many partitions they cover.
const (
	lagWait   = 200 * time.Millisecond
	lagPeriod = time.Second
)

// nextRecord is a result of logstore.Chunk.NextRecord.
type nextRecord struct {
	left  partition.Left
	found bool
}

// NextRecord finds the first data record at or after a remote offset, for a consumer's lag. If its chunk has none, the result is that
// chunk's end, and found is false. It never fails: while the store has not answered, offset counts as a record of unknown age.
//
// Results are cached apart from chunks, or every poll of an idle group's lag would download a chunk per partition.
func (t *Tier) NextRecord(id record.PartitionID, rec *metadata.RemoteLog, offset int64, committed bool) (left partition.Left, found bool) {
	ctx, cancel := context.WithDeadline(t.ctx, t.lagDeadline())
	defer cancel()
	key := fmt.Sprint(rec.ID, "/", id.Partition, "/", offset, "/", committed)
	value, err := t.nextRecords.get(ctx, key, func(ctx context.Context) (any, int64, error) {
		chunk, err := t.chunks.await(ctx, logKey{id: id, logID: rec.ID}, offset)
		if err != nil {
			return nil, 0, err
		}
		var next nextRecord
		next.left.Next, next.left.Time, next.found = chunk.NextRecord(offset, committed)
		return next, 384, nil
	})
	if err != nil { // the download has reported it
		return partition.Left{Next: offset, Time: record.NoTimestamp}, true
	}
	next := value.(nextRecord)
	return next.left, next.found
}

func (t *Tier) lagDeadline() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.lagPeriodBegan) > lagPeriod {
		t.lagPeriodBegan = time.Now()
	}
	return t.lagPeriodBegan.Add(lagWait)
}
