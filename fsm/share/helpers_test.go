package share

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

var t0 = time.Unix(1000, 0)

func defaultSettings() metadata.ShareSettings {
	return metadata.ShareSettings{
		LockDuration: 30 * time.Second, DeliveryLimit: 5, MaxLocks: 2000, RenewEnabled: true, BackoffMax: time.Minute,
	}
}

// fakeLog is a log of which only offsets and epochs are known.
type fakeLog struct {
	start, initial int64
	highWatermark  int64                // 0: everything is committed
	epochs         []partition.EpochEnd // ascending
}

func (l fakeLog) StartOffset() (int64, error)                         { return l.start, nil }
func (l fakeLog) InitialOffset(metadata.ShareSettings) (int64, error) { return l.initial, nil }

func (l fakeLog) HighWatermark() (int64, error) { return cmp.Or(l.highWatermark, math.MaxInt64), nil }

func (l fakeLog) EpochEnd(epoch int32) (partition.EpochEnd, error) {
	found := partition.EpochEnd{Epoch: epoch, End: l.start}
	for _, e := range l.epochs {
		if e.Epoch <= epoch {
			found = e
		}
	}
	return found, nil
}

func mustLoad(t *testing.T, stored group.ShareSnapshot, leader metadata.Partition, log Log, s metadata.ShareSettings) *Partition {
	t.Helper()
	p, err := Load(group.ShareReadResult{Token: 1, ShareSnapshot: stored}, &leader, log, s)
	require.NoError(t, err)
	return p
}

// newTestPartition returns a share-partition that starts at offset 0.
func newTestPartition(t *testing.T, s metadata.ShareSettings) *Partition {
	t.Helper()
	return mustLoad(t, group.ShareSnapshot{}, metadata.Partition{}, fakeLog{}, s)
}

// batchesOf returns consecutive batches of records from offset 0 on.
func batchesOf(sizes ...int64) (log []Batch) {
	var first int64
	for _, n := range sizes {
		log = append(log, Batch{first, first + n, Records})
		first += n
	}
	return log
}

// fetch reads log as a leader does, and acquires from it.
func fetch(p *Partition, now time.Time, claim Claim, log []Batch) []Acquired {
	first, end := p.Wanted(claim.MaxRecords)
	var read []Batch
	for _, b := range log {
		if first < end && b.End > first && (len(read) == 0 || read[len(read)-1].End < end) {
			read = append(read, b)
		}
	}
	return p.Acquire(now, claim, first, read)
}

func claim(member string) Claim { return Claim{Member: member, MaxRecords: 500} }

// format writes ranges as "first-last×deliveries".
func format(ranges []Acquired) string {
	var parts []string
	for _, a := range ranges {
		parts = append(parts, fmt.Sprintf("%d-%dx%d", a.First, a.End-1, a.Deliveries))
	}
	return strings.Join(parts, " ")
}

func ack(first, last int64, types ...int8) Acknowledgement {
	return Acknowledgement{first, last, types}
}

func mustAck(t *testing.T, p *Partition, now time.Time, member string, acks ...Acknowledgement) int64 {
	t.Helper()
	require.NoError(t, CheckAcknowledgements(acks, true))
	sequence, err := p.Acknowledge(now, member, acks)
	require.NoError(t, err)
	return sequence
}
