package client

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/dialect"
)

// Cluster is the cluster's nodes as one of them sees it.
type Cluster struct {
	ID         string `json:"clusterId"`
	Controller int32  `json:"controller"` // metadata.NoNode: none is known
	Nodes      []Node `json:"nodes"`      // by id

	redacted bool // only ids, states, racks, metadata levels and addresses are known
}

// Node is one registered node.
type Node struct {
	ID       int32  `json:"id"`
	State    string `json:"state"` // one of dialect's: alive, fenced, draining or dead
	Kafka    string `json:"kafka"` // client address on the listener in use; empty if the node has none there
	Rack     string `json:"rack"`
	Voter    bool   `json:"voter"`    // of the metadata log
	Replicas int    `json:"replicas"` // that it hosts
	Leaders  int    `json:"leaders"`  // partitions that it leads
	// Replication throttles in bytes per second, as leader and as follower; absent without a limit.
	LeaderRate   *int64 `json:"leaderThrottledRate,omitempty"`
	FollowerRate *int64 `json:"followerThrottledRate,omitempty"`
	// Decommissioning means that its replicas are being moved to other nodes, and it gets no new ones.
	Decommissioning bool `json:"decommissioning,omitempty"`
	// Roles is absent if the node is both broker and controller.
	Roles metadata.Roles `json:"roles,omitempty"`

	Fenced      bool              `json:"-"` // without a broker session: fenced or dead
	Version     string            `json:"-"` // this and the next three are empty on Apache Kafka
	Incarnation string            `json:"-"` // id of the process that registered last
	Listeners   map[string]string `json:"-"` // advertised addresses, by listener
	Raft        string            `json:"-"` // advertised address
	// Metadata levels: the finalized one, and the highest that the node supports. 0 on Apache Kafka.
	Level, MaxLevel int32 `json:"-"`

	redacted bool
	hidden   *int32 // see dialect.NodeInfo.HiddenReplicas
}

// Up reports whether the node has a broker session, even if it is shutting down.
func (n *Node) Up() bool { return n.State == dialect.NodeAlive || n.State == dialect.NodeDraining }

// Answers reports whether the responding node can reach this one. A fenced node may be reachable, and vote.
func (n *Node) Answers() bool { return n.State != dialect.NodeDead }

// MayLead reports whether the node can be elected.
func (n *Node) MayLead() bool { return n.State == dialect.NodeAlive }

// Node returns a node by its id, nil where it is not registered.
func (c *Cluster) Node(id int32) *Node {
	i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == id })
	if i < 0 {
		return nil
	}
	return &c.Nodes[i]
}

// Cluster returns all nodes and their states. It requires DESCRIBE on the cluster.
func (c *Client) Cluster(ctx context.Context) (*Cluster, error) {
	cl, err := c.basicCluster(ctx)
	if err == nil && cl.redacted {
		return nil, Refused("nodes", kerr.ClusterAuthorizationFailed.Code, kmsg.StringPtr("this requires permission to describe the cluster"))
	}
	return cl, err
}

// basicCluster is Cluster without the need for an ACL. The result may be redacted.
func (c *Client) basicCluster(ctx context.Context) (*Cluster, error) {
	cl, isCordwood, err := describeCluster(ctx, c.anyBroker())
	if err != nil {
		return nil, err
	}
	if !isCordwood {
		return cl, c.fillFromKafka(ctx, cl)
	}
	return cl, c.learnControllers(cl.Nodes)
}

// describeCluster sends DescribeCluster. isCordwood reports whether every node carried Cordwood's tagged field.
func describeCluster(ctx context.Context, to kmsg.Requestor) (cl *Cluster, isCordwood bool, err error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType, req.IncludeFencedBrokers = 1, true
	req.UnknownTags.Set(dialect.TagAllNodes, nil)
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, false, err
	}
	if err := Refused("", resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, false, err
	}
	cl, isCordwood = &Cluster{ID: resp.ClusterID, Nodes: []Node{}}, true
	if cl.Controller, err = dialect.Controller(resp); err != nil {
		return nil, false, err
	}
	for i := range resp.Brokers {
		n, tagged, err := nodeOf(&resp.Brokers[i])
		if err != nil {
			return nil, false, err
		}
		isCordwood, cl.redacted = isCordwood && tagged, cl.redacted || n.redacted
		cl.Nodes = append(cl.Nodes, n)
	}
	slices.SortFunc(cl.Nodes, func(a, b Node) int { return int(a.ID - b.ID) })
	return cl, isCordwood, nil
}

// nodeOf converts one broker of a response. isCordwood reports whether it carries Cordwood's tagged field.
func nodeOf(b *kmsg.DescribeClusterResponseBroker) (n Node, isCordwood bool, err error) {
	n = Node{ID: b.NodeID, State: dialect.NodeAlive, Fenced: b.IsFenced}
	if b.Host != "" {
		n.Kafka = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	if b.Rack != nil {
		n.Rack = *b.Rack
	}
	if b.IsFenced {
		n.State = dialect.NodeFenced
	}
	body, isCordwood := dialect.Field(&b.UnknownTags, dialect.TagNodeInfo)
	if !isCordwood {
		return n, false, nil
	}
	info, err := dialect.DecodeNodeInfo(body)
	if err != nil {
		return n, false, err
	}
	n.State, n.Voter, n.Rack = info.State, info.Voter, info.Rack
	n.Replicas, n.Leaders, n.hidden = int(info.Replicas), int(info.Leaders), info.HiddenReplicas
	n.Level, n.MaxLevel, n.redacted = info.Level, info.MaxLevel, info.Partly
	n.LeaderRate, n.FollowerRate = info.LeaderRate, info.FollowerRate
	n.Decommissioning, n.Roles = info.Decommissioning, info.Roles
	n.Version, n.Incarnation, n.Listeners, n.Raft = info.Version, info.Incarnation, info.Listeners, info.Raft
	return n, true, nil
}

// fillFromKafka computes for Apache Kafka what Cordwood's nodes report themselves.
func (c *Client) fillFromKafka(ctx context.Context, cl *Cluster) error {
	meta, err := fetchMetadata(ctx, c.Client, nil)
	if err != nil {
		return err
	}
	quorum, err := c.Quorum(ctx)
	if err != nil {
		return err
	}
	replicas, leaders := map[int32]int{}, map[int32]int{}
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			leaders[p.Leader]++
			for _, r := range p.Replicas {
				replicas[r]++
			}
		}
	}
	for i := range cl.Nodes {
		n := &cl.Nodes[i]
		n.Replicas, n.Leaders, n.Voter = replicas[n.ID], leaders[n.ID], quorum.votes(n.ID)
	}
	return nil
}

const (
	nodeTimeout = time.Second // for requests that fan out to all nodes
	maxParallel = 16
)

// Silent returns the nodes that do not respond within a second on their advertised address.
func (c *Client) Silent(ctx context.Context, nodes []Node) []Node {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	var mu sync.Mutex
	responded := map[int32]bool{}
	_ = c.forEachNode(ctx, nodes, func(id int32) { // an error means that no node responds
		if _, err := c.Broker(int(id)).Request(ctx, kmsg.NewPtrApiVersionsRequest()); err == nil {
			mu.Lock()
			defer mu.Unlock()
			responded[id] = true
		}
	})
	return slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return responded[n.ID] })
}

// forEachNode calls fn for each node, several at a time, and returns once all calls have returned.
func (c *Client) forEachNode(ctx context.Context, nodes []Node, fn func(id int32)) error {
	if err := c.refreshBrokers(ctx); err != nil {
		return err
	}
	if err := c.learnControllers(nodes); err != nil {
		return err
	}
	parallel(nodes, func(n Node) { fn(n.ID) })
	return nil
}

// parallel calls f for each item, several at a time, and returns once all calls have returned.
func parallel[T any](items []T, f func(T)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxParallel)
	for _, item := range items {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			f(item)
		})
	}
	wg.Wait()
}

// numbers returns 0 to n-1.
func numbers(n int) []int {
	out := make([]int, n)
	for i := range out {
		out[i] = i
	}
	return out
}

// up returns the nodes that have a broker session.
func up(nodes []Node) []Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !n.Up() })
}
