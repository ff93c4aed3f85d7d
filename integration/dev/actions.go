package dev

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/transport/client"
)

// actionTimeout bounds an action on the cluster, and the recovery from it.
const actionTimeout = 30 * time.Second

// add registers a fault. An immediate action has taken effect when it returns; if that fails, the fault is not kept.
func (c *Cluster) add(ctx context.Context, r *rule) (*fault, error) {
	if strings.HasPrefix(r.Action, verbIsolate) && c.nodes.Edges == nil {
		return nil, fmt.Errorf("%s needs Linux and more than one node", r.Action)
	}
	f, err := c.faults.add(r, false)
	if err != nil || !r.immediate() {
		return f, err
	}
	if err := c.act(ctx, f, nil); err != nil {
		c.faults.remove(f)
		return nil, fmt.Errorf("%s: %w", r.Action, err)
	}
	return f, nil
}

// onRequest changes the cluster as a fault demands, before the request that fired it is forwarded.
func (c *Cluster) onRequest(ctx context.Context, f *fault, q *request) {
	ctx = context.WithoutCancel(ctx) // killing a node closes this very connection
	if f.target != onRequest {
		if err := c.act(ctx, f, q); err != nil {
			c.faults.update(func() { f.failures, f.failure = f.failures+1, err.Error() })
			c.event("%s failed: %v", f.Action, err)
		}
		return
	}
	from := "a client without an id"
	if q.clientID != nil {
		from = fmt.Sprintf("client %q", *q.clientID)
	}
	c.event("%s: %s from %s", strings.Join(strings.Fields(f.Action+" "+f.Error+" "+f.Delay), " "), q.key().Name(), from)
	if err := c.makeTrue(ctx, f.err, q); err != nil {
		c.event("%s is injected without its cause: %v", f.Error, err)
	}
}

// makeTrue brings about the state that an injected error reports. Otherwise a member that rejoins would wait for its former self, and
// the transaction of a fenced producer would stay open.
func (c *Cluster) makeTrue(ctx context.Context, e *kerr.Error, q *request) error {
	switch e {
	case kerr.UnknownMemberID:
		return c.withAdmin(ctx, func(ctx context.Context, admin *client.Client) error {
			return removeMember(ctx, admin, q.groups()[0], q.memberID())
		})
	case kerr.ProducerFenced, kerr.InvalidProducerEpoch:
		return c.withAdmin(ctx, func(ctx context.Context, admin *client.Client) error {
			return fenceProducer(ctx, admin, q.transactionalID())
		})
	}
	return nil
}

// act runs an action on the cluster. q is the request that fired it, or nil.
func (c *Cluster) act(ctx context.Context, f *fault, q *request) error {
	return c.withAdmin(ctx, func(ctx context.Context, admin *client.Client) (err error) {
		group := f.Group
		if q != nil && group == "" && f.target == onGroup { // only the chaos schedule leaves it open
			group = q.groups()[0]
		}
		switch f.Action {
		case actionRebalance:
			err = c.rebalance(ctx, admin, group)
		case actionExpireMember:
			member := ""
			if q != nil {
				member = q.memberID()
			}
			err = expireMember(ctx, admin, group, member, f.ClientID)
		case actionFenceProducer:
			err = fenceProducer(ctx, admin, f.TransactionalID)
		default:
			return c.breakNode(ctx, admin, f)
		}
		if err == nil {
			c.event("%s: %q", f.Action, cmp.Or(group, f.TransactionalID))
		}
		return err
	})
}

// withAdmin calls fn with a client that bypasses the proxies, so that no fault applies to it. A new client has no stale metadata.
func (c *Cluster) withAdmin(ctx context.Context, fn func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	seeds := c.healthyAddresses()
	if len(seeds) == 0 {
		return errAllDown
	}
	admin, err := client.Connect(ctx, client.Options{Seeds: seeds, Timeout: actionTimeout})
	if err != nil {
		return err
	}
	defer admin.Close()
	return fn(ctx, admin)
}
