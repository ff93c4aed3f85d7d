package cli

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/client"
)

// This file has the requests that only improve a description or a warning. A command must work without their results, so all of them
// together get LookupBudget, and a failure is never the command's.

// LookupBudget is the time that they may add to a command. Tests raise it, so that their results do not depend on the machine.
var LookupBudget = 2 * time.Second

// lookups is what a command has found out about its cluster. Only the command's own goroutine uses it.
type lookups struct {
	spent   time.Duration
	cluster *identity // nil until it was looked up
}

// identity is a cluster's id, and the address that reported it. Both are empty if none did.
type identity struct{ id, address string }

var errNoIdentity = errors.New("no node has reported the cluster's id")

// lookupContext ends when the budget is used up. done charges the time that has passed.
func (a *App) lookupContext(ctx context.Context) (_ context.Context, done func()) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, min(LookupBudget, a.Timeout)-a.lookups.spent)
	return ctx, func() {
		cancel()
		a.lookups.spent += time.Since(began)
	}
}

// clusterIdentity returns the cluster that the command's requests go to.
func (a *App) clusterIdentity(ctx context.Context) identity {
	if a.lookups.cluster != nil {
		return *a.lookups.cluster
	}
	o, err := a.ClientOptions(ctx)
	if err != nil { // the command reports it when it connects
		return identity{}
	}
	limited, done := a.lookupContext(ctx)
	defer done()
	a.lookups.cluster = new(identify(limited, o.Security, o.Seeds))
	return *a.lookups.cluster
}

// identify queries all seeds at once, so that a hung one costs nothing, and returns the first id.
func identify(ctx context.Context, security client.Security, seeds []string) identity {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan identity, len(seeds))
	for _, address := range seeds {
		go func() { found <- identity{clusterIDAt(ctx, security, address), address} }()
	}
	for range seeds {
		select {
		case cluster := <-found:
			if cluster.id != "" {
				return cluster
			}
		case <-ctx.Done():
			return identity{}
		}
	}
	return identity{}
}

// clusterIDAt returns "" after any failure. Metadata without topics needs no permission.
func clusterIDAt(ctx context.Context, security client.Security, address string) string {
	k, err := kgo.NewClient(append(security.Options(), kgo.SeedBrokers(address))...)
	if err != nil {
		return ""
	}
	defer k.Close()
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, k.SeedBrokers()[0])
	if err != nil || resp.ClusterID == nil {
		return ""
	}
	return *resp.ClusterID
}

// Lookup runs read-only requests within what is left of the budget. They have their own connections, so that one which hangs cannot
// delay a request of the command.
func Lookup[T any](ctx context.Context, a *App, find func(context.Context, *client.Client) (T, error)) (T, error) {
	var none T
	cluster := a.clusterIdentity(ctx)
	if cluster.id == "" {
		return none, errNoIdentity
	}
	o := a.options
	o.Seeds, o.Timeout, o.Version = []string{cluster.address}, LookupBudget, BuildVersion()
	limited, done := a.lookupContext(ctx)
	defer done()
	type result struct {
		value T
		err   error
	}
	finished := make(chan result, 1)
	go func() { // some waits in the Kafka client outlast their context
		c, err := client.Connect(limited, o)
		if err != nil {
			finished <- result{none, err}
			return
		}
		defer c.Close()
		value, err := find(limited, c)
		finished <- result{value, err}
	}()
	select {
	case r := <-finished:
		return r.value, r.err
	case <-limited.Done():
		return none, limited.Err()
	}
}
