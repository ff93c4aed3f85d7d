//go:build integration && linux

package loops

import (
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/nemesis"
)

// namespacedCluster is a cluster in network namespaces. Its firewall drops real packets, so that dials time out and TCP backs off.
// It is not safe for concurrent use.
type namespacedCluster struct {
	*nemesis.Processes
	cluster *e2e.Cluster
	network *network
	blocks  []harness.Block
}

func (c *namespacedCluster) Firewall() nemesis.Firewall { return c }

func (c *namespacedCluster) Ports() []harness.Port {
	return []harness.Port{harness.InterBrokerPort, harness.RaftPort, harness.GossipPort, harness.ClientPort}
}

func (c *namespacedCluster) Block(b harness.Block) error {
	c.blocks = append(c.blocks, b)
	return c.applyBlocks(b.To)
}

func (c *namespacedCluster) Unblock(b harness.Block) error {
	c.blocks = slices.DeleteFunc(c.blocks, func(other harness.Block) bool { return other == b })
	return c.applyBlocks(b.To)
}

// applyBlocks replaces the rules of a node. Its connections to itself stay open, as behind a firewall of the network.
func (c *namespacedCluster) applyBlocks(node int) error {
	script := []string{"add table ip blocks", "add chain ip blocks in { type filter hook input priority 0; }", "flush chain ip blocks in"}
	for _, b := range c.blocks {
		if b.To != node {
			continue
		}
		_, port, err := net.SplitHostPort(c.cluster.Node(node).Address(b.Port))
		if err != nil {
			return err
		}
		rule := "add rule ip blocks in iif eth0"
		if b.From != 0 {
			rule += " ip saddr " + c.network.address(b.From)
		}
		verdict := "drop"
		if b.Refuse {
			verdict = "reject with tcp reset"
		}
		script = append(script, fmt.Sprintf("%s tcp dport %s %s", rule, port, verdict), fmt.Sprintf("%s udp dport %s drop", rule, port))
	}
	out, err := exec.Command("ip", "netns", "exec", c.network.space(node), "nft", strings.Join(script, "; ")).CombinedOutput()
	if err != nil {
		return fmt.Errorf("set the firewall rules of node %d: %w: %s", node, err, out)
	}
	return nil
}
