package console

import (
	"cmp"
	"fmt"
	"strings"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// Stops reports which nodes are safe to stop.
type Stops struct {
	Finding string `json:"finding"`
	Nodes   []Stop `json:"nodes"`
}

// Stop reports whether one node is safe to stop.
type Stop struct {
	ID    int32  `json:"id"`
	Name  string `json:"name"`
	Level string `json:"level"`
	Title string `json:"title"`
	Text  string `json:"text"`
}

func serveStops(q *apiRequest) (any, error) {
	p, err := q.loadSnapshot(q)
	if err != nil {
		return nil, err
	}
	out := &Stops{Nodes: []Stop{}}
	var safe []int32
	for i := range p.view.Nodes {
		n := &p.view.Nodes[i]
		s := p.stopVerdict(n)
		if s.Level == levelOK {
			safe = append(safe, n.ID)
		}
		out.Nodes = append(out.Nodes, s)
	}
	switch len(safe) {
	case 1:
		out.Finding = "Only " + nodeName(safe[0]) + " is safe to stop."
	case len(out.Nodes):
		out.Finding = fmt.Sprintf("Any one of the %d is safe to stop.", len(safe))
	case 0:
		out.Finding = "No node is safe to stop."
	default:
		out.Finding = joinAnd(nodeNames(safe)) + " are safe to stop, one at a time."
	}
	if len(safe) == 0 && p.hasReason(client.TopicsHidden) {
		out.Finding = "No node is known to be safe to stop: you are not authorized to describe every topic."
	}
	if len(out.Nodes) == 1 {
		out.Finding = "There is one node. While it is stopped, nothing can be read or written."
	}
	return out, nil
}

func (p *snapshot) stopVerdict(n *client.Node) Stop {
	s := Stop{ID: n.ID, Name: nodeName(n.ID)}
	if !n.Up() {
		s.Level, s.Title, s.Text = levelCritical, "Already out of service", startNode
		return s
	}
	l := p.stopImpact()[n.ID]
	if l.MayBeSpared() {
		s.Level, s.Title = levelOK, "Yes. Nothing is lost, and writes wait less than a second"
		s.Text = fmt.Sprintf("It transfers leadership of %s before it exits. Wait until it has caught up before you stop the next.",
			plural(n.Leaders, "partition"))
		if len(l.Exposed) > 0 {
			s.Text += fmt.Sprintf(" Keep the other nodes running meanwhile, or %s would reject writes.", plural(len(l.Exposed), "partition"))
		}
		return s
	}
	partitions, quorum := blockedByStop(l)
	switch {
	case len(partitions) > 0:
		s.Title = fmt.Sprintf("No. %s would reject writes", plural(len(partitions), "partition"))
		s.Text = fmt.Sprintf("For %s: %s.", partitions[0].Partition, cmp.Or(partitions[0].Why, "too few in-sync replicas would remain"))
		if quorum != "" {
			s.Text += " The metadata quorum would be lost, too: " + quorum + "."
		}
	case quorum != "":
		s.Title, s.Text = "No. The metadata quorum would be lost", "No leader could be elected: "+quorum+"."
	default:
		s.Title = "Unknown. Some of its partitions are hidden from you"
		s.Text = fmt.Sprintf("It hosts %s of topics that you are not authorized to describe.", plural(l.Hidden, "replica"))
	}
	s.Level = levelWarning
	if l.Waits() {
		s.Text += " This clears once the other nodes are healthy."
	}
	return s
}

// blockedByStop returns each partition that would reject writes once, and why the metadata quorum would be lost, if it would.
func blockedByStop(l *client.Leaving) (partitions []client.Dependent, quorum string) {
	listed := map[string]bool{}
	for _, d := range l.Refuse {
		if strings.HasPrefix(d.Partition, metadata.MetadataTopic+"/") {
			quorum = d.Why
			continue
		}
		partitions = append(partitions, d)
		listed[d.Partition] = true
	}
	for _, d := range l.Leads {
		if d.Why != "" && !listed[d.Partition] { // without a reason, its leadership can move
			partitions = append(partitions, d)
		}
	}
	return partitions, quorum
}

// NodeDetail is the full description of a node.
type NodeDetail struct {
	Node
	Stop      Stop              `json:"stop"`
	Address   string            `json:"address"` // for clients
	Rack      string            `json:"rack"`
	Version   string            `json:"version"`
	Voter     bool              `json:"voter"`
	Roles     string            `json:"roles,omitempty"` // absent: broker and controller
	CPU       float64           `json:"cpu"`             // cores; -1 is unknown, also below
	Memory    float64           `json:"memory"`
	Conns     float64           `json:"connections"`
	Files     int               `json:"files"`
	FilesMax  int               `json:"filesMax"`
	Dir       string            `json:"dir"`
	Listeners map[string]string `json:"listeners"`
	Leads     []string          `json:"leadsPartitions"` // at most ledPartitionsMax
	Problems  []client.Problem  `json:"problems"`
}

const ledPartitionsMax = 50

// nodeParam returns the node that the path names, and its cluster.
func (q *apiRequest) nodeParam() (*client.Node, *snapshot, error) {
	id, err := q.intParam("node", 0, 0, 1<<31-1)
	if err != nil {
		return nil, nil, err
	}
	p, err := q.loadSnapshot(q)
	if err != nil {
		return nil, nil, err
	}
	n := p.view.Node(int32(id))
	if n == nil {
		return nil, nil, &client.NoNodeError{Node: int32(id)}
	}
	return n, p, nil
}

func serveNode(q *apiRequest) (any, error) {
	n, p, err := q.nodeParam()
	if err != nil {
		return nil, err
	}
	now := q.opt.Meter.Now()
	report := client.ReportOf(p.view, p.nodeStatus, n.ID)
	out := &NodeDetail{Node: p.node(n, &now), Stop: p.stopVerdict(n), Address: n.Listeners["external"], Rack: n.Rack, Version: n.Version,
		Roles: string(n.Roles),
		Voter: n.Voter, CPU: -1, Memory: -1, Conns: -1, Files: -1, FilesMax: -1, Listeners: n.Listeners,
		Leads:    append([]string{}, report.Led[:min(len(report.Led), ledPartitionsMax)]...),
		Problems: append([]client.Problem{}, report.Problems...)}
	out.Console = q.opt.Meter.Consoles()[n.ID]
	if m, known := now.Nodes[n.ID]; known && m.Samples > 0 && n.Up() {
		out.CPU, out.Memory, out.Conns = m.CPU, m.Memory, m.Conns
	}
	if f := p.statusOf(n.ID); f != nil && f.Told {
		out.Files, out.FilesMax, out.Dir = f.Files, f.FilesMax, f.Dir
	}
	return out, nil
}
