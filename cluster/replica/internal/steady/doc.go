// Package steady estimates, at a partition's leader, how long the records of a steady producer wait under each commit rule. It is pure:
// the caller passes the time and holds the lock.
//
// # Why the estimator is right
//
// A histogram of batches understates stalls: a producer that waits for an acknowledgement sends few batches, although its records keep
// becoming due (coordinated omission). A steady producer's records are due evenly in time. So the distribution of their latency is that
// of W(t), the wait of a record that is due at the time t, with every moment weighted equally. Take two consecutive batches that arrive
// at a1 and a2, and that a rule acknowledges at c1 and c2. A rule acknowledges in offset order, so a record due between a1 and a2 is
// acknowledged between c1 and c2, whether or not the producer was able to send it:
//
//	c1-t <= W(t) <= c2-t
//
// The upper bound is exact if the producer held the record back and sent it in the second batch. That is assumed if this batch has
// several records and arrives before c1 or right after it. Otherwise W(t) is the lower bound, but at least c2-a2, the latency that the
// replicas showed at that time. In a stall, c1 and c2 are close compared with the wait, so the choice does not matter: one blocked batch
// yields all the waits from the length of the stall down to nothing.
//
// The argument uses only the rule's own acknowledgement times, so it also holds for a rule that is not in force. Followers fetch alike
// under both rules, and the ISR shrinks and expands by the same conditions. Under the quorum rule, the isr estimate therefore waits for a
// hung follower until the follower really leaves the ISR, as a producer would have. Under the isr rule, that follower blocks the
// producer, but the quorum estimate has nothing pending and sees an idle partition. It must not use the upper bound there, which would
// charge it with the other rule's stall. Nor does it claim that the replicas were fast: time without evidence is left out, so it covers
// less time.
//
// Conversely, a producer that the faster rule lets run would have been blocked under the slower one, and its records would have needed a
// further round of replication. So a rule ignores a batch while it has maxInFlight batches of the same idempotent producer pending, and
// treats the next one as held back. It then sees the batches that it would see if it were in force. The limits of other producers, and of
// interleaved ones, are unknown. Their estimate is that of a producer without a limit, which is at least half of the true wait.
//
// # Idle time
//
// The time between c1 and a2 counts up to idleAfter. Without it, a fast rule would consist almost only of its stalls. A longer gap is
// idle, and the batch that ends it weighs as much as the gap before. That is one interval of a producer that resumes, and idleAfter for
// each batch of a sparse one.
//
// # What a leader cannot see
//
// The client's network, linger and backlog; a pause of the leader's own process; and the time without a leader.
package steady
