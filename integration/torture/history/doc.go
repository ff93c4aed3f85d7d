// Package history holds what Kafka clients did to a cluster and saw of it, and checks it.
//
// It owns the format of a history (history.go), its file of one JSON object per line (read.go, write.go), and the checker: all
// anomalies that Jepsen's Kafka tests know, and some more that compare what clients saw with the logs of the nodes.
//
// Check first rebuilds the log of each key from all sends and polls (log.go). Then it looks for anomalies in values (values.go), in the
// order of polls and sends (order.go, sends.go), in high watermarks (watermarks.go), in the replicas (replicas.go, durability.go)
// and in cycles between operations (graph.go, cycles.go), and in the share group (share.go). compaction.go and expiry.go say what the
// cluster may have removed on purpose.
// rules.go decides whether the topic's settings allow a finding, and verdict.go sums up each topic.
//
// Generate and Plant make healthy histories and break them in one place, to test the checker.
//
// This package must not contact a cluster or depend on the clock or on map order. The same history must get
// the same verdict again. A new kind of anomaly needs a planter in Plant, an entry in Kinds and a Meaning.
package history
