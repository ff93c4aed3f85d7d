package nemesis

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/integration/internal/wait"
	"cordwood/transport/client"
)

// scrubber is a Changes that can have the nodes read all their logs.
type scrubber interface {
	// scrub returns nil if every replica was read and is intact, perhaps after a repair.
	scrub(ctx context.Context) error
}

func (a Ask) scrub(ctx context.Context) error {
	c, err := client.Connect(ctx, client.Options{Seeds: a.Seeds(), Timeout: changeTimeout})
	if err != nil {
		return err
	}
	defer c.Close()
	nodes, err := c.Scrub(ctx, "", func(int64, int64) {})
	for _, n := range nodes { // raft's files are left to the faults that damage them
		if n.Err != nil {
			return fmt.Errorf("node %d: %w", n.Node, n.Err)
		}
		if n.Damaged > 0 || n.Unread > 0 {
			return fmt.Errorf("node %d has %d damaged and %d unread replicas: %+v", n.Node, n.Damaged, n.Unread,
				n.Findings[:min(1, len(n.Findings))])
		}
	}
	return err
}

// Scrub has a settled cluster repair the segments that faults have damaged, if there are any, and waits until it has settled again. A
// replica that is in sync may still be damaged where nobody has read it.
func (s *Site) Scrub(ctx context.Context) error {
	cluster, ok := s.c.Changes().(scrubber)
	if !ok || !s.unscrubbed.Load() {
		return nil
	}
	err := eventually(ctx, func() error {
		err := cluster.scrub(ctx)
		if errors.Is(err, kerr.UnsupportedVersion) {
			return wait.Final(err)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("scrub: %w", err)
	}
	s.unscrubbed.Store(false)
	return s.c.Settled(ctx)
}
