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
// The files pause_*.go use the same nodes, load and read-back to measure how long an event makes clients with default settings wait,
// for `make pauses`.
//
//	pause_event.go      the events, and how each is caused
//	pause_run.go        the sequence of one event
//	pause_site.go       the nodes of Cordwood or Kafka, and their parts in an event
//	pause_load.go       the topics and their clients
//	pause_stream.go     one producer and its consumer
//	pause_franz.go      franz-go as such a pair, also with transactions and offset commits
//	pause_committer.go  the application that commits transactions or offsets
//	pause_relay.go      a client in another process
//	pause_measure.go    from observations to figures; no I/O
//
// The package never predicts: every figure comes from a client or from the disks. What cannot be observed is reported as unknown.
package scenarios
