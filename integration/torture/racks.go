package torture

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/torture/history"
	"cordwood/integration/torture/nemesis"
	"cordwood/integration/torture/workload"
)

// ownRack gives each node a rack of its own, so that racks restrict no reassignment.
func ownRack(node int) string { return fmt.Sprint("rack", node) }

// consecutiveRacks puts neighbouring node ids into one rack, so that the first voters tend to share one and must be spread.
func consecutiveRacks(nodes, racks int) func(node int) string {
	return func(node int) string { return fmt.Sprint("z", 1+(node-1)%nodes*racks/nodes) }
}

// racksOf returns the sorted racks of a cluster's nodes.
func racksOf(ctx context.Context, place Place) ([]string, error) {
	c, err := kgo.NewClient(append(place.Security().Options(), kgo.SeedBrokers(place.Bootstrap()...))...)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	brokers, err := kadm.NewClient(c).ListBrokers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the racks: %w", err)
	}
	var racks []string
	for _, b := range brokers {
		if b.Rack != nil && *b.Rack != "" {
			racks = append(racks, *b.Rack)
		}
	}
	slices.Sort(racks)
	if racks = slices.Compact(racks); len(racks) < 2 {
		return nil, fmt.Errorf("follower reads need nodes in at least two racks, found %d: %w", len(racks), nemesis.ErrCannot)
	}
	return racks, nil
}

// noteFollowerReads adds the records that followers served to a result. A run in which they served none has not tested them.
func (r *runner) noteFollowerReads(res *Result) {
	if !r.opt.FollowerReads || r.opt.Client == workload.Librdkafka {
		return
	}
	res.FollowerRecords = new(r.work.FollowerRecords())
	if *res.FollowerRecords == 0 && res.Report.Exit == history.ExitOK {
		res.Report.Verdict, res.Report.Exit = verdictInconclusive, history.ExitUnrecovered
	}
}
