package torture

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"cordwood/integration/torture/history"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

// shareBounds lower the cluster's bounds, so that locks and sessions expire within a run.
var shareBounds = []kadm.AlterConfig{
	{Name: "group.share.min.record.lock.duration.ms", Value: new("1000")},
	{Name: "group.share.min.session.timeout.ms", Value: new("1000")},
}

var shareSettings = []client.Setting{
	{Name: "share.auto.offset.reset", Value: "earliest"},
	{Name: "share.isolation.level", Value: "read_committed"},
	{Name: "share.record.lock.duration.ms", Value: fmt.Sprint(workload.ShareLock.Milliseconds())},
	{Name: "share.session.timeout.ms", Value: "15000"},
	{Name: "share.delivery.count.limit", Value: "4"},
	{Name: "share.partition.max.record.locks", Value: "200"},
	{Name: "share.redelivery.backoff.ms", Value: "20"},
	{Name: "errors.deadletterqueue.topic.name", Value: workload.DeadLetterTopic},
	{Name: "errors.deadletterqueue.copy.record.enable", Value: "true"},
}

func (r *runner) connect(ctx context.Context) (*client.Client, error) {
	return client.Connect(ctx, client.Options{Seeds: r.opt.Place.Bootstrap(), Security: r.opt.Place.Security(), Timeout: requestTimeout})
}

// prepareShareGroup creates the dead-letter topic and configures the share group, if the run has one.
func (r *runner) prepareShareGroup(ctx context.Context) error {
	if !r.opt.ShareGroup {
		return nil
	}
	c, err := r.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.CheckShareGroups(ctx); err != nil {
		return err
	}
	admin := kadm.NewClient(c.Client)
	configs := map[string]*string{
		"errors.deadletterqueue.group.enable": new("true"), "commit.durability": new("disk"), "min.insync.replicas": new("2"),
	}
	if created, err := admin.CreateTopic(ctx, partitions, 3, configs, workload.DeadLetterTopic); err != nil {
		return fmt.Errorf("create topic %s: %w (%s)", workload.DeadLetterTopic, err, created.ErrMessage)
	}
	altered, err := admin.AlterBrokerConfigs(ctx, shareBounds)
	if err == nil && altered[0].Err != nil {
		err = fmt.Errorf("%w (%s)", altered[0].Err, altered[0].ErrMessage)
	}
	if err != nil {
		return fmt.Errorf("set the bounds of share groups: %w", err)
	}
	settings := slices.Clone(shareSettings)
	if r.opt.KeyOrder {
		settings = append(settings, client.Setting{Name: "share.delivery.order", Value: "key"})
	}
	_, err = c.SetOnGroup(ctx, workload.ShareGroup, settings, nil)
	return err
}

// startShareGroup starts its clients, if the run has one. finish lets them finish all records, and stops them.
func (r *runner) startShareGroup(ctx context.Context) (finish func() error, err error) {
	if !r.opt.ShareGroup {
		return func() error { return nil }, nil
	}
	admin, err := r.connect(ctx)
	if err != nil {
		return nil, err
	}
	shares := r.work.StartShares(ctx, admin, r.rec.share)
	return func() error {
		defer admin.Close()
		return shares.Finish(ctx, finalReadTimeout)
	}, nil
}

// countShares returns Result.Shares.
func countShares(h *history.History) map[string]int {
	counts := map[string]int{}
	for i := range h.Shares {
		switch e := &h.Shares[i]; {
		case e.What == history.DeadLetter:
			counts["dead letters"]++
		case e.What != history.Delivery:
		case e.Type == history.OK:
			counts["confirmed "+string(e.Ack)]++
		default:
			counts["unconfirmed"]++
		}
	}
	return counts
}
