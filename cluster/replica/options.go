package replica

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// Controller is how this node reaches the active controller.
type Controller interface {
	// AlterPartition sends ISR proposals. The response is only logged: the result arrives as a metadata update.
	AlterPartition(ctx context.Context, req *kmsg.AlterPartitionRequest) (*kmsg.AlterPartitionResponse, error)
}

// Conn is a connection to one node that returns responses in request order. Any error closes it.
type Conn interface {
	// Start sends a request; several may be in flight.
	Start(req kmsg.Request) (Call, error)
	// Ack sends an acknowledgement, which has no response, after the requests started before.
	Ack(a *partition.Ack) error
	Close() error
}

// Call is a request in flight.
type Call interface {
	// Done is closed when the response arrives or the call fails.
	Done() <-chan struct{}
	// Wait returns the response, whose byte slices stay valid until Release. When ctx ends it closes the connection.
	Wait(ctx context.Context) (kmsg.Response, error)
	Release()
}

// Options configures a Manager. Zero durations and sizes take the defaults named beside them.
type Options struct {
	NodeID     int32
	Dir        *logstore.Dir
	Controller Controller
	// Dial opens a connection to a node's inter-node listener; ctx bounds the dial alone.
	Dial func(ctx context.Context, node int32) (Conn, error)
	// Config returns the log settings of a topic, whose Configs include the dynamic defaults.
	Config func(t *metadata.Topic) logstore.LogConfig

	LagMax        time.Duration // 10 s: how long an in-sync replica may stay behind
	FetchWaitMax  time.Duration // 500 ms: how long a follower's fetch may wait at its leader
	FetchMaxBytes int32         // 10 MiB: response size limit of a follower's fetch
	PieceBytes    int32         // 256 KiB: the same per partition, and the least window of a stream
	Workers       int           // 4: logs opened at the same time
	SyncWorkers   int           // 8: logs synced or created at the same time, and as many more for catch-ups
	AppendWorkers int           // 1: large appends at the same time, for each connection to a leader node
	Fetchers      int           // 0: one connection to each leader node. Otherwise up to so many, and one more for catching up
	CleanWorkers  int           // 1: logs compacted at the same time
	CleanInterval time.Duration // 15 s: between scans for a log to compact
	CleanRate     int64         // bytes per second that compaction may read and write; 0: no limit
	// FollowerReads redirects consumers to a follower in their rack (KIP-392). The leader and the follower must both enable it.
	FollowerReads bool
	// IsolatedWrites lets an isolated leader that needs no follower to commit accept acks=0 and acks=1 after partition.RedirectPeriod.
	IsolatedWrites bool
	// OnCommit receives the follower that completed a commit, and how long after its append. It must not block and may be nil.
	OnCommit func(follower int32, waited time.Duration)
	// OnUnsafeElection is called when a replica learns that an unsafe election has chosen it, before it leads. After a crash or a disk
	// error it may be called again. It must not block and may be nil.
	OnUnsafeElection func(id record.PartitionID, lossEpoch int32)
	// Delay is added to the round trip to every leader, for tests of distant replicas. It may be nil.
	Delay func() time.Duration
	// Sure reports whether this node holds the leader lease: it led the partition in that epoch at the last heartbeat response, and its
	// broker session cannot have expired since. It must be safe for concurrent use. nil means always.
	Sure func(id record.PartitionID, epoch int32) bool

	// RemoteReader serves consumers below the local log start offset. It is nil on a node without an object store.
	RemoteReader RemoteReader
	// RemoteSnapshot reads the producer snapshot of remote.LastObject from the store. It is nil on a node without one.
	RemoteSnapshot func(ctx context.Context, id record.PartitionID, remote *metadata.RemoteLog) ([]byte, error)

	// FetchBatches sends a request to another node's SupplyBatches. If it is nil, the copies of other replicas are unknown.
	FetchBatches func(ctx context.Context, node int32, q partition.RepairRequest) (partition.RepairResponse, error)
	// RemoteBatches reads batches for a repair from the store; the first holds offset. It is nil on a node without one.
	RemoteBatches func(ctx context.Context, id record.PartitionID, remote *metadata.RemoteLog, offset int64) ([]byte, error)
	// Yield transfers the leadership of a partition that this node cannot repair. It may be nil.
	Yield func(ctx context.Context, id record.PartitionID, to int32) error

	// DeltaWaits reports whether the next metadata delta is ready for Apply. It must be safe for concurrent use. nil means never.
	DeltaWaits func() bool

	// OnLeadership is notified of leadership changes: of a gain once the high watermark reaches the epoch's start offset, of a loss
	// immediately. Calls are ordered and never overlap; see callbacks. It may be nil.
	OnLeadership func(Leadership)

	Logger     *slog.Logger
	Registerer prometheus.Registerer
	Now        func() time.Time
}

func (o *Options) defaults() {
	setDefault(&o.LagMax, 10*time.Second)
	setDefault(&o.FetchWaitMax, 500*time.Millisecond)
	setDefault(&o.FetchMaxBytes, 10<<20)
	setDefault(&o.PieceBytes, 256<<10)
	setDefault(&o.Workers, 4)
	setDefault(&o.SyncWorkers, 8)
	setDefault(&o.AppendWorkers, 1)
	setDefault(&o.CleanWorkers, 1)
	setDefault(&o.CleanInterval, 15*time.Second)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Sure == nil {
		o.Sure = func(record.PartitionID, int32) bool { return true }
	}
	if o.OnCommit == nil {
		o.OnCommit = func(int32, time.Duration) {}
	}
	if o.OnUnsafeElection == nil {
		o.OnUnsafeElection = func(record.PartitionID, int32) {}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
}

func setDefault[T int | int32 | time.Duration](v *T, d T) {
	if *v == 0 {
		*v = d
	}
}
