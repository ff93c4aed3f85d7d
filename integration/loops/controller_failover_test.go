//go:build integration

package loops

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// controllerLosses are the ways in which each round loses the controller, and gets the node back.
var controllerLosses = []struct {
	what       string
	lose, back func(*harness.Node) error
}{
	{"killed", (*harness.Node).Kill, (*harness.Node).Start},
	{"hung", (*harness.Node).Pause, (*harness.Node).Resume},
}

// TestAdminRequestsOutliveControllers creates, alters and deletes topics through every node while the controller is lost again and
// again. The clients repeat nothing. So each request must succeed, and none may find that it was done before. Metadata never names the
// controller -1.
func TestAdminRequestsOutliveControllers(t *testing.T) {
	e2e.Parallel(t)
	table := resultTable(t, "round", "controller", "was", "requests", "longest", "Metadata answers")
	c := e2e.Start(t, 3, harness.Options{ClusterSettings: []string{shortSession}})
	for round := range e2e.Rounds(1) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		var admins []*admin
		var work sync.WaitGroup
		for _, n := range c.Nodes {
			a := newAdmin(t, n, round)
			admins = append(admins, a)
			work.Go(func() { a.live(ctx) })
			work.Go(func() { a.watch(ctx) })
		}
		for _, loss := range controllerLosses {
			controller := c.Info().Controller
			i := slices.IndexFunc(admins, func(a *admin) bool { return a.node.ID == controller })
			require.GreaterOrEqual(t, i, 0, "no controller")
			victim := admins[i]
			victim.busy.Lock() // whoever asks a lost node itself gets no answer
			require.NoError(t, loss.lose(victim.node))
			for _, a := range admins {
				if a != victim {
					a.waitProgress(t, ctx)
				}
			}
			require.NoError(t, loss.back(victim.node))
			require.NoError(t, c.WaitReady(ctx, 30*time.Second))
			victim.connect(t)
			victim.busy.Unlock()
			victim.waitProgress(t, ctx)
			requests, longest, responses := int64(0), time.Duration(0), int64(0)
			for _, a := range admins {
				requests, longest = requests+a.requests.Swap(0), max(longest, time.Duration(a.longest.Swap(0)))
				responses += a.responses.Swap(0)
			}
			table.Add(round, victim.node.ID, loss.what, requests, longest, responses)
		}
		cancel()
		work.Wait()
		for _, a := range admins {
			require.NoError(t, a.failed())
			a.client.Close()
		}
	}
}

// admin changes topics through one node. It asks that node itself: kadm would repeat a request after NOT_CONTROLLER, or if the node
// that it was told is the controller disappears.
type admin struct {
	node    *harness.Node
	prefix  string
	client  *kgo.Client // guarded by busy
	busy    sync.Mutex  // held for a request
	lives   atomic.Int64
	failure atomic.Pointer[error]

	requests, longest, responses atomic.Int64 // since the last row of the table
}

func newAdmin(t *testing.T, n *harness.Node, round int) *admin {
	a := &admin{node: n, prefix: fmt.Sprintf("r%d-n%d", round, n.ID)}
	a.connect(t)
	return a
}

// connect replaces the client: the old one's connections are broken, and it may not repeat a request to find that out.
func (a *admin) connect(t *testing.T) {
	t.Helper()
	if a.client != nil {
		a.client.Close()
	}
	var err error
	a.client, err = a.dial()
	require.NoError(t, err)
}

func (a *admin) dial() (*kgo.Client, error) {
	return kgo.NewClient(kgo.SeedBrokers(a.node.External))
}

func (a *admin) fail(err error) { a.failure.CompareAndSwap(nil, &err) }

func (a *admin) failed() error {
	if err := a.failure.Load(); err != nil {
		return fmt.Errorf("node %d: %w", a.node.ID, *err)
	}
	return nil
}

// waitProgress waits until two more topics have gone: the second has come after the call.
func (a *admin) waitProgress(t *testing.T, ctx context.Context) {
	t.Helper()
	want := a.lives.Load() + 2
	e2e.Await(t, 30*time.Second, fmt.Sprintf("topics come and go through node %d", a.node.ID), func() error {
		require.NoError(t, a.failed())
		return e2e.Check(a.lives.Load() >= want, a.lives.Load())
	})
}

// live lets one topic after another come and go, until ctx ends or a request fails.
func (a *admin) live(ctx context.Context) {
	for n := 0; ctx.Err() == nil && a.failed() == nil; n++ {
		if err := a.topicLifecycle(ctx, fmt.Sprintf("%s-%d", a.prefix, n)); err != nil && ctx.Err() == nil {
			a.fail(err)
		}
		a.lives.Add(1)
	}
}

// topicLifecycle creates, alters and deletes one topic.
func (a *admin) topicLifecycle(ctx context.Context, topic string) error {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 2, ReplicationFactor: 3}}
	retention := "86400000"
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: &retention}}}}
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: 3}}
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.TopicNames, remove.Topics = []string{topic}, []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}
	for _, req := range []kmsg.Request{create, alter, grow, remove} {
		a.busy.Lock()
		began := time.Now()
		resp, err := a.client.SeedBrokers()[0].Request(ctx, req)
		a.longest.Store(max(a.longest.Load(), int64(time.Since(began))))
		a.busy.Unlock()
		a.requests.Add(1)
		var code int16
		var message *string
		switch r := resp.(type) {
		case *kmsg.CreateTopicsResponse:
			code, message = r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage
		case *kmsg.IncrementalAlterConfigsResponse:
			code, message = r.Resources[0].ErrorCode, r.Resources[0].ErrorMessage
		case *kmsg.CreatePartitionsResponse:
			code, message = r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage
		case *kmsg.DeleteTopicsResponse:
			code, message = r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage
		}
		if err == nil && code != 0 {
			err = client.Refused("", code, message)
		}
		if err != nil {
			return fmt.Errorf("%s of %s after %v: %w", kmsg.NameForKey(req.Key()), topic, time.Since(began).Round(time.Millisecond), err)
		}
	}
	return nil
}

// watch polls for the controller. While the node is down there is no response.
func (a *admin) watch(ctx context.Context) {
	own, err := a.dial()
	if err != nil {
		a.fail(err)
		return
	}
	defer own.Close()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil {
		<-tick.C
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{}
		resp, err := own.SeedBrokers()[0].Request(ctx, req)
		if err != nil {
			continue
		}
		a.responses.Add(1)
		if id := resp.(*kmsg.MetadataResponse).ControllerID; id < 0 {
			a.fail(fmt.Errorf("Metadata names the controller %d", id))
		}
	}
}
