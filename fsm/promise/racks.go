package promise

import "cordwood/fsm/metadata"

// Racks holds the rack of each node. A node with an empty rack shares none.
type Racks map[int32]string

// Several reports whether the nodes name more than one rack.
func (r Racks) Several() bool {
	named := map[string]bool{}
	for _, rack := range r {
		if rack != "" {
			named[rack] = true
		}
	}
	return len(named) > 1
}

// CommitNeeds returns how many of a partition's replicas must be up for a commit. min.acks may require more for acks=all.
func CommitNeeds(rule metadata.CommitRule, replicas int, minISR int32) int {
	if rule == metadata.RuleISR {
		return max(1, int(minISR))
	}
	return metadata.WriteQuorum(replicas, minISR)
}

// Critical returns the racks whose loss leaves fewer than needed of the members, which are replicas or voters. It returns none if all
// members are needed: then the loss of any node does that, wherever they are placed.
func (r Racks) Critical(members []int32, needed int) (critical []string) {
	spare := len(members) - needed
	if spare < 1 {
		return nil
	}
	inRack := map[string]int{}
	for _, id := range members {
		rack := r[id]
		inRack[rack]++
		if rack != "" && inRack[rack] == spare+1 {
			critical = append(critical, rack)
		}
	}
	return critical
}

// CanSpread reports whether so many members can be placed on the nodes with a rack so that no rack is critical.
func (r Racks) CanSpread(members, needed int) bool {
	placed, inRack := 0, map[string]int{}
	for _, rack := range r {
		if rack != "" && inRack[rack] < members-needed {
			inRack[rack]++
			placed++
		}
	}
	return placed >= members
}
