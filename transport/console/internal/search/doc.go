// Package search finds records in ranges of a topic's partitions.
//
// A search is a sequence of short steps, and all its state is a Cursor that the caller keeps. So the node's memory does not grow with
// the size of the topic, any node can run the next step, and a caller cancels a search by not continuing it.
//
// Scan.Step runs one step, Filter selects the records, and a Pacer limits what all searches of a node use together.
package search
