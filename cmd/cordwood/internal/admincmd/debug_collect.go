package admincmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/servercmd"
	"cordwood/configs"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// collectBundle gathers all it can. It fails only for invalid options or an interruption.
//
// The bundle stays free of secrets by what is selected: typed responses and known keys, never a raw configuration file, the environment,
// the metadata log or a segment. Only logs are free text, and those are redacted.
func collectBundle(ctx context.Context, a *cli.App, flags *bundleFlags) (*bundle, error) {
	o, err := a.ClientOptions(ctx)
	if err != nil {
		return nil, err
	}
	b := &bundle{}
	var local sync.WaitGroup
	defer local.Wait()
	limited, cancel := context.WithTimeout(ctx, 5*a.Timeout)
	defer cancel()
	for i, name := range flags.logs {
		local.Go(func() { collectLog(limited, a, b, i, name, o.Password) })
	}
	if configs.Path(flags.source.File) != "" || len(flags.source.Sets) > 0 {
		local.Go(func() { collectLocalNode(limited, a, b, &flags.source) })
	}
	report, err := diagnose(limited, a, true)
	if _, invalid := errors.AsType[*client.OptionError](err); invalid {
		return nil, err
	}
	if err != nil {
		b.miss("doctor.json", err)
	} else if b.addReport(report, o.Password); report.Unreachable != nil {
		b.miss("cluster", report.Unreachable)
	} else if err := collectCluster(ctx, a, b, o, report.Source); err != nil {
		b.miss("cluster", err)
	}
	local.Wait()
	return b, ctx.Err()
}

// bundledNode and bundledPartition add the fields that the JSON of other commands omits.
type bundledNode struct {
	client.Node
	Version     string            `json:"version"`
	Incarnation string            `json:"incarnation"`
	Listeners   map[string]string `json:"listeners"`
	Raft        string            `json:"raft"`
	Level       int32             `json:"metadataLevel"`
	MaxLevel    int32             `json:"maxMetadataLevel"`
}

type bundledPartition struct {
	Partition   string                 `json:"partition"`
	Leader      int32                  `json:"leader"`
	LeaderEpoch int32                  `json:"leaderEpoch"`
	Replicas    []int32                `json:"replicas"`
	ISR         []int32                `json:"isr"`
	ELR         []int32                `json:"elr,omitempty"`
	Offline     []int32                `json:"offline,omitempty"`
	Info        metadata.PartitionInfo `json:"info"`
}

func bundledCluster(c *client.Cluster) any {
	if c == nil {
		return nil
	}
	var nodes []bundledNode
	for _, n := range c.Nodes {
		nodes = append(nodes, bundledNode{n, n.Version, n.Incarnation, n.Listeners, n.Raft, n.Level, n.MaxLevel})
	}
	return map[string]any{"clusterId": c.ID, "controller": c.Controller, "nodes": nodes}
}

// addReport adds what doctor has fetched. That needs neither a controller nor working advertised addresses.
func (b *bundle) addReport(r *client.DoctorReport, password string) {
	v := viewDoctor(r, nil)
	b.addJSON("doctor.json", v, nil)
	var text bytes.Buffer
	table := tabwriter.NewWriter(&text, 0, 8, 2, ' ', 0)
	cli.Sanitized(v).Table(table, true)
	_ = table.Flush() // to memory
	b.add("doctor.txt", text.Bytes(), false)
	if r.View != nil {
		partitions := []bundledPartition{}
		for i := range r.View.Topics {
			for _, p := range r.View.Topics[i].Partitions {
				partitions = append(partitions, bundledPartition{p.String(), p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, p.ELR, p.Offline, p.Info})
			}
		}
		b.addJSON("cluster/nodes.json", bundledCluster(&r.View.Cluster), nil)
		b.addJSON("cluster/partitions.json", partitions, nil)
	} else if r.Unreachable == nil {
		b.miss("cluster/partitions.json", errors.New("no node returned the metadata; see doctor.txt"))
	}
	for _, n := range r.Nodes {
		dir := fmt.Sprintf("nodes/%d/", n.ID)
		if n.ClusterErr != nil && errors.Is(n.DebugErr, n.ClusterErr) { // nothing could be asked
			b.miss(dir, n.ClusterErr)
			continue
		}
		b.addJSON(dir+"cluster.json", bundledCluster(n.Cluster), n.ClusterErr)
		b.addJSON(dir+"status.json", n.Facts, n.FactsErr)
		b.addJSON(dir+"configs.json", n.Configs, n.ConfigsErr)
		b.addJSON(dir+"settings.json", n.Settings, n.SettingsErr)
		for name, text := range map[string][]byte{
			"recent.log": redactLog([]byte(n.Debug.Log), password), "metrics.txt": []byte(n.Debug.Metrics), "stacks.txt": []byte(n.Debug.Goroutines),
		} {
			if len(text) > 0 {
				b.add(dir+name, text, false)
			}
		}
		if n.DebugErr != nil {
			b.miss(dir, fmt.Errorf("log, metrics or stacks: %w", n.DebugErr))
		}
	}
}

// clusterFiles are fetched as the other commands do it, by file name.
var clusterFiles = map[string]func(context.Context, *client.Client) (any, error){
	"quorum":       func(ctx context.Context, c *client.Client) (any, error) { return c.Quorum(ctx) },
	"operation":    func(ctx context.Context, c *client.Client) (any, error) { return c.Operation(ctx) },
	"topics":       func(ctx context.Context, c *client.Client) (any, error) { return c.Describe(ctx) },
	"history":      func(ctx context.Context, c *client.Client) (any, error) { return c.Histories(ctx, "") },
	"transactions": func(ctx context.Context, c *client.Client) (any, error) { return c.Transactions(ctx, false) },
	"users":        func(ctx context.Context, c *client.Client) (any, error) { return c.Accounts(ctx) },
	"quotas": func(ctx context.Context, c *client.Client) (any, error) {
		quotas, err := c.Quotas(ctx)
		return viewQuotas(quotas), err
	},
	"acls": func(ctx context.Context, c *client.Client) (any, error) {
		rules, err := c.AccessRules(ctx, client.AnyRule())
		if errors.Is(err, kerr.SecurityDisabled) { // access.mode is off, the default: nothing is missing
			return viewACLs("disabled", nil), nil
		}
		return viewACLs("", rules), err
	},
	"groups": func(ctx context.Context, c *client.Client) (any, error) {
		listed, err := c.Groups(ctx)
		if len(listed) == 0 { // describing a group would create the offsets topic
			return listed, err
		}
		var names []string
		for _, g := range listed {
			names = append(names, g.Name)
		}
		return c.DescribeGroups(ctx, names...)
	},
}

// collectCluster adds clusterFiles. It prefers the node at address, which has just responded.
func collectCluster(ctx context.Context, a *cli.App, b *bundle, o client.Options, address string) error {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	o.Seeds, o.Timeout, o.Version = []string{address}, a.Timeout, cli.BuildVersion()
	connected, err := client.Connect(ctx, o)
	if err != nil {
		return err
	}
	defer connected.Close()
	c := connected.WithFirstSeed()
	var wg sync.WaitGroup
	for name, fetch := range clusterFiles {
		name := "cluster/" + name + ".json"
		wg.Go(func() {
			value, err := fetch(ctx, c.WithGaps(func(g client.Gap) { b.miss(name, fmt.Errorf("%s: %w", g.What, g.Err)) }))
			b.addJSON(name, value, err)
		})
	}
	wg.Wait()
	return nil
}

// collectLocalNode adds the configuration, the readiness and the data directory's listing of the node on this machine.
func collectLocalNode(ctx context.Context, a *cli.App, b *bundle, source *cli.ConfigSource) {
	cfg, sources, err := source.Load(a)
	if err != nil { // its text may quote a secret that was put where a path belongs
		b.miss("local/", errors.New("the configuration cannot be loaded; cordwood config print says why"))
		return
	}
	b.addJSON("local/settings.json", servercmd.ViewSettings(sources.Changed()), nil)
	ready, err := client.Ready(ctx, cfg.HTTP.Bind, cfg.HTTP.TLS.On())
	b.addJSON("local/ready.json", ready, err)
	dir := os.DirFS(cfg.Node.DataDir)
	for _, name := range []string{"meta.properties", "session.json"} { // identities and offsets
		if text, err := fs.ReadFile(dir, name); err != nil {
			b.miss("local/"+name, err)
		} else {
			b.add("local/"+name, text, false)
		}
	}
	var listing bytes.Buffer
	err = fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if err != nil {
			fmt.Fprintln(&listing, cli.Visible(err.Error()))
		} else {
			fmt.Fprintf(&listing, "%s %12d %s %s\n", info.Mode(), info.Size(), info.ModTime().UTC().Format(time.RFC3339), cli.Visible(name))
		}
		if listing.Len() > maxTextBytes {
			return fs.SkipAll
		}
		return ctx.Err()
	})
	b.add("local/files.txt", listing.Bytes(), err != nil || listing.Len() > maxTextBytes)
}

// collectLog adds the end of the i-th log that the user has named.
func collectLog(ctx context.Context, a *cli.App, b *bundle, i int, path, password string) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	name := fmt.Sprintf("logs/%d-%s.log", i+1, unsafeInFileName.ReplaceAllString(strings.TrimSuffix(filepath.Base(path), ".log"), "_"))
	if path == "-" {
		name = fmt.Sprintf("logs/%d-stdin.log", i+1)
	}
	text, truncated, err := readLogTail(ctx, path, a.In)
	if err != nil {
		b.miss(name, err)
	}
	if len(text) > 0 {
		b.add(name, redactLog(text, password), truncated)
	}
}

var unsafeInFileName = regexp.MustCompile(`[^\w.-]`)
