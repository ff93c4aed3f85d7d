package main

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/coordinator"
	"cordwood/cluster/replica"
	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/fsm/txn"
	"cordwood/logstore"
	logrecord "cordwood/logstore/record"
	"cordwood/logstore/vfs"
	"cordwood/transport"
	"cordwood/transport/api/apitest"
)

// errAlone is the error for calls to other nodes: there are none.
var errAlone = errors.New("there is no other node")

// startNode starts one node in this process and returns its address.
func startNode(t *testing.T) (address string) {
	t.Helper()
	return serve(t, apitest.New(t, 1), transport.Listener{Name: "external", Bind: "127.0.0.1:0"}).Addr("external").String()
}

// serve starts the only node of a cluster. Server, handlers, metadata, replicas and logs are the real ones, on a disk in memory. Only raft
// is missing: commands are applied at once.
func serve(t *testing.T, c *apitest.Cluster, listeners ...transport.Listener) *transport.Server {
	t.Helper()
	fail := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, err := logstore.OpenDir(vfs.NewMem(time.Now), "/data", logstore.DirOptions{NodeID: 1, BootID: "boot"})
	fail(err)
	fail(dir.SetClusterID("test"))
	found, err := dir.Inspect(context.Background(), 1, func(int, int) {})
	fail(err)
	defaults := c.Handlers.Node.TopicDefaults.Settings
	var groups *coordinator.Coordinator
	var transactions *coordinator.Transactions
	var image atomic.Pointer[metadata.Image] // that the replicas act on
	m, err := replica.NewManager(replica.Options{
		NodeID: 1, Dir: dir, Controller: noController{},
		Dial:   func(context.Context, int32) (replica.Conn, error) { return nil, errAlone },
		Config: func(topic *metadata.Topic) logstore.LogConfig { return logConfig(defaults.Effective(topic)) },
		OnLeadership: func(l replica.Leadership) {
			switch t := image.Load().TopicByID(l.Partition.Topic); {
			case t == nil || l.Change != replica.Gained:
			case t.Name == metadata.OffsetsTopic:
				groups.Lead(l.Partition, l.Epoch)
			case t.Name == metadata.TransactionsTopic:
				transactions.Lead(l.Partition, l.Epoch)
			}
		},
	})
	fail(err)
	groupOptions := group.DefaultOptions()
	groupOptions.InitialDelay = 50 * time.Millisecond // no response depends on it
	groupOptions.ConsumerHeartbeat = 5 * time.Second  // as Kafka's
	groups, err = coordinator.New(coordinator.Options{Log: m, Group: groupOptions, Image: c.Image})
	fail(err)
	c.Handlers.ProducerIDs = &counter{}
	transactions = coordinator.NewTransactions(coordinator.TransactionOptions{
		Options: coordinator.Options{Log: m, Image: c.Image}, Txn: txn.DefaultOptions(),
		NextProducerID: c.Handlers.ProducerIDs.Next, WriteMarkers: c.Handlers.SendMarkers,
	})
	fail(m.Start(context.Background(), c.Image(), replica.Registration{BrokerEpoch: c.Image().BrokerEpoch(1), Class: metadata.RestartClean},
		found))
	c.Published = func(published *metadata.Image, delta metadata.Delta) {
		image.Store(published)
		if err := m.Apply(published, delta); err != nil {
			t.Error(err)
		}
		groups.TopicsDeleted(delta.Topics) // created ones are in no group yet
		var names []string
		for _, id := range delta.Topics {
			if t := cmp.Or(published.TopicByID(id), delta.Old.TopicByID(id)); t != nil {
				names = append(names, t.Name)
			}
		}
		groups.TopicsChanged(names)
	}
	c.Handlers.Replicas, c.Handlers.Groups = m, groups
	c.Handlers.Transactions, c.Handlers.TxnLogs = transactions, soloTxnLogs{m, groups, c}
	s, err := transport.NewServer(transport.Options{Listeners: listeners, Table: c.Handlers, Handler: c.Handlers})
	fail(err)
	fail(s.Listen(context.Background()))
	t.Cleanup(func() {
		transactions.Close()
		groups.Close()
		for _, close := range []func() error{s.Close, m.Close, dir.Close} {
			if err := close(); err != nil {
				t.Error(err)
			}
		}
	})
	return s
}

// soloTxnLogs stands in for the broker's api.TxnLogs, which only `make oracle` runs.
type soloTxnLogs struct {
	*replica.Manager
	groups  *coordinator.Coordinator
	cluster *apitest.Cluster
}

func (l soloTxnLogs) WriteMarker(ctx context.Context, id logrecord.PartitionID, epoch int32, m partition.TxnMarker, done func(error)) {
	write := func(ctx context.Context, epoch int32, committed func(error)) (bool, error) {
		return l.AppendTxnMarker(ctx, id, epoch, m, committed)
	}
	if t := l.cluster.Image().Topic(metadata.OffsetsTopic); t != nil && t.ID == id.Topic {
		done(l.groups.WriteMarker(ctx, id.Partition, m.EndMarker, write))
	} else if _, err := write(ctx, epoch, done); err != nil {
		done(err)
	}
}

// AbortForOperator does not consult the coordinator: the scenarios only abort producers that it does not know.
func (l soloTxnLogs) AbortForOperator(ctx context.Context, id logrecord.PartitionID, m logrecord.EndMarker) error {
	if m.Commit {
		return kerr.InvalidRequest
	}
	done := make(chan error, 1)
	l.WriteMarker(ctx, id, logrecord.NoEpoch, partition.TxnMarker{EndMarker: m}, func(err error) { done <- err })
	return <-done
}

// noController is the controller of a single node, whose replicas never ask it for anything.
type noController struct{}

func (noController) AlterPartition(context.Context, *kmsg.AlterPartitionRequest) (*kmsg.AlterPartitionResponse, error) {
	return nil, errAlone
}

// counter hands out producer ids.
type counter struct{ last atomic.Int64 }

func (c *counter) Next(context.Context) (int64, error) { return c.last.Add(1), nil }

func logConfig(c metadata.TopicConfig) logstore.LogConfig {
	return logstore.LogConfig{
		SegmentBytes: c.SegmentBytes, SegmentMS: c.SegmentMS, IndexIntervalBytes: c.IndexIntervalBytes, RetentionMS: c.RetentionMS,
		RetentionBytes: c.RetentionBytes, CleanupDelete: c.CleanupDelete, FlushMessages: c.FlushMessages, FlushMS: c.FlushMS,
		FileDeleteDelayMS: c.FileDeleteDelayMS, MaxMessageBytes: c.MaxMessageBytes, ProducerExpirationMS: 24 * 3600 * 1000,
	}
}
