package scenarios

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"syscall"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/torture/nemesis"
	"cordwood/transport/client"
)

const (
	// verifyTime is the part at the end of a fault in which it is verified. The slowest check waits a second for a frozen node.
	verifyTime = 1500 * time.Millisecond
	// verifyTimeout bounds a check that has to wait. A fault lasts until it is verified.
	verifyTimeout = 10 * time.Second
	lagProbes     = 5
)

// errMisplaced means that the nodes were not in their roles when the fault was due, so it was not injected.
var errMisplaced = errors.New("the nodes left their roles before the fault")

// errMistimed means that a hiccup did not put the followers behind in time, so no node was killed.
var errMistimed = errors.New("the followers were not behind as planned")

// checkPlacement returns an error unless the fault would hit what it is meant to: the controller and the leader are the nodes with these
// roles, and every variant has all its replicas in sync.
func (c *cluster) checkPlacement(ctx context.Context, s *Scenario) error {
	view, err := c.settledView(ctx)
	if err != nil {
		return err
	}
	return checkRoles(view, s.variants, c.roles[leader].ID, c.roles[controller].ID)
}

func checkRoles(view nemesis.View, variants []variant, leaderID, controllerID int) error {
	if view.Controller != controllerID {
		return fmt.Errorf("the controller is node %d, not node %d", view.Controller, controllerID)
	}
	for _, v := range variants {
		p, ok := partitionOf(view, v.topic())
		switch {
		case !ok:
			return fmt.Errorf("there is no topic %s", v.topic())
		case p.Leader != leaderID:
			return fmt.Errorf("%s is led by node %d, not node %d", v.topic(), p.Leader, leaderID)
		case p.Rule != string(v.rule) || len(p.Replicas) != v.replicas:
			return fmt.Errorf("%s has %d replicas under %s", v.topic(), len(p.Replicas), p.Rule)
		}
	}
	return nil
}

func partitionOf(view nemesis.View, topic string) (nemesis.Partition, bool) {
	i := slices.IndexFunc(view.Partitions, func(p nemesis.Partition) bool { return p.Topic == topic })
	if i < 0 {
		return nemesis.Partition{}, false
	}
	return view.Partitions[i], true
}

// evidence collects observations of a fault, as sentences for the report.
type evidence struct {
	*cluster
	facts    []string
	warnings []string // surprises that leave the comparison fair
}

func (e *evidence) add(r role, format string, args ...any) {
	e.facts = append(e.facts, fmt.Sprintf("node %d (%s) ", e.roles[r].ID, r)+fmt.Sprintf(format, args...))
}

// verifyFault checks that every node is in the state that the scenario asks for, and returns the view at that time.
func (e *evidence) verifyFault(ctx context.Context, s *Scenario) (nemesis.View, error) {
	err := errors.Join(e.verifySlow(ctx, s), e.verifyFrozen(ctx, s), e.verifyKilled(ctx, s))
	if err != nil {
		return nemesis.View{}, err
	}
	if slices.Contains(s.kill, controller) {
		if err := e.verifyNoController(ctx); err != nil {
			return nemesis.View{}, err
		}
	}
	return e.verifyOthers(ctx, s)
}

// verifySlow measures how far slow followers are behind the leader. A probe never underestimates, so one that is shorter than the delay
// proves that the delay is not in force.
func (e *evidence) verifySlow(ctx context.Context, s *Scenario) error {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	for _, r := range s.slow {
		lags := make([]time.Duration, lagProbes)
		for i := range lags {
			lag, err := probeLag(ctx, e.roles[leader], e.roles[r], s.variants[0].topic())
			if err != nil {
				return fmt.Errorf("measure the lag of node %d: %w", e.roles[r].ID, err)
			}
			lags[i] = lag.Truncate(time.Millisecond)
		}
		if slices.Min(lags) < replicationDelay {
			return fmt.Errorf("node %d should be slow, but was only %s behind the leader", e.roles[r].ID, slices.Min(lags))
		}
		e.add(r, "was %s to %s behind the leader", slices.Min(lags), slices.Max(lags))
	}
	return nil
}

// verifyStall waits until a follower with a stalling disk has been at least half a stall behind the leader.
func (e *evidence) verifyStall(ctx context.Context, s *Scenario) error {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	for _, r := range s.stall {
		var lag time.Duration
		for lag < stallLength/2 {
			var err error
			if lag, err = probeLag(ctx, e.roles[leader], e.roles[r], s.variants[0].topic()); err != nil {
				return fmt.Errorf("the disk of node %d should stall, but its log kept up with the leader's: %w", e.roles[r].ID, err)
			}
		}
		e.add(r, "fell %s behind the leader", lag.Truncate(time.Millisecond))
	}
	return nil
}

// probeLag returns the time from just before the leader's next append until the follower's log has it too.
func probeLag(ctx context.Context, leader, follower *harness.Node, topic string) (time.Duration, error) {
	began := time.Now()
	before, err := segmentBytes(leader, topic)
	if err != nil {
		return 0, err
	}
	after, err := awaitSize(ctx, leader, topic, before+1)
	if err != nil {
		return 0, err
	}
	_, err = awaitSize(ctx, follower, topic, after)
	return time.Since(began), err
}

// awaitSize returns the size of a node's log once it is at least atLeast.
func awaitSize(ctx context.Context, n *harness.Node, topic string, atLeast int64) (int64, error) {
	for {
		size, err := segmentBytes(n, topic)
		if err != nil || size >= atLeast {
			return size, err
		}
		if err := harness.Sleep(ctx, 2*time.Millisecond); err != nil {
			return 0, err
		}
	}
}

// verifyBehind waits until the leader has records of every topic that the followers in their hiccup lack. The wait prolongs the
// hiccup, and need not end soon: a producer sends nothing more if the follower already has all the batches that it may have in flight.
func (e *evidence) verifyBehind(ctx context.Context, s *Scenario, frozenAt time.Time) error {
	for _, r := range s.behind {
		for _, v := range s.variants {
			remaining := maxHiccup - time.Since(frozenAt)
			err := poll(ctx, remaining, func(context.Context) error { return checkBehind(e.roles[leader], e.roles[r], v.topic()) })
			if err != nil {
				return fmt.Errorf("%w: %w", errMistimed, err)
			}
		}
		e.add(r, "lacked records of every topic at the kill")
	}
	if frozenFor := time.Since(frozenAt); frozenFor > maxHiccup {
		return fmt.Errorf("%w: they were frozen for %s instead of %s", errMistimed, frozenFor.Round(time.Millisecond), hiccup)
	}
	return nil
}

func checkBehind(leader, follower *harness.Node, topic string) error {
	ahead, err := segmentBytes(leader, topic)
	if err != nil {
		return err
	}
	behind, err := segmentBytes(follower, topic)
	if err == nil && behind >= ahead {
		return fmt.Errorf("node %d should be behind the leader, but has all of %s", follower.ID, topic)
	}
	return err
}

func (e *evidence) verifyFrozen(ctx context.Context, s *Scenario) error {
	for _, r := range s.pause {
		n := e.roles[r]
		if err := dial(ctx, n); err != nil {
			return fmt.Errorf("node %d should be frozen, but accepts no connection: %w", n.ID, err)
		}
		probe, cancel := context.WithTimeout(ctx, time.Second)
		_, err := n.Get(probe, "/livez")
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("node %d should be frozen, but a request to it did not time out", n.ID)
		}
		e.add(r, "accepted connections and did not respond")
	}
	return nil
}

func (e *evidence) verifyKilled(ctx context.Context, s *Scenario) error {
	for _, r := range s.kill {
		n := e.roles[r]
		if n.Running() || !errors.Is(dial(ctx, n), syscall.ECONNREFUSED) {
			return fmt.Errorf("node %d should be down, but does not refuse connections", n.ID)
		}
		if !s.wipe {
			e.add(r, "refused connections")
			continue
		}
		if _, err := os.Stat(n.DataDir()); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("node %d should have lost its disk, but has a data directory", n.ID)
		}
		e.add(r, "refused connections and had no data directory")
	}
	return nil
}

// dial opens and closes a connection to a node's client port.
func dial(ctx context.Context, n *harness.Node) error {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", n.External)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (e *evidence) verifyNoController(ctx context.Context) error {
	err := poll(ctx, verifyTimeout, func(ctx context.Context) error {
		for _, n := range e.Answering() {
			view, err := client.FetchView(ctx, n.External)
			if err != nil {
				return err
			}
			if view.Controller >= 0 {
				return fmt.Errorf("there should be no controller, but node %d names node %d", n.ID, view.Controller)
			}
		}
		return nil
	})
	if err == nil {
		e.facts = append(e.facts, "no running node knew a controller")
	}
	return err
}

// verifyOthers checks that nothing else has failed: the figures would then describe another scenario.
func (e *evidence) verifyOthers(ctx context.Context, s *Scenario) (nemesis.View, error) {
	view, err := e.view(ctx)
	if err != nil {
		return view, err
	}
	for i, n := range e.roles {
		if slices.Contains(s.stopped(), role(i)) {
			continue
		}
		if !n.Running() {
			return view, fmt.Errorf("node %d exited, which is not part of the scenario:\n%s", n.ID, n.LogTail(5))
		}
		if !view.InSession(n.ID) {
			return view, fmt.Errorf("node %d was fenced, which is not part of the scenario", n.ID)
		}
	}
	if len(s.stopped()) == 0 {
		e.facts = append(e.facts, "every node was running and unfenced")
	} else {
		e.facts = append(e.facts, "every other node was running and unfenced")
	}
	switch {
	case slices.Contains(s.kill, controller):
	case view.Controller == e.roles[controller].ID:
		e.facts = append(e.facts, fmt.Sprintf("node %d was still the controller", view.Controller))
	default:
		e.warnings = append(e.warnings, fmt.Sprintf("node %d lost the controller role, which may lengthen the outages", e.roles[controller].ID))
	}
	return view, nil
}
