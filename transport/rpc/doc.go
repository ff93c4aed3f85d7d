// Package rpc is the inter-node client. It pipelines Kafka requests over one connection, in the versions that the caller sets.
//
// Pool.Get returns the connection to a node for one purpose, dialling if needed (pool.go). Conn.Do sends a request and waits,
// Conn.Start only sends it, and Conn.Tell sends a one-way request (conn.go). Any failure closes the connection. DialNode also
// verifies which node it has reached (node.go).
//
// The package never retries a request, since only the caller knows whether that is safe. ErrNotSent means that the peer has not
// received it.
package rpc
