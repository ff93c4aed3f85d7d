package history

import (
	"slices"
	"time"
)

// Version is the version of the format. Read rejects newer ones, because what they add could change a verdict.
const Version = 9

// A history gets the lowest version that can express it, so that earlier releases can check it.
const (
	untieredVersion  = 4
	tieredVersion    = 5 // also adds share groups
	allFaultsVersion = 6 // adds Header.AllFaultsKnown
	registryVersion  = 7 // adds the schema registry
	countersVersion  = 8 // adds counters; 9 adds key order
)

// Header is the first line of a history and describes the run.
type Header struct {
	Version int       `json:"version"`
	Began   time.Time `json:"began"` // all other times in the history count from here
	Seed    uint64    `json:"seed"`
	Nodes   int       `json:"nodes"`
	Program string    `json:"program,omitempty"` // version of the program that made the run
	Flags   []string  `json:"flags,omitempty"`   // command line flags that repeat the run
	Topics  []Topic   `json:"topics"`
	Keys    []Key     `json:"keys"` // all other lines name a key by its index here

	// Transactions means that groups of sends and polls were transactions. Otherwise they were done one after another, and could
	// read their own records.
	Transactions bool `json:"transactions,omitempty"`

	// Subscriptions means that some clients joined a consumer group: every third one, if its library can. Otherwise all read fixed
	// partitions.
	Subscriptions bool `json:"subscriptions,omitempty"`

	// ShareGroup means that a share group read all keys too.
	ShareGroup bool `json:"shareGroup,omitempty"`
	// KeyOrder means that this group had share.delivery.order=key, and that every record had a record key.
	KeyOrder bool `json:"keyOrder,omitempty"`

	// Registry means that clients used the schema registry too.
	Registry bool `json:"registry,omitempty"`

	// Counters are the topics in which writers incremented a counter by conditional append. They are not among Topics.
	Counters []string `json:"counters,omitempty"`

	// AllFaultsKnown means that the run has started the nodes itself, so that nothing but its faults can explain a reported loss.
	AllFaultsKnown bool `json:"allFaultsKnown,omitempty"`
}

// Tiered reports whether some topic is tiered.
func (h *Header) Tiered() bool {
	return slices.ContainsFunc(h.Topics, func(t Topic) bool { return t.Tiered })
}

// Topic has the settings of a topic, which decide its verdict, and how the clients wrote to it.
type Topic struct {
	Name       string `json:"name"`
	Replicas   int    `json:"replicas"`
	MinISR     int    `json:"minISR"`
	Rule       string `json:"rule"`       // isr or quorum
	Durability string `json:"durability"` // memory or disk
	MinAcks    string `json:"minAcks"`
	Acks       string `json:"acks"` // of the producers: a number, or all

	// Repeats means that producers retried without idempotence, so that any record may be in the log twice.
	Repeats bool `json:"repeats,omitempty"`

	// Compact means that the topic keeps only the newest value of each record key: see RecordKey and Tombstone.
	Compact bool `json:"compact,omitempty"`

	// Retains is how many of the newest offsets of each partition retention keeps at least; older ones may expire. 0: none expires.
	Retains int64 `json:"retains,omitempty"`

	// Tiered means that replicas may lack old records, which are in an object store. Only the final read shows that they are.
	Tiered bool `json:"tiered,omitempty"`
}

// Key is one partition.
type Key struct {
	Topic     int   `json:"topic"` // index into Header.Topics
	Partition int32 `json:"partition"`
}

// Type is the outcome of an operation.
type Type string

// The outcomes. An operation that was still running when its client crashed or the run ended is Info.
const (
	OK   Type = "ok"
	Fail Type = "fail" // it certainly had no effect
	Info Type = "info" // unknown: it may have an effect, now or later
)

// F is the kind of an operation.
type F string

// The kinds of operations. Txn is a group of sends and polls. Assign changes the keys that the client reads. Subscribe joins a
// consumer group for some keys, of which the client then reads a part. Crash drops the client and starts a new one. A rebalance is no
// operation; the next operation lists the keys that it moved.
const (
	Send      F = "send"
	Poll      F = "poll"
	Txn       F = "txn"
	Assign    F = "assign"
	Subscribe F = "subscribe"
	Crash     F = "crash"
)

// Op is one operation of a process: a client that does one operation after another.
type Op struct {
	Process int           `json:"p"`
	Type    Type          `json:"type"`
	F       F             `json:"f"`
	Start   time.Duration `json:"start"` // nanoseconds since Header.Began
	End     time.Duration `json:"end"`
	Mops    []Mop         `json:"mops,omitempty"`
	Keys    []int         `json:"keys,omitempty"`  // of Assign and Subscribe
	Moved   []int         `json:"moved,omitempty"` // keys that a rebalance moved since the last operation, or during this one
	Final   bool          `json:"final,omitempty"` // part of the final read, after all faults
	Error   string        `json:"error,omitempty"`
	Node    int           `json:"node,omitempty"`   // that responded, if known
	Client  string        `json:"client,omitempty"` // client library; empty: franz-go

	// Repeats means that a producer without idempotence sent a record more than once, so that it may be in the log twice.
	Repeats bool `json:"repeats,omitempty"`

	Transaction *Transaction `json:"txn,omitempty"` // nil unless the run delays transactional requests
}

// Transaction describes the protocol and the delayed requests of a Txn operation.
type Transaction struct {
	Version   int      `json:"version,omitempty"`   // of the transaction protocol; 0: the producer has sent nothing yet
	Delivered []string `json:"delivered,omitempty"` // API names of the delayed requests that a broker responded to meanwhile

	// LateEnd is set if an EndTxn request of the producer's previous transaction was still in flight.
	LateEnd string `json:"lateEnd,omitempty"`
}

// The values of Transaction.LateEnd.
const (
	LateCommit = "commit"
	LateAbort  = "abort"
)

// Mop is a micro-operation: one send or one poll of an operation. Exactly one of Send and Poll is set.
type Mop struct {
	Send *Sent  `json:"send,omitempty"`
	Poll []Seen `json:"poll,omitempty"` // in the order of arrival; may have several keys
}

// Sent is one record that was handed to a producer. Its value is at least 1 and unique in its key. The workload sends each value once;
// only the client library may repeat it.
type Sent struct {
	Key    int   `json:"k"`
	Value  int64 `json:"v"`
	Offset int64 `json:"o"` // as acknowledged; -1: unknown
}

// Seen is one record that a poll returned.
type Seen struct {
	Key    int   `json:"k"`
	Value  int64 `json:"v"`
	Offset int64 `json:"o"`
}

// Fault is a fault that was injected into the cluster.
type Fault struct {
	Name   string        `json:"name"` // such as kill
	Nodes  []int         `json:"nodes,omitempty"`
	What   string        `json:"what,omitempty"` // human-readable description
	Start  time.Duration `json:"start"`
	End    time.Duration `json:"end"`              // when it was repaired; 0: never
	Failed string        `json:"failed,omitempty"` // why it could not be injected or repaired

	// Health has the checks that ran while the fault was active, oldest first. Older histories lack it, and older readers ignore it.
	Health []HealthSample `json:"health,omitempty"`
}

// Loss is a report of the cluster that it may have lost the offsets [From, To) of a key.
type Loss struct {
	Key  int           `json:"k"`
	From int64         `json:"from"`
	To   int64         `json:"to"`
	At   time.Duration `json:"at"`

	// Media means that disks were lost or damaged, so that fsynced records may be lost too. Otherwise a topic with durability disk
	// must not lose acknowledged records.
	Media bool `json:"media,omitempty"`

	// Orphan means that a leader aborted a transaction whose outcome was lost. That can be long after the loss itself.
	Orphan bool `json:"orphan,omitempty"`

	// Unexplained means that no fault could have destroyed data. It counts only with Header.AllFaultsKnown.
	Unexplained bool `json:"unexplained,omitempty"`
}

// Watermark is a high watermark that a client received. The checker ignores one from an older leader epoch than the client has seen
// already.
type Watermark struct {
	Process int           `json:"p"`
	Key     int           `json:"k"`
	High    int64         `json:"high"` // exclusive
	Epoch   int32         `json:"epoch"`
	Node    int           `json:"node,omitempty"`
	At      time.Duration `json:"at"`
}

// OffsetsKey stands for the topic of committed offsets where a Loss has its key.
const OffsetsKey = -1

// Position is an OffsetCommit or an OffsetFetch. Each group has one client, which commits increasing offsets and never retries.
type Position struct {
	Group  int           `json:"g"`
	Key    int           `json:"k"` // whose offset it is
	Offset int64         `json:"o"` // -1: none is committed
	Commit bool          `json:"c,omitempty"`
	Type   Type          `json:"type"`
	Start  time.Duration `json:"start"`
	End    time.Duration `json:"end"`
}

// Copy is a replica: the log of one key on one node, read from its disk after the run.
type Copy struct {
	Key     int     `json:"k"`
	Node    int     `json:"node"`
	Start   int64   `json:"start"`
	End     int64   `json:"end"`
	High    int64   `json:"high"` // exclusive
	Batches []Batch `json:"batches"`

	Segments int `json:"segments,omitempty"` // files of the log
}

// Batch is one batch of a Copy.
type Batch struct {
	Base    int64   `json:"o"`
	Last    int64   `json:"l"`
	Epoch   int32   `json:"e"`
	Control bool    `json:"c,omitempty"`
	CRC     uint32  `json:"crc"`
	Values  []int64 `json:"v,omitempty"` // of its records; 0 for a record that the workload did not send

	Aborted bool `json:"aborted,omitempty"` // the next marker of its producer is an ABORT

	// Offsets are those of the records, if compaction has removed some of them. Otherwise the records follow each other from Base on.
	Offsets []int64 `json:"at,omitempty"`
}

// History is a whole run.
type History struct {
	Header     Header
	Ops        []Op // in the order of their ends
	Faults     []Fault
	Losses     []Loss
	Watermarks []Watermark
	Copies     []Copy
	Positions  []Position
	Shares     []ShareEvent // start offsets in the order in which they were read
	Schemas    []SchemaEvent
	Increments []Increment
	Unsettled  string // why the cluster did not recover after the last fault; empty if it did

	Coverage *Coverage // nil: not recorded, as in formats before 4
}
