// Package promise describes the durability guarantees of a topic's configs, and what happens to its records when nodes fail.
//
// Of turns the configs of a Topic into four short lines: when a write with acks=all is acknowledged, what it survives and may be lost
// with, and what blocks writes. topic create and topic describe print them. integration/sim/promise_test.go reads these words, and
// checks that each named failure can lose a record and that no smaller one does.
//
// WhatIf evaluates one partition. The caller fills in the partition's metadata and how far each replica's log reaches. Ranges splits the
// log where the set of holders changes, and IfDown returns the Fate of each range once a set of nodes is killed. topic safety draws the
// result, and make safety-predictions compares it with real kills.
//
// The package only describes the rules of fsm/metadata and fsm/partition. Nothing in the cluster decides by it, and it
// must not add a rule of its own: a changed rule there needs the same change here.
package promise
