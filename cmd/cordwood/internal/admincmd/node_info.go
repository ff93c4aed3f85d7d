package admincmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

type nodeInfoView struct {
	APIVersion string `json:"apiVersion"`
	nodeLine
	Version     string            `json:"version"`
	Incarnation string            `json:"incarnation"` // id of its process
	Listeners   map[string]string `json:"listeners"`   // advertised addresses
	Raft        string            `json:"raft"`
	UpSince     string            `json:"upSince,omitempty"` // this and the next three are absent unless the node reports them
	Disk        *diskView         `json:"disk,omitempty"`
	Descriptors *descriptorsView  `json:"descriptors,omitempty"`
	Clock       *clockView        `json:"clock,omitempty"`
	Led         []string          `json:"led"` // partitions
	Followed    []string          `json:"followed"`
	Problems    []client.Problem  `json:"problems"`

	Damage *client.DamageFacts `json:"damage,omitempty"` // absent unless the node reports it

	up time.Duration
}

type diskView struct {
	Dir     string `json:"dir"`
	Free    int64  `json:"free"` // bytes; -1 unknown
	Total   int64  `json:"total"`
	Minimum int64  `json:"minimum"` // with fewer free bytes the node refuses records
	Full    bool   `json:"full"`    // it refuses them now
}

type descriptorsView struct {
	Open  int `json:"open"` // -1 unknown
	Limit int `json:"limit"`
}

// clockView compares the node's clock with that of another node.
type clockView struct {
	AheadMillis int64 `json:"aheadMillis"`
	Of          int32 `json:"of"`
}

func viewNode(r *client.NodeReport) *nodeInfoView {
	v := &nodeInfoView{
		APIVersion: cli.APIVersion, nodeLine: nodeLine{Node: r.Node}, Version: r.Version, Incarnation: r.Incarnation, Listeners: r.Listeners,
		Raft: r.Raft, Led: append([]string{}, r.Led...), Followed: append([]string{}, r.Followed...),
		Problems: append([]client.Problem{}, r.Problems...),
	}
	f := r.Facts
	if f == nil {
		return v
	}
	if f.Free >= 0 {
		v.DiskFree = &f.Free
	}
	v.Disk = &diskView{Dir: f.Dir, Free: f.Free, Total: f.Total, Minimum: max(f.DiskStop, f.DiskNeeds), Full: f.DiskFull}
	if !f.Told {
		return v
	}
	v.Drained, v.up = f.Drained, time.Duration(f.Up)*time.Millisecond
	v.UpSince = time.UnixMicro(f.Now).Add(-v.up).UTC().Format(time.RFC3339)
	v.Descriptors = &descriptorsView{f.Files, f.FilesMax}
	v.Damage = f.Damage
	if r.ClockAhead != nil {
		v.Clock = &clockView{r.ClockAhead.Milliseconds(), r.ClockOf}
	}
	return v
}

func (v *nodeInfoView) Names() []string { return []string{strconv.Itoa(int(v.ID))} }

func (v *nodeInfoView) Table(w io.Writer, wide bool) {
	row := func(name, format string, args ...any) { fmt.Fprintf(w, "%s\t%s\n", name, fmt.Sprintf(format, args...)) }
	row("NODE", "%d", v.ID)
	row("STATE", "%s", stateOf(&v.Node, v.Drained))
	row("VERSION", "%s", cli.Dash(v.Version))
	row("INCARNATION", "%s", cli.Dash(v.Incarnation))
	up := "-"
	if v.UpSince != "" {
		up = fmt.Sprintf("%s, for %s", v.UpSince, v.up.Round(time.Second))
	}
	row("UP SINCE", "%s", up)
	for _, name := range cli.SortedKeys(v.Listeners) {
		row("LISTENER", "%s %s", name, v.Listeners[name])
	}
	row("RAFT", "%s, %s", cli.Dash(v.Raft), map[bool]string{true: "voter", false: "non-voter"}[v.Voter])
	if v.Roles != metadata.BothRoles {
		row("ROLES", "%s", v.Roles)
	}
	row("RACK", "%s", cli.Dash(v.Rack))
	row("LEADS", "%s", partitionSummary(v.Led, wide))
	row("FOLLOWS", "%s", partitionSummary(v.Followed, wide))
	if d := v.Disk; d != nil {
		space := fmt.Sprintf("%s of %s free in %s", client.Bytes(d.Free), client.Bytes(d.Total), d.Dir)
		if d.Minimum > 0 {
			space += "; refuses records below " + client.Bytes(d.Minimum)
		}
		row("DISK", "%s", space)
	}
	if d := v.Descriptors; d != nil {
		row("DESCRIPTORS", "%s of %d open", cli.IntOrDash(int64(d.Open)), d.Limit)
	}
	if c := v.Clock; c != nil && c.Of != v.ID {
		row("CLOCK", "%s that of node %d", client.Ahead(time.Duration(c.AheadMillis)*time.Millisecond), c.Of)
	}
	if d := v.Damage; d != nil {
		row("SCRUB", "%s", scrubSummary(d))
		for _, line := range shortList(damageLines(d), wide) {
			row("DAMAGED", "%s", line)
		}
		for _, line := range shortList(setAsideLines(d), wide) {
			row("SET ASIDE", "%s", line)
		}
	}
	cli.ThrottleRows(w, []client.Node{v.Node})
	if len(v.Problems) == 0 && v.Disk == nil {
		fmt.Fprintln(w, "\nthis node did not respond: nothing is known about its disk, replicas and clock")
		return
	}
	if len(v.Problems) == 0 {
		fmt.Fprintln(w, "\nnothing is wrong with this node")
		return
	}
	fmt.Fprintf(w, "\n%s\n", strings.ToUpper(cli.Count(len(v.Problems), "problem")))
	for i, p := range v.Problems {
		if !wide && i == cli.DetailsShown {
			fmt.Fprintf(w, "  and %d more (-o wide)\n", len(v.Problems)-i)
			break
		}
		line := "  " + p.Reason + "  " + p.Detail
		if p.Runbook != "" {
			line += "   → " + p.Runbook
		}
		fmt.Fprintln(w, line)
	}
}

func scrubSummary(d *client.DamageFacts) string {
	text := "only on request"
	if d.ScrubPeriod > 0 {
		text = "every " + client.Roughly(time.Duration(d.ScrubPeriod)*time.Second)
	}
	if d.NeverScrubbed > 0 {
		return text + "; " + cli.Count(d.NeverScrubbed, "replica") + " never scrubbed"
	}
	return text + "; all replicas within the last " + client.Roughly(time.Duration(d.ScrubAge+1)*time.Second)
}

func damageLines(d *client.DamageFacts) (lines []string) {
	for _, r := range d.Ranges {
		lines = append(lines, fmt.Sprintf("%s/%d offsets %s", r.Topic, r.Partition, offsetSpan(r.OffsetRange)))
	}
	if unlisted := d.Unrepaired - len(d.Ranges); unlisted > 0 {
		lines = append(lines, cli.Count(unlisted, "range")+" not listed")
	}
	return lines
}

func setAsideLines(d *client.DamageFacts) (lines []string) {
	for _, f := range d.SetAside {
		lines = append(lines, fmt.Sprintf("%s: %s, from offset %d", f.Path, client.Bytes(f.Bytes), f.From))
	}
	if unlisted := d.SetAsideFiles - len(d.SetAside); unlisted > 0 {
		lines = append(lines, fmt.Sprintf("%s not listed; %s in all", cli.Count(unlisted, "file"), client.Bytes(d.SetAsideBytes)))
	}
	return lines
}

// partitionSummary counts partitions and names the first ones, or with wide all.
func partitionSummary(names []string, wide bool) string {
	out := cli.Count(len(names), "partition")
	switch {
	case len(names) == 0:
	case !wide && len(names) > cli.DetailsShown:
		out += fmt.Sprintf(": %s and %d more (-o wide)", strings.Join(names[:cli.DetailsShown], ", "), len(names)-cli.DetailsShown)
	default:
		out += ": " + strings.Join(names, ", ")
	}
	return out
}

func newNodeInfo(a *cli.App) *cobra.Command {
	return a.Shaped(&cobra.Command{Use: "info NODE", Aliases: []string{"describe"},
		Short: "Show one node: its addresses, disk, partitions and problems",
		Args:  cli.Takes(1, 1, "a node id"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := cli.NodeID(args[0])
			if err != nil {
				return err
			}
			return a.ShowResult(cmd.Context(), &nodeInfoView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				r, err := c.NodeReport(ctx, id)
				if err != nil {
					return nil, err
				}
				return viewNode(r), nil
			})
		}}, &nodeInfoView{})
}
