package main

import (
	"time"

	"cordwood/cmd/cordwood/internal/scenarios"
)

// The terms of the budgets. A comparison with the last release alone would let a wait nearly double in each one.
const (
	// What a client may wait for a new leader.
	planned            = time.Second
	killed             = time.Second
	killedController   = 2 * time.Second // Raft elects its successor first
	hungDisk           = 4 * time.Second // a write may be outstanding for 2 s; then come a heartbeat, the transfer and the client's back-off
	hungDiskController = 6 * time.Second // it gives up that role first

	// undisturbed is for a topic that the event must not touch. It covers the scheduling of five nodes and their clients on two cores.
	undisturbed = 500 * time.Millisecond
	// lag is what each request that needs the slow follower waits for it.
	lag = scenarios.SlowFollowerLag

	// franz-go's defaults.
	backoffs        = 1750 * time.Millisecond // its first three, between the lookups of a coordinator
	metadataMinAge  = 5 * time.Second         // between two refreshes of its metadata
	requestTimeout  = 10 * time.Second        // of a request without a timeout of its own, such as Metadata
	produceTimeout  = 10*time.Second + requestTimeout
	failedTxnCommit = 4 * requestTimeout // two attempts at the commit, and two at the abort
)

// budget is the longest median wait in each column of an event, for every client.
type budget struct {
	isr, quorum, uninvolved, offsetCommits, transactions time.Duration
}

// inAllColumns returns the budget of an event whose clients need nothing but the new leader.
func inAllColumns(wait time.Duration) budget {
	return budget{isr: wait, quorum: wait, uninvolved: undisturbed, offsetCommits: wait, transactions: wait}
}

// afterFault returns the budget of an event that also takes the coordinator away. Its clients back off between their lookups.
func afterFault(wait time.Duration) budget {
	b := inAllColumns(wait)
	b.offsetCommits += backoffs
	b.transactions += backoffs
	return b
}

// withLags adds waits for the slow follower: some under isr, and some under quorum, which is also the rule of the coordinators' topics.
// Under isr a record always waits twice: for the request before it, and for its own.
func (b budget) withLags(isr, quorum time.Duration) budget {
	b.isr += isr
	b.quorum += quorum
	b.offsetCommits += quorum
	b.transactions += quorum
	return b
}

// withSlowSurvivor is for a fault that leaves the slow follower as one of two replicas. It must find the new leader, and then every commit
// waits for it under both rules.
func (b budget) withSlowSurvivor() budget {
	return b.withLags(4*lag, 4*lag).withTransactionLags(4 * lag)
}

// withTransactionLags is for a time in which every commit waits for the slow follower. A transaction consists of several commits, and a
// record can wait for two transactions.
func (b budget) withTransactionLags(lags time.Duration) budget {
	b.transactions += lags
	return b
}

// hungProcess consists of the client's timeouts, which no node can shorten: that of the request that the frozen node has, and that of a
// Metadata request that happens to go to it too. It holds for the median, not for each round: the client can spend three request
// timeouts on new connections to the frozen node, as integration/README.md describes.
var hungProcess = budget{
	isr:           produceTimeout + requestTimeout + metadataMinAge,
	quorum:        produceTimeout + requestTimeout + metadataMinAge,
	uninvolved:    undisturbed,
	offsetCommits: 4*requestTimeout + metadataMinAge,  // three attempts at the frozen coordinator, and a lookup there
	transactions:  2*failedTxnCommit + metadataMinAge, // the client sometimes needs a second round
}

// budgets has an entry for each event.
var budgets = map[string]budget{
	"restart":    inAllColumns(planned),
	"drain":      inAllColumns(planned),
	"election":   inAllColumns(planned),
	"move":       inAllColumns(planned),
	"rule":       inAllColumns(planned),
	"durability": inAllColumns(planned),

	// While a replica is down, every majority includes the slow follower. Under isr a client can meet two transfers in a row, and Java then
	// sends its backlog one request after the other.
	"restart-slow": inAllColumns(planned).withLags(8*lag, 2*lag).withTransactionLags(6 * lag),
	// Under isr the slow follower must fetch the records before the transfer, and then find the new leader.
	"drain-slow":    inAllColumns(planned).withLags(4*lag, 0),
	"election-slow": inAllColumns(planned).withLags(4*lag, 0),
	// The slow follower must confirm the change. In rule-slow, both columns have the rule isr for a part of the run.
	"move-slow":       inAllColumns(planned).withLags(3*lag, 0),
	"rule-slow":       {isr: planned + 3*lag, quorum: planned + 3*lag, uninvolved: undisturbed, offsetCommits: planned, transactions: planned},
	"durability-slow": inAllColumns(planned).withLags(3*lag, 0),

	"kill":            afterFault(killed),
	"kill-controller": afterFault(killedController),
	"kill-slow":       afterFault(killed).withSlowSurvivor(),

	"hung-process":      hungProcess,
	"hung-process-slow": hungProcess.withSlowSurvivor(),

	"hung-disk":            afterFault(hungDisk),
	"hung-disk-controller": afterFault(hungDiskController),
	"hung-disk-hiccup":     afterFault(hungDisk),
	"frozen-in-turn":       afterFault(hungDiskController),
	"hung-disk-slow":       afterFault(hungDisk).withSlowSurvivor(),

	// It tests the measurement, also on a busy machine.
	scenarios.Calibration.Name: {isr: time.Minute, quorum: time.Minute, uninvolved: time.Minute, offsetCommits: time.Minute,
		transactions: time.Minute},
}

// of returns the budget of a column. It is 0 for an unknown one, which therefore fails.
func (b budget) of(subject string) time.Duration {
	return map[string]time.Duration{
		"isr": b.isr, "quorum": b.quorum,
		scenarios.Uninvolved: b.uninvolved, scenarios.OffsetCommits: b.offsetCommits, scenarios.Transactions: b.transactions,
	}[subject]
}
