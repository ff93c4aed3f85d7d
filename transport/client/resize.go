package client

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/control"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
	"cordwood/transport/internal/diagnosis"
)

// Resize starts reassignments that change the replication factor of topics. It moves no replica that stays, and places new ones by rack,
// load and the nodes' limits.
func (c *Client) Resize(ctx context.Context, names []string, replication int, opt ChangeOptions) ([]TopicResult, error) {
	return c.resize(ctx, names, replication, nil, opt)
}

// ResizeThrottled is Resize with a limit, as in ReassignThrottled.
func (c *Client) ResizeThrottled(
	ctx context.Context, names []string, replication int, rate int64, opt ChangeOptions,
) ([]TopicResult, error) {
	if err := c.checkThrottleLevel(ctx); err != nil {
		return nil, err
	}
	return c.resize(ctx, names, replication, &rate, opt)
}

// resize sends no throttle if rate is nil.
func (c *Client) resize(ctx context.Context, names []string, replication int, rate *int64, opt ChangeOptions) ([]TopicResult, error) {
	topics, err := c.Topics(ctx, names...)
	if err != nil {
		return nil, err
	}
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	nodes, sizes, err := c.nodeLoads(ctx, diagnosis.BrokerNodes(cluster.Nodes))
	if err != nil {
		return nil, err
	}
	if err := c.fillConfigs(ctx, topics); err != nil { // a resize needs no permission for that
		c.gap(err, "the replicas are not ordered by %s", metadata.SettingLeaderRacks)
	}
	out := []TopicResult{}
	for i := range topics {
		t := &topics[i]
		layout, targets := control.Layout{Nodes: nodes}, map[int32][]int32{}
		throttles := map[int32]metadata.CopyThrottle{}
		for _, p := range t.Partitions {
			size, replicas := sizes[diagnosis.PartitionName(t.Name, p.Number)], p.Present()
			if p.Transition == Reassignment && len(p.Target) == replication && canFinish(nodes, diagnosis.Without(p.Target, replicas), size) {
				replicas = p.Target // a repeated resize keeps its copies
			}
			targets[p.Number] = replicas // also where nothing changes, which reverts an earlier resize that is still running
			if rate != nil {
				throttles[p.Number] = metadata.CopyThrottle{Rate: *rate, Bytes: size}
			}
			layout.Partitions = append(layout.Partitions, control.PartitionLoad{
				ID: record.PartitionID{Partition: p.Number}, Topic: t.Name, Replicas: replicas, Bytes: size,
				LeaderRacks: metadata.SplitList(t.Configs[metadata.SettingLeaderRacks]),
			})
		}
		placement, err := layout.Resize(replication)
		if err != nil {
			err = &RefusedError{text: err.Error(), cause: kerr.InvalidReplicationFactor}
		} else {
			for _, m := range placement.Moves {
				targets[m.Partition.Partition] = m.To
			}
			nodes, err = placement.Nodes, c.reassign(ctx, t.Name, targets, throttles, opt)
		}
		out = append(out, TopicResult{Name: t.Name, ID: t.ID, Err: err})
	}
	return out, nil
}

// canFinish reports whether the nodes that a reassignment adds are alive and have room for a replica of a size.
func canFinish(nodes []control.NodeLoad, added []int32, size int64) bool {
	return !slices.ContainsFunc(nodes, func(n control.NodeLoad) bool {
		return slices.Contains(added, n.ID) && (!n.Eligible || n.Room <= size)
	})
}

// nodeLoads returns the nodes' loads, and the size of each partition's largest replica by name. A node that does not respond is a Gap.
func (c *Client) nodeLoads(ctx context.Context, nodes []Node) ([]control.NodeLoad, map[string]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, c.opt.Timeout/2)
	defer cancel()
	loads, index := make([]control.NodeLoad, len(nodes)), map[int32]int{}
	for i, n := range nodes {
		index[n.ID] = i
		loads[i] = control.NodeLoad{
			ID: n.ID, Rack: n.Rack, Replicas: n.Replicas, Room: math.MaxInt64, Eligible: n.MayLead() && !n.Decommissioning,
		}
	}
	var mu sync.Mutex
	sizes := map[string]int64{}
	err := c.forEachNode(ctx, diagnosis.UpNodes(nodes), func(id int32) {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.UnknownTags.Set(dialect.TagNodeFacts, nil)
		resp, err := req.RequestWith(ctx, c.Broker(int(id)))
		if err == nil {
			err = Refused("", resp.ErrorCode, nil)
		}
		if err != nil {
			c.gap(err, "the disk usage of node %d is unknown", id)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		addDiskUsage(&loads[index[id]], sizes, resp)
	})
	return loads, sizes, err
}

func addDiskUsage(load *control.NodeLoad, sizes map[string]int64, resp *kmsg.DescribeLogDirsResponse) {
	field, _ := dialect.Field(&resp.UnknownTags, dialect.TagNodeFacts)
	facts, _ := dialect.DecodeNodeFacts(field) // zero on Apache Kafka
	for _, dir := range resp.Dirs {
		disk := NodeFacts{Free: dir.UsableBytes, Total: dir.TotalBytes, NodeFacts: facts}
		if room, limits := disk.PlacementLimits(); dir.TotalBytes > 0 && room < load.Room {
			load.Room, load.NodeLimits = room, limits
		}
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				name := diagnosis.PartitionName(t.Topic, p.Partition)
				load.Bytes, sizes[name] = load.Bytes+p.Size, max(sizes[name], p.Size)
			}
		}
	}
}
