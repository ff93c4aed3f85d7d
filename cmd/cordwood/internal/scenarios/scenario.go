package scenarios

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// role is a node's part in a scenario. A topic with n replicas is on the first n roles. With three replicas, a fault of the replicas
// therefore leaves the controller alone, and a fault of the controller leaves the replicas alone.
type role int

const (
	leader role = iota
	firstFollower
	secondFollower
	spareVoter
	controller

	nodeCount = 5
)

func (r role) String() string {
	return [nodeCount]string{"leader", "follower", "follower", "voter", "controller"}[r]
}

const (
	// replicationDelay is how long a slow follower holds each fetch response before it appends it.
	replicationDelay = 40 * time.Millisecond
	// hiccup is how long a follower is frozen so that a kill finds it behind the leader. On loopback it would otherwise have every
	// record, and no rule could lose one. It is too short for any timeout, so the follower stays in the ISR.
	hiccup = 200 * time.Millisecond
	// maxHiccup is the longest freeze that is reported as a hiccup. Losses and outages grow with its length.
	maxHiccup = 500 * time.Millisecond
	// A stalling disk holds every write and fsync during the first stallLength of each stallPeriod.
	stallLength, stallPeriod = time.Second, 5 * time.Second
)

// variant is one row of a scenario: a topic's configs and its producer's acks.
type variant struct {
	rule      metadata.CommitRule
	leaderAck bool // the producer requests acks=1 instead of acks=all
	replicas  int
	minISR    int
}

var (
	acksOne      = variant{rule: metadata.RuleISR, leaderAck: true, replicas: 3, minISR: 2}
	quorumOf3    = variant{rule: metadata.RuleQuorum, replicas: 3, minISR: 2}
	quorumOf5    = variant{rule: metadata.RuleQuorum, replicas: 5, minISR: 3}
	isrOf3       = variant{rule: metadata.RuleISR, replicas: 3, minISR: 2}
	isrOf3MinOne = variant{rule: metadata.RuleISR, replicas: 3, minISR: 1}

	threeReplicas = []variant{acksOne, quorumOf3, isrOf3}
)

func (v variant) name() string {
	if v.leaderAck {
		return "acks=1"
	}
	return string(v.rule)
}

func (v variant) topic() string {
	return fmt.Sprintf("%s-r%d-min%d", strings.ReplaceAll(v.name(), "=", ""), v.replicas, v.minISR)
}

func (v variant) settings(durability metadata.Durability) []client.Setting {
	return []client.Setting{
		{Name: metadata.SettingCommitRule, Value: string(v.rule)},
		{Name: metadata.SettingCommitDurability, Value: string(durability)},
		{Name: metadata.SettingMinISR, Value: strconv.Itoa(v.minISR)},
	}
}

// Scenario is one fault and the variants that are compared under it.
type Scenario struct {
	Name        string
	Description string

	voters   int
	variants []variant

	// The fault:
	slow      []role
	stall     []role
	pause     []role
	behind    []role // frozen for a hiccup that ends with the kill
	kill      []role
	wipe      bool // the killed nodes lose their disks
	permanent bool // the killed nodes never return
}

// All returns every scenario, in the order of the report.
func All() []Scenario {
	return []Scenario{
		{Name: "healthy", Description: "No fault.",
			voters: 5, variants: threeReplicas},
		{Name: "slow-follower", Description: fmt.Sprintf("One follower delays every fetch by %s.", replicationDelay),
			voters: 5, variants: threeReplicas, slow: []role{secondFollower}},
		{Name: "stalling-disk", Description: fmt.Sprintf("One follower's disk stalls for %s in every %s.", stallLength, stallPeriod),
			voters: 5, variants: threeReplicas, stall: []role{secondFollower}},
		{Name: "hung-follower", Description: "One follower is frozen with SIGSTOP, then continues.",
			voters: 5, variants: threeReplicas, pause: []role{secondFollower}},
		{Name: "leader-killed", Description: "The leader is killed with SIGKILL, then restarted.",
			voters: 5, variants: threeReplicas, kill: []role{leader}},
		{Name: "leader-killed-lag", Description: fmt.Sprintf("The leader is killed while both followers are %s behind, then restarted.", hiccup),
			voters: 5, variants: threeReplicas, behind: []role{firstFollower, secondFollower}, kill: []role{leader}},
		{Name: "two-down", Description: "Both followers are killed, then restarted.",
			voters: 5, variants: threeReplicas, kill: []role{firstFollower, secondFollower}},
		{Name: "two-disks-lost", Description: fmt.Sprintf("The leader and a follower lose their disks while the third is %s behind.", hiccup),
			voters: 5, variants: threeReplicas, behind: []role{secondFollower}, kill: []role{leader, firstFollower}, wipe: true},
		{Name: "no-controller", Description: "Two of three voters are killed, then restarted. They host no replica.",
			voters: 3, variants: threeReplicas, kill: []role{controller, spareVoter}},
		{Name: "no-controller-one-down", Description: "Two of three voters and one follower are killed, then restarted.",
			voters: 3, variants: threeReplicas, kill: []role{controller, spareVoter, secondFollower}},
		{Name: "five-healthy", Description: "No fault: the cost of five replicas under quorum and of three under isr.",
			voters: 5, variants: []variant{quorumOf5, isrOf3MinOne}},
		{Name: "five-two-lost", Description: "The leader and a follower are lost permanently, with their disks.",
			voters: 5, variants: []variant{quorumOf5, quorumOf3, isrOf3, isrOf3MinOne},
			kill: []role{leader, firstFollower}, wipe: true, permanent: true},
	}
}

// Select returns the named scenarios, in the given order. Without names it returns all.
func Select(names []string) ([]Scenario, error) {
	all := All()
	if len(names) == 0 {
		return all, nil
	}
	var selected []Scenario
	for i, name := range names {
		at := slices.IndexFunc(all, func(s Scenario) bool { return s.Name == name })
		if at < 0 {
			return nil, fmt.Errorf("there is no scenario %q", name)
		}
		if slices.Contains(names[:i], name) {
			return nil, fmt.Errorf("scenario %s is named twice", name)
		}
		selected = append(selected, all[at])
	}
	return selected, nil
}

// stopped returns the roles that do not respond during the fault.
func (s *Scenario) stopped() []role { return slices.Concat(s.pause, s.kill) }

func (s *Scenario) hasFault() bool { return len(s.slow)+len(s.stall)+len(s.stopped()) > 0 }
