package shard

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// Machine is the state of one partition. R is its request type. Every load creates a new machine, replays the log into it and calls
// Loaded before any request arrives. Its methods are called from one goroutine and must not block.
type Machine[R any] interface {
	// Replay applies a record from the log. An error means that the record is unreadable and the state unchanged.
	Replay(r Record) error
	// ReplayMarker ends a producer's transaction. The machine must keep transactional records pending until then.
	ReplayMarker(offset int64, marker record.EndMarker) error
	// SkipUnreadable reports whether loading may continue after an unreadable record. If not, the shard serves no requests.
	SkipUnreadable(err error) bool
	// Loaded ends the replay. The leader epoch is what Kafka calls the coordinator epoch.
	Loaded(leaderEpoch int32)

	// Classify returns how to schedule a request. It must not change the state.
	Classify(req R) Class
	// Handle processes a request. Its response may be part of the next effects or of later ones.
	Handle(id CallID, req R)
	// Reject reports that the runtime failed a request, before or after Handle, although its client is alive.
	Reject(req R, err *kerr.Error)
	// Abandon reports that the client of a handled request no longer waits for the response.
	Abandon(id CallID, req R)

	// MetadataChanged reports changes to topics. Tick follows.
	MetadataChanged(change MetadataChange)
	// Tick fires the timers that were due at drained, when the request queue was last emptied. Using the current time instead would
	// expire sessions whose heartbeats queued up behind a slow write. If more is true, Tick is called again after the effects are written.
	// There are no ticks while the log rejects appends.
	Tick(drained time.Time) (more bool)
	// NextDeadline returns when Tick is due at the latest.
	NextDeadline() time.Time

	// TakeEffects returns and clears the effects of the preceding calls. It follows every Handle and Tick.
	TakeEffects() Effects
}

// CallID identifies a request within its shard. IDs start at 1.
type CallID uint64

// Class describes how a request is scheduled and fenced.
type Class struct {
	// Batchable requests may be handled before the records of earlier requests are applied, and share their append.
	Batchable bool
	// Mutates means that Handle changes the state ahead of the log, so a failed append forces a reload. Such requests are rejected up front
	// while the log is known to be unwritable.
	Mutates bool
	// NeedsLease requests are handled only under the leader lease, because their response must not be stale.
	NeedsLease bool
	// ExtendsSession means that the client takes a response as permission to continue. An isolated leader withholds it.
	ExtendsSession bool
	// SurvivesCancel requests are handled even if the client has disconnected.
	SurvivesCancel bool
	// ReadsKey, if not empty, is the only part of the state that the response depends on. It then waits only if an uncommitted write has
	// that key among its Effects.Keys. It cannot be combined with Batchable.
	ReadsKey string
}

// Effects is one write and the responses that depend on it.
type Effects struct {
	// Records are appended atomically. The runtime sets their timestamps.
	Records []record.NewRecord
	// Keys name the parts of the state that the write changes. Only a machine that uses Class.ReadsKey needs them.
	Keys []string
	// Splittable allows several batches if Records exceed the segment size; a failover may then keep only a prefix. Otherwise the requests
	// of such a write fail with RECORD_LIST_TOO_LARGE.
	Splittable bool
	// Append, if set, writes the batch instead of the runtime: Records as part of a producer's transaction, or a transaction marker. The
	// batch is neither shared nor split. The machine's state must not change before Apply.
	Append AppendFunc
	// Apply, if set, is called once all Records are in the log, before they are committed.
	Apply func()
	// Responses are sent once Records and all earlier writes are committed.
	Responses []Response
	// Committed, if set, is called on the shard's goroutine once Records and all earlier writes are committed, unless the machine is
	// discarded first. It starts work that must not precede the commit, and must not block. It cannot be combined with Append.
	Committed func()
}

// Response completes a request.
type Response struct {
	ID   CallID
	Body kmsg.Response
}

// Record is a replayed record. Key and Value are valid only during the call; a nil Value is a tombstone.
type Record struct {
	Offset        int64
	ProducerID    int64
	ProducerEpoch int16
	Transactional bool
	Key, Value    []byte
}

// MetadataChange lists changed topics.
type MetadataChange struct {
	Topics    []string // created, deleted, resized or reassigned
	AllTopics bool     // Topics overflowed, so any topic may have changed
	// Deleted is best effort: deletions are missed during a failover or an overflow, so the machine must also check periodically.
	Deleted []record.TopicID
}

// maxChangedTopics bounds the changes that accumulate while a shard is loading or unwritable.
const maxChangedTopics = 10_000

func (c *MetadataChange) merge(next MetadataChange) {
	c.Topics = append(c.Topics, next.Topics...)
	if c.AllTopics || next.AllTopics || len(c.Topics) > maxChangedTopics {
		c.Topics, c.AllTopics = nil, true
	}
	if len(c.Deleted) < maxChangedTopics {
		c.Deleted = append(c.Deleted, next.Deleted...)
	}
}

func (c *MetadataChange) empty() bool { return !c.AllTopics && len(c.Topics)+len(c.Deleted) == 0 }
