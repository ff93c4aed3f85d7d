package dialect

// WriteFacts is the part of NodeFacts that says why a node rejects or delays writes. Earlier releases report none of it.
type WriteFacts struct {
	Unreachable []int32 `json:"unreachable,omitempty"` // nodes whose inter-broker listener does not respond to this one
	// SlowDisk is how many milliseconds appends or fsyncs take while they keep being slow, or how long one has hung.
	SlowDisk      int64          `json:"slowDisk,omitempty"`
	SlowFollowers []SlowFollower `json:"slowFollowers,omitempty"`
	// Partitions that it leads and in which it rejects even acks=1: as an isolated leader, and for lack of fetches.
	Isolated   int `json:"isolated,omitempty"`
	NotFetched int `json:"notFetched,omitempty"`

	AcksAll *AcksAllFacts `json:"acksAll,omitempty"` // absent from earlier releases, whose verdict is unknown
}

// AcksAllFacts names the partitions that a node leads and in which it rejects writes with acks=all. Its size is bounded.
type AcksAllFacts struct {
	Rejecting map[string][]int32 `json:"rejecting,omitempty"` // partitions by topic
	Unlisted  int                `json:"unlisted,omitempty"`  // how many more there are
}

// SlowFollower is a node for which a leader's commits keep waiting.
type SlowFollower struct {
	Node  int32 `json:"node"`
	Delay int64 `json:"delay"` // in milliseconds
}
