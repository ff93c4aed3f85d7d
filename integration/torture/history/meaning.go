package history

// Meaning explains a kind of anomaly in one sentence.
func (k Kind) Meaning() string { return meanings[k] }

var meanings = map[Kind]string{
	LostWrite:           "A committed record was never read, although consumers read later records of its partition.",
	Unseen:              "An acknowledged record was never read by any consumer, not even in the final read.",
	LostOnNode:          "An acknowledged record is missing from a replica on disk.",
	StaleOffset:         "A consumer group was given an offset other than the last one that it had committed.",
	Resurrected:         "A compacted replica still has a record although a later, acknowledged tombstone deleted its key.",
	InconsistentOffsets: "Clients saw different records at the same offset, so one of them was overwritten.",
	AckOffset:           "A record is not at the offset that its acknowledgement named.",
	DirtyRead:           "A consumer read a record that a replica does not have at that offset.",
	CopiesDiffer:        "Two replicas of a partition differ below their high watermarks.",
	WatermarkBack:       "A high watermark went back, so records that were committed no longer are.",
	Phantom:             "A record that no producer sent was read or stored.",
	AbortedRead:         "A consumer read a record whose send was rejected or whose transaction was aborted.",
	PrecommittedRead:    "A transaction read its own record before it had committed.",
	Gap:                 "A replica has a hole between its batches, or holds a record that consumers passed without receiving it.",
	Miscount:            "A batch on disk overlaps the previous one, or has more or fewer records than offsets.",
	EpochBack:           "A batch on disk has an older leader epoch than a batch before it.",
	Duplicate:           "A record that was sent once is in its partition at two offsets.",
	SentTwice:           "The workload sent the same value twice, which is a bug in the test and not in the cluster.",
	NonmonotonicPoll:    "From one operation to the next, a consumer went back or received a record again.",
	PollSkip:            "From one operation to the next, a consumer skipped records that were acknowledged or read by others.",
	IntNonmonotonicPoll: "Within one operation, a consumer went back or received a record again.",
	IntPollSkip:         "Within one operation, a consumer skipped records that were acknowledged or read by others.",
	NonmonotonicSend:    "A producer's record got an offset no higher than that of a record it had sent before.",
	IntNonmonotonicSend: "The records of one operation are in their partition in another order than they were sent.",
	IntSendSkip:         "Records of other producers lie between the records that one operation sent to a partition.",
	G1c:                 "Operations depend on each other in a cycle, in which at least one read what another wrote.",
	G1cProcess:          "Reads and writes form a cycle together with the order of one client's operations.",
	G1cRealtime:         "Reads and writes form a cycle together with the order in which operations ran.",
	G0:                  "The writes of operations interleave, so that each comes before another in some partition.",
	G0Process:           "The order of writes in the logs contradicts the order of one client's operations.",
	G0Realtime:          "The order of writes in the logs contradicts the order in which operations ran.",
}
