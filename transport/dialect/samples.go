package dialect

// Samples is the body of TagSamples: a node's recent per-second metrics.
type Samples struct {
	Process int64       `json:"process"` // changes when the node restarts
	Next    int64       `json:"next"`    // number of the next sample; there is one a second
	List    []Sample    `json:"list"`    // oldest first, without a gap; the last one is number next-1
	Hears   []PeerProbe `json:"hears"`   // reachability of its peers
	Console string      `json:"console,omitempty"`
}

// Sample holds a node's metrics for one second.
type Sample struct {
	Written int64 `json:"w,omitempty"` // records appended to partitions that it leads
	In      int64 `json:"i,omitempty"` // bytes that producers wrote
	Out     int64 `json:"o,omitempty"` // bytes that consumers read
	// Acks count batches by how long they took, or would have taken, to be acknowledged: by the leader alone, by quorum and by isr. Bounds
	// are those of partition.AckBounds; empty: none.
	Acks   [3][]int32       `json:"a,omitzero"`
	Disk   int32            `json:"d"` // the slowest write or flush, in microseconds; -1: there was none
	CPU    int32            `json:"c"` // thousandths of a core
	Memory int64            `json:"m"` // resident bytes
	Conns  int32            `json:"n"` // open connections of clients and nodes
	Topics map[string]int64 `json:"t,omitempty"`
	// Longest is the longest wait that ended or goes on, in microseconds, by rule as in Acks. Older versions never send it.
	Longest []int64 `json:"l,omitempty"`
}

// PeerProbe is the result of probing a peer.
type PeerProbe struct {
	Node   int32 `json:"node"`
	Micros int64 `json:"micros"` // last round-trip time; 0: no response yet
	Lost   int64 `json:"lost"`   // milliseconds for which it has been unreachable; 0: reachable
}

// Encode returns the body of the tagged field.
func (s Samples) Encode() []byte { return encodeField(s) }

// DecodeSamples reads TagSamples.
func DecodeSamples(b []byte) (Samples, error) { return decodeField[Samples](b) }

// SamplesWanted is the body of TagSamples in a request: the client's cursor.
type SamplesWanted struct {
	Process int64 `json:"process"` // Samples.Process of the previous response
	Next    int64 `json:"next"`    // the first sample to return
	Live    bool  `json:"live"`    // a live view is open, so the node probes its peers more often
}

// Encode returns the body of the tagged field.
func (s SamplesWanted) Encode() []byte { return encodeField(s) }

// DecodeSamplesWanted reads TagSamples of a request.
func DecodeSamplesWanted(b []byte) (SamplesWanted, error) { return decodeField[SamplesWanted](b) }
