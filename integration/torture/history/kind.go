package history

// Kind is a kind of anomaly. Up to the cycles, the names are those of Jepsen's Kafka tests.
type Kind string

// "Read" means polled by an operation that was OK, "polled" means by any operation. The order of values ignores gaps between
// offsets, because control batches and aborted records take offsets too.
const (
	InconsistentOffsets Kind = "inconsistent-offsets" // one offset had two values
	Duplicate           Kind = "duplicate"            // one value was at two offsets
	LostWrite           Kind = "lost-write"           // a committed value was never read, but one after it was
	Unseen              Kind = "unseen"               // an acknowledged value was never read
	AbortedRead         Kind = "G1a"                  // a value of a failed operation was read
	PrecommittedRead    Kind = "precommitted-read"    // a transaction polled its own uncommitted value

	IntPollSkip         Kind = "int-poll-skip"         // within one operation, polls skipped values
	IntNonmonotonicPoll Kind = "int-nonmonotonic-poll" // within one operation, polls repeated values or went back
	PollSkip            Kind = "poll-skip"             // from one operation of a process to its next, polls skipped values
	NonmonotonicPoll    Kind = "nonmonotonic-poll"     // from one operation to the next, polls repeated values or went back
	IntSendSkip         Kind = "int-send-skip"         // values of others are between the sends of one operation
	IntNonmonotonicSend Kind = "int-nonmonotonic-send" // the sends of one operation are in the wrong order
	NonmonotonicSend    Kind = "nonmonotonic-send"     // sends of one process are in the wrong order

	// Cycles of operations that each must have come before the next. G0: each wrote the preceding value in some log. G1c: one also
	// polled what another wrote. A cycle with -process also needs the order of operations of one process, and one with -realtime
	// needs that an operation ended before another began.
	G0          Kind = "G0"
	G0Process   Kind = "G0-process"
	G0Realtime  Kind = "G0-realtime"
	G1c         Kind = "G1c"
	G1cProcess  Kind = "G1c-process"
	G1cRealtime Kind = "G1c-realtime"

	AckOffset     Kind = "ack-offset"     // a value is not at its acknowledged offset
	Phantom       Kind = "phantom"        // a value was polled, or is in a replica, that no client sent
	SentTwice     Kind = "sent-twice"     // the workload sent a value twice, which is a bug in the workload
	WatermarkBack Kind = "watermark-back" // a client saw a high watermark go back

	EpochBack    Kind = "epoch-back"    // in one replica, a batch has an older leader epoch than a batch before it
	CopiesDiffer Kind = "copies-differ" // two replicas differ below their high watermarks
	Gap          Kind = "gap"           // a replica lacks a batch, or clients did not receive a record that it has
	Miscount     Kind = "miscount"      // a batch has more or fewer records than offsets
	LostOnNode   Kind = "lost-on-node"  // an acknowledged value is missing from a replica
	StaleOffset  Kind = "stale-offset"  // a group got an older committed offset than the last one that was acknowledged
	Resurrected  Kind = "resurrected"   // a replica of a compacted topic has a value whose deletion was acknowledged
	DirtyRead    Kind = "dirty-read"    // a replica has another value at an offset than a client polled there

	FalseLossReport Kind = "false-loss-report" // the cluster reported a possible loss although no fault could have destroyed data

	ShareSkipped       Kind = "share-skipped"        // a share group passed a record that no member received
	DeadLetterLost     Kind = "dead-letter-lost"     // it passed a record that was delivered, but neither accepted nor a dead letter
	ShareFinishedTwice Kind = "share-finished-twice" // it confirmed two final acknowledgements of one record
	ShareLockedTwice   Kind = "share-locked-twice"   // two members held one lock
	ShareStartBack     Kind = "share-start-back"     // its start offset went back
	ShareOutOfOrder    Kind = "share-out-of-order"   // in key order, it delivered a record before an earlier one with its key was finished
)

// Kinds are all kinds, in the order of reports.
var Kinds = []Kind{
	LostWrite, Unseen, LostOnNode, StaleOffset, Resurrected, InconsistentOffsets, AckOffset, DirtyRead, CopiesDiffer, WatermarkBack,
	Phantom, AbortedRead, FalseLossReport, ShareSkipped, DeadLetterLost, ShareFinishedTwice, ShareStartBack, ShareLockedTwice,
	ShareOutOfOrder, PrecommittedRead, Gap, Miscount, EpochBack, Duplicate, SentTwice, NonmonotonicPoll, PollSkip, IntNonmonotonicPoll,
	IntPollSkip, NonmonotonicSend, IntNonmonotonicSend, IntSendSkip, G1c, G1cProcess, G1cRealtime, G0, G0Process, G0Realtime,
}

// orderOnly are the kinds in which records are only duplicated or reordered, but not lost, wrong or read too early.
var orderOnly = map[Kind]bool{
	ShareLockedTwice: true, ShareOutOfOrder: true,
	Duplicate: true, SentTwice: true, NonmonotonicPoll: true, PollSkip: true, IntNonmonotonicPoll: true, IntPollSkip: true,
	NonmonotonicSend: true, IntNonmonotonicSend: true, IntSendSkip: true,
	G1c: true, G1cProcess: true, G1cRealtime: true, G0: true, G0Process: true, G0Realtime: true,
}
