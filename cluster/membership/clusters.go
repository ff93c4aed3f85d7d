package membership

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/hashicorp/memberlist"
)

// Clusters with the same name share a gossip label, so one wrong address in cluster.join would merge their pools permanently. A node
// therefore admits only the nodes of its own cluster, and those that have none yet. Without a cluster of its own, it goes by its seeds:
// the nodes that its join list names or resolves to. Seeds of another cluster are remembered, because they may show that this node was
// started on the wrong volume.

var errForeign = errors.New("it belongs to another cluster")

// Admits reports whether this node belongs to a cluster, or may join it.
func (m *Membership) Admits(clusterID string) bool {
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	return m.table.admits(clusterID)
}

// ForeignSeeds returns the nodes of the join list that were last seen in another cluster. They are not among Members.
func (m *Membership) ForeignSeeds() (foreign []Member) {
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	for _, seed := range m.table.seeds {
		if !m.table.admits(seed.ClusterID) {
			foreign = append(foreign, seed.member(Alive))
		}
	}
	return foreign
}

// admits is Admits. A node without a cluster admits one unless another has more of its seeds. The caller holds mu.
func (t *table) admits(clusterID string) bool {
	if clusterID == "" {
		return true
	}
	if t.self.ClusterID != "" {
		return clusterID == t.self.ClusterID
	}
	seeds, most := map[string]int{}, 0
	for _, seed := range t.seeds {
		if seed.ClusterID != "" {
			seeds[seed.ClusterID]++
			most = max(most, seeds[seed.ClusterID])
		}
	}
	return seeds[clusterID] == most
}

// resolveSeed records the IP addresses of an entry of the join list, which need not be spelled as its node advertises itself.
func (m *Membership) resolveSeed(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	ips := []net.IP{net.ParseIP(host)}
	if ips[0] == nil {
		ctx, cancel := context.WithTimeout(m.ctx, refreshTimeout)
		defer cancel()
		if ips, err = m.opt.Resolve(ctx, host); err != nil {
			return err
		}
	}
	var resolved []string
	for _, ip := range ips {
		resolved = append(resolved, net.JoinHostPort(ip.String(), port))
	}
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	m.table.resolved[address] = resolved
	return nil
}

// resolvesTo reports whether an entry of the join list last resolved to an IP address and port. The caller holds mu.
func (t *table) resolvesTo(address string) bool {
	for _, resolved := range t.resolved {
		if slices.Contains(resolved, address) {
			return true
		}
	}
	return false
}

// NotifyAlive keeps the nodes of other clusters out of memberlist. It cannot remove one that got in before it had a cluster. That node's
// updates pass, so that its true cluster id is known, and the table hides it.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	described, err := decodeMeta(n.Meta)
	if err != nil {
		return nil //nolint:nilerr // changed logs and ignores it
	}
	t := &d.m.table
	t.mu.Lock()
	defer t.mu.Unlock()
	listed := slices.Contains(d.m.opt.Join, described.GossipAddress) || t.resolvesTo(n.Address())
	isSeed := listed && described.GossipAddress != t.self.GossipAddress
	outdated := described.ClusterID == "" && t.seeds[described.GossipAddress].DirectoryID == described.DirectoryID
	if isSeed && !outdated {
		t.seeds[described.GossipAddress] = described
	}
	gotInBlank := t.nodes[memberKey{described.NodeID, ""}].DirectoryID == described.DirectoryID
	if !gotInBlank && !t.admits(described.ClusterID) {
		return errForeign
	}
	return nil
}
