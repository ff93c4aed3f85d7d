// Package assign implements the server-side partition assignors of consumer groups (KIP-848) and share groups (KIP-932). All are
// deterministic:
//
//   - uniform (uniform.go) balances partition counts as far as the subscriptions allow. It is sticky: partitions move only for balance.
//   - range (range.go) gives every member a range of each topic, for joins of co-partitioned topics.
//   - Share (share.go) lets the members of a share group read the same partitions, if they outnumber them. It is sticky too.
//
// Members are grouped by subscription (subscription.go). uniform first computes how many partitions of each topic go to each subscription
// (balance.go), and then which member gets which (uniform.go, distribute.go). Balancing and rack-aware matching (racks.go) are both solved
// as maximum flows (flow.go).
package assign
