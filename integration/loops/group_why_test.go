//go:build integration

package loops

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// app is a program that reads as a member of a group. It can stop polling, and die without a word.
type app struct {
	*kgo.Client
	work sync.Mutex // held while a record keeps the program busy
	stop func()     // ends it in order

	mu    sync.Mutex // guards the fields below
	conns []net.Conn
	dead  bool
}

var errDead = errors.New("the program has died")

// startApp starts a member of a group. It allows rebalances only between two polls, as Java clients do.
func startApp(t *testing.T, c *e2e.Cluster, id string, opts ...kgo.Opt) *app {
	t.Helper()
	p := &app{}
	var err error
	p.Client, err = kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.Bootstrap()...), kgo.ClientID(id), kgo.BlockRebalanceOnPoll(), kgo.Dialer(p.dial),
		kgo.SessionTimeout(4 * time.Second), kgo.HeartbeatInterval(300 * time.Millisecond), kgo.AutoCommitInterval(200 * time.Millisecond),
		kgo.MetadataMaxAge(time.Second), kgo.MetadataMinAge(100 * time.Millisecond), kgo.RetryTimeout(5 * time.Second),
	}, opts...)...)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var polls sync.WaitGroup
	p.stop = sync.OnceFunc(func() {
		cancel()
		polls.Wait()
		p.CloseAllowingRebalance()
	})
	polls.Go(func() {
		for ctx.Err() == nil {
			p.PollRecords(ctx, 5)
			p.work.Lock()
			p.AllowRebalance()
			p.work.Unlock()
		}
	})
	t.Cleanup(func() {
		p.die()
		p.stop()
	})
	return p
}

// busy keeps the program from polling until the returned function is called.
func (p *app) busy(t *testing.T) (done func()) {
	p.work.Lock()
	done = sync.OnceFunc(p.work.Unlock)
	t.Cleanup(done)
	return done
}

func (p *app) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && p.dead {
		conn.Close()
		err = errDead
	}
	if err == nil {
		p.conns = append(p.conns, conn)
	}
	return conn, err
}

// die cuts the program off from the cluster, so that it cannot leave the group.
func (p *app) die() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dead = true
	for _, conn := range p.conns {
		conn.Close()
	}
}

// why is empty if there is no such group yet.
func why(t *testing.T, c *e2e.Cluster, name string) (w client.Why) {
	t.Helper()
	result := c.CLI("group", "why", name, "-o", "json").RequireExit(0, 4)
	if result.Stdout != "" {
		result.DecodeJSON(&w)
	}
	return w
}

// TestGroupWhyNamesTheCause makes a group stand still or rebalance in each way that operators meet, and asks why. Clients speak the classic
// protocol with each kind of rebalance, and the new one.
func TestGroupWhyNamesTheCause(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{
		Settings: "groups: { initial_rebalance_delay: 100ms, session_timeout_min: 1s, consumer_session_timeout: 4s }",
	})
	for name, balancer := range map[string]kgo.Opt{
		"eager": kgo.Balancers(kgo.RangeBalancer()), "cooperative": kgo.Balancers(kgo.CooperativeStickyBalancer()),
		"consumer": kgo.ServerSideBalancer(),
	} {
		t.Run(name, func(t *testing.T) { (&whyLoop{T: t, c: c.For(t), group: name, balancer: balancer}).run() })
	}
}

type whyLoop struct {
	*testing.T
	c        *e2e.Cluster
	group    string
	balancer kgo.Opt
	since    int64 // when the last rebalance began that was looked at
}

func (l *whyLoop) member(id string, opts ...kgo.Opt) *app {
	l.Helper()
	return startApp(l.T, l.c, id, append(opts, l.balancer, kgo.ConsumerGroup(l.group), kgo.ConsumeTopics(l.group))...)
}

func (l *whyLoop) produce(n int) {
	l.Helper()
	l.c.CLI("produce", l.group, "--count", fmt.Sprint(n), "--acks", "all", "-k", "{n}", "-q").RequireExit(0)
}

// sees waits until the command returns the expected output.
func (l *whyLoop) sees(what string, f func(*client.Why) bool) (w client.Why) {
	l.Helper()
	e2e.Await(l.T, time.Minute, what, func() error {
		w = why(l.T, l.c, l.group)
		return e2e.Check(f(&w), w)
	})
	l.Logf("%s: %s", what, w.Answer)
	return w
}

// rebalanced waits until the group is stable after a rebalance that had a cause, later than the last one that this returned. app is the
// client behind it, empty for nobody.
func (l *whyLoop) rebalanced(reason, app string) (by group.Who, r group.Rebalance) {
	l.Helper()
	l.sees(reason+" "+app, func(w *client.Why) bool {
		for _, r = range w.Rebalances {
			i := slices.IndexFunc(r.Causes, func(c group.Cause) bool { return c.Reason == reason && c.By.Client == app })
			if i >= 0 && r.Began > l.since && w.State == "Stable" {
				by, l.since = r.Causes[i].By, r.Began
				return true
			}
		}
		return false
	})
	return by, r
}

func (l *whyLoop) run() {
	l.c.CreateTopic(l.group, 4)
	l.c.CreateTopic(l.group+"-more", 2)
	first := l.member("app-1")
	l.rebalanced("a member joined", "app-1")
	second := l.member("app-2")
	l.rebalanced("a member joined", "app-2")
	l.produce(40)
	l.sees("no unread records", func(w *client.Why) bool { return strings.Contains(w.Answer, "it has no lag") })
	second.AddConsumeTopics(l.group + "-more")
	l.rebalanced("a member changed what it reads", "app-2")
	l.c.CLI("topic", "add-partitions", l.group, "--to", "6").RequireExit(0)
	l.rebalanced("its topics changed", "")
	l.stopsPolling(first)
	l.dies(second)
	l.isReplaced()
	l.coordinatorMoves()
}

// stopsPolling keeps a member busy with one record, and lets another one join meanwhile.
func (l *whyLoop) stopsPolling(p *app) {
	done := p.busy(l.T)
	l.produce(400)
	w := l.sees("a member that has stopped polling", func(w *client.Why) bool {
		return len(w.Still) > 0 && w.Verdict != client.GroupMoves // unclear for a minute, in which it may be merely slow
	})
	require.Len(l, w.Still, 1)
	require.Equal(l, client.StillBusy, w.Still[0].Why)
	require.Equal(l, "app-1", w.Still[0].Member.Client)
	require.Contains(l, w.Answer, "app-1 (127.0.0.1)")
	l.member("app-3")
	l.sees("a member that holds up a rebalance", func(w *client.Why) bool {
		return w.Verdict == client.GroupRebalances && len(w.Waits) > 0 && w.Waits[0].Who.Client == "app-1" && w.Waits[0].Millis > 1000 &&
			(l.group == "consumer" || strings.Contains(w.Answer, "does not poll")) // there franz-go stops its heartbeats, too
	})
	done()
	_, r := l.rebalanced("a member joined", "app-3")
	require.Equal(l, "app-1", r.Slow.Who.Client)
}

func (l *whyLoop) dies(p *app) {
	p.die()
	l.rebalanced("a member fell silent", "app-2")
}

// isReplaced restarts a static member under another name.
func (l *whyLoop) isReplaced() {
	old := l.member("blue-1", kgo.InstanceID("blue"))
	l.rebalanced("a member joined", "blue-1")
	id, _ := old.GroupMetadata()
	old.stop()
	if l.group == "consumer" {
		l.leavesForAWhile(id, "blue")
	}
	l.member("blue-2", kgo.InstanceID("blue"))
	by, _ := l.rebalanced("a static member came back", "blue-2")
	require.Equal(l, "blue", by.Instance)
}

// leavesForAWhile tells the coordinator that a static member will come back. franz-go does so without the instance id, and
// is refused.
func (l *whyLoop) leavesForAWhile(id, instance string) {
	to := l.c.Client()
	defer to.Close()
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = l.group, id, &instance, -2
	resp, err := req.RequestWith(l.Context(), to)
	require.NoError(l, err)
	require.Zero(l, resp.ErrorCode, resp.ErrorMessage)
	l.sees("a member that left for a while", func(w *client.Why) bool { return len(w.Waits) > 0 && w.Waits[0].For == "to come back" })
}

func (l *whyLoop) coordinatorMoves() {
	before := why(l.T, l.c, l.group)
	old := l.c.Nodes[before.Coordinator-1]
	require.NoError(l, old.Kill())
	after := l.sees("a new coordinator", func(w *client.Why) bool { return w.Coordinator != before.Coordinator })
	require.Greater(l, after.Since, before.Now)
	require.Contains(l, l.c.CLI("group", "why", l.group).RequireExit(0).Stdout,
		fmt.Sprintf("Node %d has coordinated the group for", after.Coordinator))
	l.c.StartAll(30 * time.Second)
}
