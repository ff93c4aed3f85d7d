package containers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/torture/nemesis"
)

// Options configure a Cluster.
type Options struct {
	File    string        // the compose file
	Dir     string        // an empty directory for files of the run; removed if this process is killed
	Session time.Duration // session timeout of the cluster
	Room    int64         // size of each node's volume in bytes; it is in memory
	Reap    []string      // a command line that calls Reap with its last two arguments
}

// Cluster runs the nodes of a compose file in a project of their own. Its methods are safe for concurrent use, except that calls for
// the same node must not overlap.
type Cluster struct {
	d        *docker
	opt      Options
	layout   *layout
	project  string
	nodes    []*member
	edges    *edges
	recovery nemesis.Whole
	reaper   *reaper // nil: nothing was created yet
	cleared  []string
}

// member is a node of a Cluster.
type member struct {
	node
	agent   *agent
	rulesMu sync.Mutex // orders the requests to the agent, so that the last one has the newest rules
	cid     string     // id of the node's container
	helper  string     // id of the helper container
	root    string     // directory of the volume on this machine; empty if inaccessible
	joined  []joined

	mu        sync.Mutex // guards all below
	addresses []string
	down      bool
	paused    bool
}

// New reads the compose file and contacts the Docker engine. It removes what killed runs left behind, and creates nothing. An error
// wraps ErrSetup or ErrEngine.
func New(ctx context.Context, opt Options) (*Cluster, error) {
	if _, err := os.Stat(opt.File); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSetup, err)
	}
	d, err := newDocker(ctx)
	if err != nil {
		return nil, err
	}
	c := &Cluster{d: d, opt: opt, project: fmt.Sprintf("cordwood-torture-%d", os.Getpid())}
	c.edges = &edges{c: c, cut: map[[2]int]bool{}, lose: map[[2]int]int{}}
	if err := c.read(ctx); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrSetup, opt.File, err)
	}
	if c.cleared, err = d.sweepDead(ctx); err != nil {
		return nil, fmt.Errorf("remove what a killed run left behind: %w", err)
	}
	return c, nil
}

// Cleared returns the projects of killed runs that New removed.
func (c *Cluster) Cleared() []string { return c.cleared }

func (c *Cluster) read(ctx context.Context) error {
	out, err := c.d.runCompose(ctx, callTimeout, c.opt.File, c.project, "config")
	if err != nil {
		return err
	}
	if c.layout, err = readLayout([]byte(out)); err != nil {
		return err
	}
	images := map[string]image{}
	for _, name := range c.layout.images() {
		out, err := c.d.run(ctx, "image", "inspect", name)
		if err != nil {
			continue // findNodes reports a missing image if a node needs it
		}
		if images[name], err = decodeImage([]byte(out)); err != nil {
			return err
		}
	}
	return c.layout.findNodes(images)
}

// Bootstrap returns the addresses for clients.
func (c *Cluster) Bootstrap() (out []string) {
	for _, n := range c.nodes {
		out = append(out, n.at())
	}
	return out
}

func (n *member) at() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(n.host)) }

// Size returns the number of nodes.
func (c *Cluster) Size() int { return len(c.layout.nodes) }

func (c *Cluster) node(id int) *member {
	for _, n := range c.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

const upTimeout = 50 * time.Second

// Up creates and starts all containers, and returns when every node serves clients.
func (c *Cluster) Up(ctx context.Context) error {
	ports, err := harness.FreePorts(len(c.layout.nodes))
	if err != nil {
		return err
	}
	for i := range c.layout.nodes {
		c.layout.nodes[i].host = ports[i]
	}
	text, err := c.layout.generate(generateOptions{
		project: c.project, owner: currentOwner().String(), volumeBytes: c.opt.Room,
		settings: map[string]string{
			"dev_mode": "true", "cluster.session_timeout": c.opt.Session.String(), "storage.segment_bytes": "1MiB",
			"storage.disk_stop": diskStop, "storage.reserve_file": reserveFile, "log.format": "json", "log.level": "info",
			"storage.compaction_interval": "500ms", "storage.retention_check_interval": "500ms",
		},
	})
	if err != nil {
		return err
	}
	file := filepath.Join(c.opt.Dir, "compose.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	if c.reaper, err = startReaper(c.opt.Reap, c.project, c.opt.Dir); err != nil {
		return err
	}
	if _, err := c.d.runCompose(ctx, upTimeout, file, c.project, "up", "-d"); err != nil {
		return fmt.Errorf("start the containers: %w", err)
	}
	if err := c.find(ctx); err != nil {
		return err
	}
	for _, n := range c.nodes {
		if err := c.WaitReady(ctx, n.id); err != nil {
			return err
		}
	}
	return nil
}

// Storage settings that fit a node's small volume.
const (
	diskStop    = "16MiB"
	reserveFile = "8MiB"
)

// find looks up the containers, their addresses and their volumes.
func (c *Cluster) find(ctx context.Context) error {
	out, err := c.d.run(ctx, "ps", "-aq", "--no-trunc", "--filter", "label="+projectLabel+"="+c.project)
	if err != nil {
		return err
	}
	text, err := c.d.run(ctx, append([]string{"inspect"}, lines(out)...)...)
	if err != nil {
		return err
	}
	all, err := decodeContainers([]byte(text))
	if err != nil {
		return err
	}
	by := map[string]*container{}
	for i := range all {
		by[all[i].Config.Labels[serviceLabel]] = &all[i]
	}
	for _, n := range c.layout.nodes {
		helper, own := by[n.service], by[n.service+nodeSuffix]
		if helper == nil || own == nil {
			return fmt.Errorf("service %s has no container", n.service)
		}
		m := &member{node: n, cid: own.ID, helper: helper.ID}
		m.agent = &agent{line: append([]string{"docker", "exec", "-i", "-u", "0:0", helper.ID}, append(n.program, "torture", "agent")...)}
		m.updateAddresses(helper)
		for _, name := range helper.networks() {
			m.joined = append(m.joined, joined{name, helper.NetworkSettings.Networks[name].Aliases})
		}
		if m.root, err = c.root(ctx, helper.volume(n.target)); err != nil {
			return err
		}
		c.nodes = append(c.nodes, m)
	}
	return nil
}

func (n *member) updateAddresses(helper *container) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addresses = helper.addresses()
}

func (n *member) addressesNow() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.addresses
}

// root returns the directory of a volume on this machine, or "" if it is on another machine or not writable.
func (c *Cluster) root(ctx context.Context, volume string) (string, error) {
	if volume == "" {
		return "", errors.New("a node's volume is not mounted")
	}
	out, err := c.d.run(ctx, "volume", "inspect", "-f", "{{.Mountpoint}}", volume)
	if err != nil {
		return "", err
	}
	dir := strings.TrimSpace(out)
	if !writable(filepath.Join(dir, bootName)) { // the helper has created this file
		return "", nil
	}
	return dir, nil
}

func writable(name string) bool {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return false
	}
	return f.Close() == nil
}

// closeTimeout bounds Close.
const closeTimeout = 3 * time.Minute

// Close removes everything that Up created, in whatever state it is.
func (c *Cluster) Close() error {
	if c.reaper == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	var errs []error
	for _, n := range c.nodes {
		errs = append(errs, n.agent.Close())
	}
	err := c.d.clear(ctx, c.project, 1)
	errs = append(errs, err, c.reaper.end(err == nil))
	c.reaper = nil
	return errors.Join(errs...)
}
