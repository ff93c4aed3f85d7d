// Package dev runs the cluster of `cordwood dev`, and injects faults into it on request.
//
// The nodes are ordinary child processes of integration/harness and contain no code for these faults. Clients reach each node through a
// proxy that decodes Kafka's protocol (proxy.go, conn.go) and rewrites the advertised addresses (addresses.go). Traffic between nodes
// never passes through it.
//
// A Spec (spec.go) arrives over HTTP (http.go) or from the chaos schedule (chaos.go), and waits in the registry (registry.go) for
// matching requests (request.go). Its action is one of three kinds:
//
//   - The proxy delays the request, closes the connection, or returns an error (error_codes.go, error_response.go).
//   - An admin client changes a group or a transaction with ordinary requests (coordinator.go).
//   - The harness kills, pauses or isolates a node, and heals it later (nodes.go).
//
// A client must only see what a real Kafka could show it. So responses stay in order, a rejected write is not applied, a timed-out one
// is, and a client that is told that it was fenced has been fenced.
package dev
