package controller

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"cordwood/fsm/metadata"
)

const (
	voterClockTimeout = time.Second // the longest that a silent voter delays a registration
	clocksAgreeWithin = time.Second
)

// producerIDFloor replaces the floor that a registering node has computed from its own clock. A floor is never lowered again, so one wrong
// clock must not set it. The checked clock cannot serve: a node starts that after its registration, and so does the controller's node.
func (c *Controller) producerIDFloor(ctx context.Context, requested int64) int64 {
	clocks, voters := c.readVoterClocks(ctx)
	return c.Image().NextProducerIDFloor(majorityFloor(requested, clocks, voters), rand.Uint64())
}

// majorityFloor returns the floor of the latest time that a majority of the voters has reached. clocks are in Unix milliseconds, sorted.
// If they are too few, as during an upgrade, the earliest of all known times counts: without any floor a restore would repeat ids.
func majorityFloor(requested int64, clocks []int64, voters int) int64 {
	if majority := voters/2 + 1; len(clocks) >= majority {
		return metadata.ProducerIDFloorAt(clocks[len(clocks)-majority])
	}
	return min(requested, metadata.ProducerIDFloorAt(clocks[0]))
}

// readVoterClocks returns the sorted wall clocks of this node and of the other voters that report theirs, and the number of voters. It
// stops waiting once a majority agrees.
func (c *Controller) readVoterClocks(ctx context.Context) (clocks []int64, voters int) {
	ctx, cancel := context.WithTimeout(ctx, voterClockTimeout)
	defer cancel()
	others := c.otherClocks()
	voters = len(others) + 1
	reported := make(chan int64, len(others))
	for directoryID, address := range others {
		go func() { reported <- c.readVoterClock(ctx, directoryID, address) }()
	}
	clocks = []int64{c.opt.LocalWall().UnixMilli()}
	for range others {
		if millis := <-reported; millis != 0 {
			clocks = append(clocks, millis)
			slices.Sort(clocks)
		}
		if majorityAgrees(clocks, voters) {
			break
		}
	}
	return clocks, voters
}

// otherClocks returns the raft addresses of the other voters, by directory id. A new cluster begins with one voter, so live peers stand in
// for those that it still lacks.
func (c *Controller) otherClocks() map[string]string {
	addresses := map[string]string{}
	for _, v := range c.Quorum().Voters {
		addresses[v.DirectoryID] = v.Address
	}
	for _, p := range c.opt.Peers() {
		_, votes := addresses[p.DirectoryID]
		standsIn := p.Alive && len(addresses) < c.opt.Voters
		if p.RaftAddress != "" && (votes || standsIn) {
			addresses[p.DirectoryID] = p.RaftAddress // raft's configuration lags after a change of address
		}
	}
	delete(addresses, c.opt.DirectoryID)
	return addresses
}

// readVoterClock returns a voter's wall clock in Unix milliseconds, or 0 if the voter does not respond or runs an earlier release.
func (c *Controller) readVoterClock(ctx context.Context, directoryID, address string) int64 {
	response, err := c.probe(ctx, address, c.newProbe(probeRequest{Time: true}))
	if err != nil || response.DirectoryID != directoryID {
		return 0
	}
	return response.Time
}

// majorityAgrees reports whether the sorted clocks of some majority of the voters are within clocksAgreeWithin of each other.
func majorityAgrees(clocks []int64, voters int) bool {
	for first, last := 0, voters/2; last < len(clocks); first, last = first+1, last+1 {
		if clocks[last]-clocks[first] <= clocksAgreeWithin.Milliseconds() {
			return true
		}
	}
	return false
}
