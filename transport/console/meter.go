package console

import (
	"time"

	"cordwood/transport/dialect"
)

// Meter provides the metrics of all nodes.
type Meter interface {
	// Watch collects metrics every second until stop is called.
	Watch() (stop func())
	Now() Now
	// Consoles returns each node's console URL.
	Consoles() map[int32]string
	// Past returns the metric history: 15 minutes at one-second resolution, or a day at one-minute resolution.
	Past(day bool) (cluster []Point, nodes map[int32][]Point)
	// Trails returns the topics' records per second over the last 15 minutes, in 20-second steps.
	Trails(names []string) map[string][]float64
	// Traffic returns a topic's records per second over 15 minutes or a day, oldest first; -1 is unknown. first is the start in Unix
	// seconds, and step the interval.
	Traffic(name string, day bool) (first, step int64, rates []float64)
}

// Point is one interval of the metric history. Rates are per second.
type Point struct {
	At                  int64 // start, in Unix seconds
	Samples             int   // 0: no data
	Written             float64
	In, Out             float64 // bytes produced and consumed
	Leader, Quorum, ISR float64 // p99 commit latency in milliseconds by rule; -1: no batches
	Disk                float64 // milliseconds of the slowest write; -1: there was none
	CPU                 float64 // cores
	Memory, Conns       float64
	// The longest wait that ended or went on, in milliseconds by rule; -1 if there was none or it is unknown. Set only for the cluster.
	LongestLeader, LongestQuorum, LongestISR float64
}

// Now holds the metrics of the latest second that all nodes have reported.
type Now struct {
	At      int64 // Unix seconds
	Cluster Point
	Nodes   map[int32]Point
	Hears   map[int32][]dialect.PeerProbe // peer connectivity, by observing node
	Lost    map[int32]time.Duration       // how long each peer has been unreachable from this node
	Rates   map[string]float64            // records per second; idle topics are absent
	Slow    map[int32]bool                // nodes whose disks have been slow for a while
}

// Event is an entry of the cluster's event history.
type Event struct {
	At    int64  `json:"at"` // milliseconds since 1970
	Level string `json:"level"`
	Text  string `json:"text"`
	Topic string `json:"topic,omitempty"` // if set, the event requires Describe on this topic
}
