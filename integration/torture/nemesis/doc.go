// Package nemesis breaks clusters on purpose and repairs them again. A seed decides which faults are injected, and on which
// nodes.
//
// It owns the kinds of faults (kinds.go), the schedule by which they follow each other (schedule.go, rounds.go), the account of
// those that took effect (coverage.go), and the rule that no fault may destroy more replicas than the cluster is guaranteed to tolerate
// (site.go). Faults that leave a node partly working (partial.go) can also be injected on a chosen node, which
// `make partial-faults` does.
//
// Schedule.Run draws one or two faults of different classes, and calls Nemesis.Start for each. The fault reserves its nodes in the Site,
// so that no two faults hit the same process, registers an undo step before each action, and then acts through the interface Cluster.
// After a while Schedule calls Nemesis.Heal, which runs the undo steps in reverse until all of them succeed. Processes implements Cluster
// for child processes; the package containers does so for containers.
//
// Invariants: base.deferUndo precedes every change to the cluster; replicas are destroyed only on nodes from Site.reserveForDamage; the
// global random source is never used, so that a seed reproduces a run.
//
// A node that finds its metadata files damaged may refuse to start. That is correct, and the fault then gives it an empty disk. A
// node that crashes over them is a bug, and stays down so that the run reports it.
package nemesis
