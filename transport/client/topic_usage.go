package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/dialect"
	"cordwood/transport/internal/diagnosis"
)

// Verdicts about deleting a topic.
const (
	TopicUnused  = "safe"    // to delete
	TopicUsed    = "used"    // or may be soon
	TopicUnknown = "unknown" // the data is incomplete, or the observation period is too short
)

// TopicUsers lists a topic's clients, and whether it can be deleted. Times are ages in seconds.
type TopicUsers struct {
	Topic   string `json:"topic"`
	Verdict string `json:"verdict"`
	Reason  string `json:"reason"` // of the verdict, in words
	// Watched is the shortest observation period among the responding nodes, -1 if none responds. Since is the event that started it.
	Watched   int64        `json:"watchedSeconds"`
	Since     string       `json:"watchedSince"`
	Silent    []int32      `json:"silent"`    // nodes that sent no report
	Forgotten int          `json:"forgotten"` // clients that the nodes have evicted
	Users     []TopicUser  `json:"users"`     // most recent first
	Groups    []TopicGroup `json:"groups"`    // that read the topic or have committed offsets in it
}

// TopicUser is a client that writes to a topic, or reads from it.
type TopicUser struct {
	Use      string   `json:"use"` // writes or reads
	ClientID string   `json:"clientId"`
	Host     string   `json:"host"`
	Software string   `json:"software"` // name and version of the client library; empty: unknown
	Groups   []string `json:"groups"`   // for which it reads at present
	First    int64    `json:"firstSeconds"`
	Last     int64    `json:"lastSeconds"` // exact to ten seconds
}

// Uses of a topic.
const (
	Writes = "writes"
	Reads  = "reads"
)

// TopicGroup is a consumer group of a topic.
type TopicGroup struct {
	Name    string `json:"name"`
	Members int    `json:"members"`           // that are subscribed to the topic
	Expires int64  `json:"expires,omitempty"` // when its last offset in the topic expires, milliseconds since 1970; absent: never
}

// usage is the input of a TopicUsers verdict.
type usage struct {
	topic      string
	internal   bool   // the topic is Cordwood's own
	leaderless string // a partition without a leader; empty: there is none
	nodes      []nodeUsage
	groups     []Group
	groupsErr  error         // why groups are unknown
	watched    time.Duration // required observation period
	now        time.Time

	protected     bool  // by deletion.protection
	protectionErr error // why that is unknown
}

// nodeUsage is one node's report, or the reason why it is missing.
type nodeUsage struct {
	id      int32
	failure string
	dialect.TopicUsers
}

// TopicUsers collects a topic's clients from all nodes, and its groups from all coordinators. The topic is safe to delete only if there
// are none, and every node has observed it for at least watched.
func (c *Client) TopicUsers(ctx context.Context, topic string, watched time.Duration) (*TopicUsers, error) {
	topics, err := c.Topics(ctx, topic)
	if err != nil {
		return nil, err
	}
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	u := &usage{topic: topic, internal: topics[0].Internal, watched: watched}
	for i := range topics[0].Partitions {
		if p := &topics[0].Partitions[i]; !p.Led() {
			u.leaderless = p.String()
		}
	}
	if u.nodes, err = c.usageOf(ctx, topic, diagnosis.BrokerNodes(cluster.Nodes)); err != nil {
		return nil, err
	}
	u.groups, u.groupsErr = c.allGroups(ctx)
	u.protected, u.protectionErr = c.isProtected(ctx, topic)
	u.now = time.Now()
	return u.evaluate(), nil
}

// isProtected reports whether a topic has deletion.protection.
func (c *Client) isProtected(ctx context.Context, topic string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.nodeTimeout())
	defer cancel()
	resp, err := hedged(ctx, func(ctx context.Context) (*kmsg.DescribeConfigsResponse, error) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{metadata.SettingDeletionProtection}},
		}
		return req.RequestWith(ctx, c.Client)
	})
	if err != nil {
		return false, err
	}
	for _, r := range resp.Resources {
		if err := Refused(topic, r.ErrorCode, r.ErrorMessage); err != nil {
			return false, err
		}
		for _, cfg := range r.Configs {
			if cfg.Name == metadata.SettingDeletionProtection && cfg.Value != nil {
				return *cfg.Value == "true", nil
			}
		}
	}
	return false, nil
}

// usageOf queries each node, for a second at most.
func (c *Client) usageOf(ctx context.Context, topic string, nodes []Node) ([]nodeUsage, error) {
	ctx, cancel := context.WithTimeout(ctx, c.nodeTimeout())
	defer cancel()
	var mu sync.Mutex
	reported := map[int32]nodeUsage{}
	err := c.forEachNode(ctx, diagnosis.UpNodes(nodes), func(id int32) {
		u := c.fetchUsage(ctx, id, topic)
		mu.Lock()
		defer mu.Unlock()
		reported[id] = u
	})
	if err != nil {
		return nil, err
	}
	var out []nodeUsage
	for _, n := range nodes {
		u, queried := reported[n.ID]
		if !queried {
			u = nodeUsage{id: n.ID, failure: "is " + n.State}
		}
		out = append(out, u)
	}
	return out, nil
}

func (c *Client) fetchUsage(ctx context.Context, id int32, topic string) nodeUsage {
	req := kmsg.NewPtrDescribeQuorumRequest()
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic = topic
	req.Topics = append(req.Topics, t)
	req.UnknownTags.Set(dialect.TagUsers, nil)
	u := nodeUsage{id: id}
	resp, err := c.Broker(int(id)).Request(ctx, req)
	if err != nil {
		u.failure = "does not respond"
		return u
	}
	u.failure = "does not track clients (an older version?)"
	for _, t := range resp.(*kmsg.DescribeQuorumResponse).Topics {
		if body, ok := dialect.Field(&t.UnknownTags, dialect.TagUsers); ok {
			if u.TopicUsers, err = dialect.DecodeTopicUsers(body); err == nil {
				u.failure = ""
			}
		}
	}
	return u
}

// allGroups returns every group with its members and offsets. It is an error if one is missing.
func (c *Client) allGroups(ctx context.Context) ([]Group, error) {
	for deadline := time.Now().Add(listTimeout); ; {
		names, err := c.groupNames(ctx)
		var groups []Group
		if err == nil && len(names) > 0 {
			groups, err = c.groupStates(ctx, names)
		}
		var noGroup *NoGroupError // since it was listed, most likely
		switch unknown := errors.As(err, &noGroup); {
		case (unknown || errors.Is(err, errUnlisted)) && mayRetry(ctx, deadline):
		case unknown:
			return nil, fmt.Errorf("the coordinator lists group %s, but does not describe it", noGroup.Group)
		default:
			return groups, err
		}
	}
}

// listTimeout bounds the retries while groups are deleted or change coordinators.
const listTimeout = 3 * time.Second

// groupNames lists the groups of all coordinators. It is an error if some may be missing: errUnlisted while a partition of
// metadata.OffsetsTopic is moving to another coordinator, or has none.
func (c *Client) groupNames(ctx context.Context) (names []string, err error) {
	var coverage listCoverage
	for _, shard := range c.RequestSharded(ctx, coverage.request()) {
		if shard.Err != nil {
			return nil, fmt.Errorf("groups of node %d are missing: %w", shard.Meta.NodeID, shard.Err)
		}
		resp := shard.Resp.(*kmsg.ListGroupsResponse)
		if err := Refused(fmt.Sprintf("groups of node %d", shard.Meta.NodeID), resp.ErrorCode, nil); err != nil {
			return nil, err
		}
		for i := range resp.Groups {
			names = append(names, resp.Groups[i].Group)
		}
		if err := coverage.add(resp); err != nil {
			return nil, err
		}
	}
	if err := coverage.check(); err != nil {
		return nil, err
	}
	return names, nil
}

// evaluate merges the reports, and decides whether the topic can be deleted.
func (u *usage) evaluate() *TopicUsers {
	out := &TopicUsers{Topic: u.topic, Watched: -1, Silent: []int32{}, Users: []TopicUser{}, Groups: []TopicGroup{}}
	u.addWatched(out)
	u.addUsers(out)
	unclear := u.addGroups(out)
	idle := "nobody has written or read since " + out.since()
	if why := u.whyUsed(out, idle); why != "" {
		out.Verdict, out.Reason = TopicUsed, why
	} else if why := u.whyUnknown(out, idle, unclear); why != "" {
		out.Verdict, out.Reason = TopicUnknown, why
	} else {
		out.Verdict, out.Reason = TopicUnused, idle
		if u.protectionErr != nil { // the verdict can do without it, because the cluster refuses to delete a protected topic
			out.Reason += "; whether it has deletion.protection is unknown"
		}
	}
	return out
}

// whyUsed returns why the topic is in use, empty if it is not known to be.
func (u *usage) whyUsed(t *TopicUsers, idle string) string {
	if u.internal {
		return "Cordwood itself uses it"
	}
	if u.protected {
		return "it has deletion.protection=true"
	}
	if len(t.Users) > 0 {
		x := &t.Users[0]
		did := "wrote to"
		if x.Use == Reads {
			did = "read"
		}
		return fmt.Sprintf("%s at %s %s it %s; the nodes have watched since %s",
			cmp.Or(x.ClientID, "a client without a name"), x.Host, did, Ago(x.Last), t.since())
	}
	if t.Watched < 0 {
		idle = "no node reports its clients"
	}
	if app := u.stateOf(); app != "" {
		return fmt.Sprintf("%s, but it holds the state of the Kafka Streams application %s", idle, app)
	}
	if len(t.Groups) == 0 {
		return ""
	}
	g := slices.MaxFunc(t.Groups, func(a, b TopicGroup) int { return a.Members - b.Members })
	switch {
	case g.Members > 0:
		return fmt.Sprintf("%s, but group %s is subscribed to it", idle, g.Name)
	case g.Expires > 0:
		return fmt.Sprintf("%s, but group %s keeps its offsets for another %s", idle, g.Name, Roughly(time.UnixMilli(g.Expires).Sub(u.now)))
	}
	return fmt.Sprintf("%s, but group %s keeps its offsets", idle, g.Name)
}

// stateOf returns the group whose changelog the topic is, by the names that Kafka Streams gives. An application writes there only what
// changes, and reads it only when it has to restore its state.
func (u *usage) stateOf() string {
	for i := range u.groups {
		if name := u.groups[i].Name; strings.HasPrefix(u.topic, name+"-") && strings.HasSuffix(u.topic, "-changelog") {
			return name
		}
	}
	return ""
}

// whyUnknown returns why the evidence that the topic is unused is incomplete, empty if it is complete.
func (u *usage) whyUnknown(t *TopicUsers, idle, unclear string) string {
	if len(u.nodes) == 0 {
		return "no node reports its clients"
	}
	for _, n := range u.nodes {
		switch {
		case n.failure != "" && t.Watched < 0:
			return fmt.Sprintf("node %d %s, and no other node reports its clients", n.id, n.failure)
		case n.failure != "":
			return fmt.Sprintf("node %d %s, and somebody may have used the topic there; elsewhere %s", n.id, n.failure, idle)
		}
	}
	switch {
	case u.leaderless != "":
		return fmt.Sprintf("%s, but %s has no leader, and clients wait for one", idle, u.leaderless)
	case u.groupsErr != nil:
		return fmt.Sprintf("%s, but which groups read it is unknown: %v", idle, u.groupsErr)
	case unclear != "":
		return fmt.Sprintf("%s, but group %s is rebalancing, and what it reads is not known yet", idle, unclear)
	case time.Duration(t.Watched)*time.Second < u.watched:
		return fmt.Sprintf("%s, but the required observation period is %s", idle, Roughly(u.watched))
	}
	return ""
}

// addWatched finds the shortest observation period, and the nodes without a report.
func (u *usage) addWatched(out *TopicUsers) {
	for _, n := range u.nodes {
		if n.failure != "" {
			out.Silent = append(out.Silent, n.id)
			continue
		}
		if seen := n.Seen / 1000; out.Watched < 0 || seen < out.Watched {
			out.Watched, out.Since = seen, n.since()
		}
	}
}

// since describes the start of the observation period.
func (t *TopicUsers) since() string {
	return fmt.Sprintf("%s, %s ago", t.Since, Roughly(time.Duration(t.Watched)*time.Second))
}

// since names the event that started the node's observation period.
func (n *nodeUsage) since() string {
	switch n.Since {
	case dialect.SinceCreated:
		return "it was created"
	case dialect.SinceRemoved:
		return fmt.Sprintf("node %d was removed", n.Removed)
	case dialect.SinceForgotten:
		return fmt.Sprintf("node %d evicted older clients", n.id)
	}
	return fmt.Sprintf("node %d started", n.id)
}

// addUsers merges the clients of all nodes.
func (u *usage) addUsers(out *TopicUsers) {
	type name struct{ use, client, host, software string }
	at := map[name]int{}
	for i := range u.nodes {
		out.Forgotten += u.nodes[i].Forgotten
		for _, x := range u.nodes[i].Users {
			n := name{Reads, x.ClientID, x.Host, strings.TrimSpace(x.Software + " " + x.SoftwareVersion)}
			if x.Writes {
				n.use = Writes
			}
			first, last := x.First/1000, x.Last/1000
			if j, known := at[n]; known {
				was := &out.Users[j]
				was.First, was.Last = max(was.First, first), min(was.Last, last)
				continue
			}
			at[n] = len(out.Users)
			out.Users = append(out.Users, TopicUser{
				Use: n.use, ClientID: n.client, Host: n.host, Software: n.software, First: first, Last: last, Groups: []string{},
			})
		}
	}
	for i := range out.Users {
		if x := &out.Users[i]; x.Use == Reads {
			x.Groups = u.groupsFor(out.Topic, x)
		}
	}
	slices.SortFunc(out.Users, func(a, b TopicUser) int {
		return cmp.Or(cmp.Compare(a.Last, b.Last), strings.Compare(a.ClientID, b.ClientID), strings.Compare(a.Host, b.Host),
			strings.Compare(a.Use, b.Use), strings.Compare(a.Software, b.Software))
	})
}

// groupsFor returns the groups in which a client reads a topic. Coordinators know members by client id and host too.
func (u *usage) groupsFor(topic string, x *TopicUser) []string {
	out := []string{}
	for i := range u.groups {
		g := &u.groups[i]
		if slices.ContainsFunc(g.Members, func(m GroupMember) bool {
			return m.ClientID == x.ClientID && m.Host == x.Host && memberReads(&m, topic)
		}) {
			out = append(out, g.Name)
		}
	}
	return out
}

// memberReads reports whether a member is subscribed to a topic, as far as that is known.
func memberReads(m *GroupMember, topic string) bool {
	return len(m.Assigned[topic]) > 0 || slices.Contains(m.Subscribed, topic)
}

// addGroups adds the groups that read the topic or have committed offsets in it. It returns a group whose subscription is unknown, if
// any.
func (u *usage) addGroups(out *TopicUsers) (unclear string) {
	for i := range u.groups {
		g := &u.groups[i]
		x, committed := TopicGroup{Name: g.Name}, false
		for _, m := range g.Members {
			if memberReads(&m, out.Topic) {
				x.Members++
			}
			if g.ProtocolType == "consumer" && g.State != "Stable" && len(m.Subscribed) == 0 { // its assignment is stale
				unclear = g.Name
			}
		}
		kept := false
		for _, p := range g.Partitions {
			if p.Topic == out.Topic && p.Committed >= 0 {
				committed, kept, x.Expires = true, kept || p.Expires == 0, max(x.Expires, p.Expires)
			}
		}
		if kept {
			x.Expires = 0
		}
		if committed || x.Members > 0 {
			out.Groups = append(out.Groups, x)
		}
	}
	return unclear
}

// Ago formats an age, at the ten-second resolution of usage tracking.
func Ago(seconds int64) string {
	if seconds < 10 {
		return "just now"
	}
	return Roughly(time.Duration(seconds)*time.Second) + " ago"
}
