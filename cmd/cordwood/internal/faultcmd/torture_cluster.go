package faultcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/integration/torture"
)

// tortureCluster is the cluster under test and the directory that holds its logs and data.
type tortureCluster struct {
	torture.Place
	session time.Duration // the nodes' session timeout; 0 if unknown
	dir     string        // empty with --bootstrap
	remove  func() error  // deletes dir, unless --keep is set
	started bool          // false: there are no logs to keep

	registries []string // URLs, with --registry
}

func newTortureCluster(ctx context.Context, a *cli.App, o *tortureOptions) (*tortureCluster, error) {
	if len(o.bootstrap) > 0 {
		opts, err := a.ClientOptions(ctx)
		if err != nil {
			return nil, err
		}
		return &tortureCluster{Place: torture.NewExisting(o.bootstrap, opts.Security, o.commands, o.keep)}, nil
	}
	binary, err := os.Executable()
	if err != nil {
		return nil, err
	}
	clearStale(a, os.TempDir())
	c := &tortureCluster{session: torture.Session}
	if c.dir, c.remove, err = makeDemoDir(os.TempDir(), o.keep); err != nil {
		return nil, err
	}
	if o.keep {
		a.Note("data of the nodes: %s", c.dir)
	}
	if o.compose != "" {
		c.Place, err = tortureCompose(ctx, a, o, binary, c.dir)
	} else {
		c.Place, err = torture.NewProcesses(torture.ProcessOptions{Binary: binary, Dir: c.dir, Nodes: o.nodes, Seed: o.seed, Secured: o.secured,
			FollowerReads: o.followerReads, Racks: o.racks, RoundTrip: o.roundTrip, Tiered: o.tiered, SmallWAL: true, Registry: o.registry,
			SmallFetches: o.smallFetches})
	}
	if err != nil {
		return nil, errors.Join(err, c.remove())
	}
	if local, ok := c.Place.(*torture.Processes); ok {
		c.registries = local.RegistryURLs()
	}
	return c, nil
}

// Start implements torture.Place.
func (c *tortureCluster) Start(ctx context.Context) error {
	c.started = true
	return c.Place.Start(ctx)
}

// close stops the cluster. If the run or the shutdown failed, it keeps the directory and prints its path, even with --quiet: the same
// seed may not fail again.
func (c *tortureCluster) close(failed bool, stderr io.Writer) (err error) {
	if compose, ok := c.Place.(*torture.Compose); ok && failed && c.started {
		err = compose.SaveLogs()
	}
	err = errors.Join(err, c.Close())
	switch {
	case c.dir == "":
		return err
	case !c.started || !failed && err == nil:
		return errors.Join(err, c.remove())
	}
	_, _ = fmt.Fprintf(stderr, "logs and data of the failed run: %s\n", c.dir)
	// With its owner file, the next run would remove the directory as stale.
	return errors.Join(err, os.RemoveAll(filepath.Join(c.dir, DemoOwner)))
}
