// Package scenarios compares the commit rules under faults, for `cordwood bench commit --scenarios`.
//
// Each scenario gets a new cluster of five local nodes. Its topics, one per variant, have the same leader and the same followers and are
// written at the same time, so one fault hits them all alike.
//
//	scenario.go   the scenarios, as data
//	run.go        the sequence of one scenario
//	cluster.go    nodes, roles and topics
//	fault.go      injection and repair
//	verify.go     evidence that the fault, and only the fault, took effect
//	producer.go   the load
//	read_back.go  what a consumer gets afterwards
//	measure.go    from observations to figures; no I/O
//	report.go     the results, with format.go and page.go
//
// The package never predicts: every figure comes from a client or from the disks. What cannot be observed is reported as unknown.
package scenarios
