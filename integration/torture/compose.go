package torture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"cordwood/integration/torture/containers"
	"cordwood/integration/torture/history"
	"cordwood/integration/torture/nemesis"
	"cordwood/transport/client"
)

// ComposeOptions configure a Compose.
type ComposeOptions struct {
	File     string        // the compose file
	Dir      string        // an empty directory for files of the run
	Duration time.Duration // how long faults are injected; decides the size of the nodes' volumes
	Reap     []string      // a command line that calls containers.Reap with its last two arguments
}

// Compose is the cluster of a compose file, in containers of its own.
type Compose struct {
	*containers.Cluster
	dir string
}

var _ Place = (*Compose)(nil)

// Size of a node's volume, in bytes. It is in memory and small, so that a run can fill it.
const (
	minVolumeBytes       = 256 << 20
	volumeBytesPerMinute = 32 << 20
)

// NewCompose reads the file and starts nothing. An error may wrap containers.ErrSetup or containers.ErrEngine.
func NewCompose(ctx context.Context, opt ComposeOptions) (*Compose, error) {
	c, err := containers.New(ctx, containers.Options{
		File: opt.File, Dir: opt.Dir, Session: Session, Reap: opt.Reap,
		Room: minVolumeBytes + volumeBytesPerMinute*int64(opt.Duration/time.Minute),
	})
	if err != nil {
		return nil, err
	}
	return &Compose{c, opt.Dir}, nil
}

// Start implements Place.
func (c *Compose) Start(ctx context.Context) error { return c.Up(ctx) }

// Made implements Place. The topics are removed with the nodes' volumes.
func (c *Compose) Made([]string) {}

// Renewed implements Place.
func (*Compose) Renewed() int { return 0 }

// Security implements Place.
func (*Compose) Security() client.Security { return client.Security{} }

// Foreign implements Place.
func (c *Compose) Foreign() bool { return false }

// Nemesis implements Place.
func (c *Compose) Nemesis() nemesis.Cluster { return c.Cluster }

// Able implements Place.
func (c *Compose) Able(fault string) error {
	if fault == "slowlink" || fault == "bandwidth" {
		return fmt.Errorf("%w: %s cannot delay traffic between containers", nemesis.ErrCannot, fault)
	}
	return nil
}

// Collect implements Place.
func (c *Compose) Collect(h *history.Header) (collected Remains, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), collectTimeout)
	defer cancel()
	for _, id := range c.Nodes() {
		if err := c.Stop(ctx, id); err != nil {
			return collected, err
		}
	}
	var errs []error
	for _, id := range c.Nodes() {
		data, err := c.Data(ctx, id, c.dir)
		if err != nil {
			return collected, err
		}
		replicas, err := readReplicas(data, id, h)
		collected.addReplicas(replicas)
		errs = append(errs, err)
		log, err := c.Log(ctx, id)
		if err != nil {
			return collected, err
		}
		errs = append(errs, collected.parseLog(strings.NewReader(log), h))
	}
	return collected, errors.Join(errs...)
}

// SaveLogs copies the log of each node into ComposeOptions.Dir. Call it before Close, which removes the containers.
func (c *Compose) SaveLogs() error {
	ctx, cancel := context.WithTimeout(context.Background(), collectTimeout)
	defer cancel()
	var errs []error
	for _, id := range c.Nodes() {
		log, err := c.Log(ctx, id)
		if err == nil {
			err = os.WriteFile(filepath.Join(c.dir, fmt.Sprintf("n%d.log", id)), []byte(log), 0o600)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// collectTimeout bounds Collect, including the clean stop of all nodes.
const collectTimeout = 3 * time.Minute
