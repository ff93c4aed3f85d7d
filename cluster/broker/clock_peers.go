package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/broker/internal/nodeclock"
	"cordwood/logstore"
	"cordwood/transport/dialect"
)

const purposeClock = "clock"

// openClock creates the node's clock. It precedes the opening of the data directory, which overwrites the traces of the last process.
func (b *Broker) openClock() {
	b.clock = nodeclock.New(nodeclock.Options{
		Self: b.cfg.Node.ID, Local: b.localWall, Uptime: func() time.Duration { return time.Since(b.begun) },
		Voters: b.voterIDs, Ask: b.askTime, Log: b.log.With("component", "session"),
		Stored: logstore.StoredTime(b.fs, b.cfg.Node.DataDir),
	})
	b.wall = b.clock.Stamp
}

// startClock begins to check the clock. The metadata must be current, because it names the voters and their addresses.
func (b *Broker) startClock(starting, running context.Context) {
	b.loops.Go(func() { b.clock.Run(running) })
	b.clock.AwaitFirstCheck(starting)
	b.loops.Go(func() { b.clock.StoreLoop(running, b.dir.StoreTime) })
}

// voterIDs returns the voters of this node's raft configuration.
func (b *Broker) voterIDs() (ids []int32) {
	for _, v := range b.controller.Quorum().Voters {
		ids = append(ids, v.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids) // a node with a new directory may be listed twice
}

// askTime reads a peer's wall clock from its node facts, where earlier releases report it too.
func (b *Broker) askTime(ctx context.Context, node int32) (time.Time, error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.SetVersion(describeLogDirsVersion)
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil means all
	req.UnknownTags.Set(dialect.TagNodeFacts, []byte(dialect.TimeOnly))
	resp, err := typed[*kmsg.DescribeLogDirsResponse](b.up.send(ctx, node, purposeClock, req))
	if err != nil {
		return time.Time{}, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return time.Time{}, err
	}
	field, ok := dialect.Field(&resp.UnknownTags, dialect.TagNodeFacts)
	if !ok {
		return time.Time{}, fmt.Errorf("node %d does not report its time", node)
	}
	facts, err := dialect.DecodeNodeFacts(field)
	return time.UnixMicro(facts.Now), err
}
