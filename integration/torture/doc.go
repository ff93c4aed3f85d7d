// Package torture runs Kafka clients against a cluster while faults break it, and checks whether the cluster kept its guarantees. It is
// what `cordwood torture` runs, and ships with the binary.
//
// A run (Run, in torture.go) passes through these parts:
//
//   - a Place starts the cluster: Processes on loopback, Compose in containers, Existing for one that already runs;
//   - workload lets clients send and read, and hands every operation to the recorder;
//   - nemesis injects faults by a schedule (faults.go) and repairs them;
//   - at the end every client reads everything, and the logs of the nodes are read from disk (replicas.go, losses.go);
//   - history.Check checks the recorded history, and Page shows the result, with what the run tested (coverage.go, segments.go).
//
// This package observes a running cluster only through its public interfaces. The verdict rests on
// what clients saw and on the files that the stopped nodes leave behind. No part may ignore a fault that could not be
// repaired, since the next run or another user would inherit it.
package torture
