package control

import (
	"fmt"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// maxPlannedMoves bounds the size of a raft command. The rest of a larger plan is computed again when these moves are done.
const maxPlannedMoves = 20_000

// Tolerances of a balance that an operator starts, and of one that continuous balancing starts.
var (
	manualTolerance    = Tolerance{Share: 0.05, Bytes: 64 << 10}
	automaticTolerance = Tolerance{Share: 0.10, Bytes: 64 << 20}
)

// DiskUsage is what a node reports of its data directory.
type DiskUsage struct {
	Room  int64 // see Room
	Sizes map[record.PartitionID]int64
	// Paused means that the node has paused copies for lack of disk space.
	Paused bool
	NodeLimits
}

// Usage holds the reports by node id. A node that did not report is absent.
type Usage map[int32]DiskUsage

// layoutOf describes a cluster. A partition that is being reassigned counts on its target replicas.
func layoutOf(image *metadata.Image, usage Usage, leaving int32) *Layout {
	l := &Layout{}
	index := map[int32]int{}
	for b := range image.ReplicaHosts() {
		u, reported := usage[b.ID]
		index[b.ID] = len(l.Nodes)
		l.Nodes = append(l.Nodes, NodeLoad{
			ID: b.ID, Rack: b.Rack, Room: u.Room, Eligible: reported && b.MayLead() && b.ID != leaving, NodeLimits: u.NodeLimits,
		})
	}
	for t := range image.Topics() {
		racks := image.LeaderRacks(t.Configs)
		for _, p := range t.Partitions {
			load := PartitionLoad{ID: p.ID, Topic: t.Name, Replicas: p.TargetReplicas(), Fixed: reassigned(p), LeaderRacks: racks}
			for _, id := range p.Replicas {
				load.Bytes = max(load.Bytes, usage[id].Sizes[p.ID])
			}
			for _, id := range load.Replicas {
				n := &l.Nodes[index[id]]
				n.Replicas++
				n.Bytes += load.Bytes
				if !slices.Contains(p.Replicas, id) {
					n.Room -= load.Bytes - usage[id].Sizes[p.ID]
				}
			}
			l.Nodes[index[load.Replicas[0]]].Leaders++
			l.Partitions = append(l.Partitions, load)
		}
	}
	return l
}

// Proposed is an operation that may begin.
type Proposed struct {
	Placement
	Before []NodeLoad // as Placement.Nodes
	// Abandoned are the replicas that cannot be copied; see PlanDataLoss.
	Abandoned []metadata.PlannedMove
}

// PlanOperation plans a balance or decommission, or returns why it cannot complete. voters is the configured number of raft voters.
func PlanOperation(image *metadata.Image, spec metadata.OperationSpec, usage Usage, voters int) (*Proposed, error) {
	return planOperation(image, spec, usage, voters, nil)
}

// planOperation plans no copy of the lost partitions, but an empty replica on another node.
func planOperation(
	image *metadata.Image, spec metadata.OperationSpec, usage Usage, voters int, lost map[record.PartitionID]bool,
) (*Proposed, error) {
	if err := image.CheckOperation(spec); err != nil {
		return nil, err
	}
	var obstacles []string
	for b := range image.ReplicaHosts() {
		if _, reported := usage[b.ID]; !reported && b.MayLead() && b.ID != spec.Node {
			obstacles = append(obstacles, noReport(b.ID))
		}
	}
	if spec.Kind == metadata.OperationDecommission {
		mayVote := image.Broker(spec.Node).Roles.MayVote()
		if left := image.PossibleVotersWithout(spec.Node); mayVote && left < voters {
			obstacles = append(obstacles, fmt.Sprintf("too few nodes: raft.voters is %d and %d would be left: add a node, or lower raft.voters",
				voters, left))
		}
		obstacles = append(obstacles, withoutSource(image, spec.Node, lost)...)
	}
	layout := layoutOf(image, usage, spec.Node)
	placement, more := layout.plan(spec)
	if obstacles = append(obstacles, more...); len(obstacles) > 0 {
		why := obstacles[0]
		if len(obstacles) > 1 {
			why += fmt.Sprintf(" (and %d more)", len(obstacles)-1)
		}
		return nil, &metadata.Refusal{Reason: metadata.ErrInfeasible, Message: why}
	}
	proposed := &Proposed{Placement: placement, Before: layout.Nodes}
	proposed.abandon(image, spec.Node, lost)
	return proposed, nil
}

func (l *Layout) plan(spec metadata.OperationSpec) (_ Placement, obstacles []string) {
	switch {
	case spec.Kind == metadata.OperationDecommission:
		return l.Evacuate(spec.Node, spec.Force)
	case spec.Automatic:
		return l.Balance(automaticTolerance), nil
	}
	return l.Balance(manualTolerance), nil
}

// OperationPlan returns the moves in the form of a command.
func (p *Placement) OperationPlan() metadata.OperationPlan {
	n := min(len(p.Moves), maxPlannedMoves)
	plan := metadata.OperationPlan{Pending: p.Moves[:n], Later: p.Later}
	plan.Later.Add(p.Moves[n:]...)
	return plan
}

// electionPending reports whether the live replicas of a leaderless partition can elect one. The ISR rule elects at once or never.
func electionPending(image *metadata.Image, p *metadata.Partition) bool {
	return p.Rule.ElectBy() == metadata.RuleQuorum &&
		p.Majorities(func(id int32) bool { return image.Broker(id).MayLead() && metadata.Trusted(p, id, image.Broker) })
}

func partitionName(image *metadata.Image, p *metadata.Partition) string {
	return fmt.Sprintf("%s/%d", image.TopicByID(p.ID.Topic).Name, p.ID.Partition)
}

func noReport(node int32) string { return fmt.Sprintf("node %d does not report its disk usage", node) }

func noLeader(image *metadata.Image, p *metadata.Partition) string {
	why := fmt.Sprintf("%s has no leader to copy from: start one of the nodes %v, or delete the topic", partitionName(image, p), p.Replicas)
	if image.CheckAbandon(p) == nil {
		why += ", or give up its records by beginning the decommission with --accept-data-loss"
	}
	return why
}
