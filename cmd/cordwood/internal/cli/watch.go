package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"cordwood/transport/client"
)

// event is one change that cluster watch saw.
type event struct {
	APIVersion  string `json:"apiVersion"`
	Time        string `json:"time"`
	Event       string `json:"event"` // node, controller, topic, leader or isr
	Subject     string `json:"subject"`
	From        string `json:"from"`
	To          string `json:"to"`
	LeaderEpoch *int32 `json:"leaderEpoch,omitempty"`
	// Unavailable is how long a partition was seen without a leader.
	Unavailable *float64 `json:"unavailableSeconds,omitempty"`
}

func (e event) line() string {
	s := fmt.Sprintf("%-22s %s %s → %s", e.Subject, e.Event, e.From, e.To)
	if e.LeaderEpoch != nil {
		s += fmt.Sprintf("  (epoch %d)", *e.LeaderEpoch)
	}
	if e.Unavailable != nil {
		s += fmt.Sprintf("   unavailable for %.2fs", *e.Unavailable)
	}
	return s
}

// snapshot is what cluster watch compares.
type snapshot struct {
	at         time.Time
	controller int32
	nodes      map[int32]string            // states
	partitions map[string]client.Partition // by topic/partition
}

func snapshotOf(v *client.View, at time.Time) *snapshot {
	s := &snapshot{at: at, controller: v.Controller, nodes: map[int32]string{}, partitions: map[string]client.Partition{}}
	for _, n := range v.Nodes {
		s.nodes[n.ID] = n.State
	}
	for _, t := range v.Topics {
		for _, p := range t.Partitions {
			s.partitions[p.String()] = p
		}
	}
	return s
}

// watcher turns snapshots into events.
type watcher struct {
	last       *snapshot
	leaderless map[string]time.Time
}

// next compares with the previous snapshot. The first has no events.
func (w *watcher) next(s *snapshot) []event {
	last := w.last
	w.last = s
	if last == nil {
		w.leaderless = map[string]time.Time{}
		for name, p := range s.partitions {
			if p.Leader < 0 {
				w.leaderless[name] = s.at
			}
		}
		return nil
	}
	var out []event
	add := func(kind, subject, from, to string) *event {
		at := s.at.Format(TimeLayout)
		out = append(out, event{APIVersion: APIVersion, Time: at, Event: kind, Subject: subject, From: from, To: to})
		return &out[len(out)-1]
	}
	if last.controller != s.controller {
		add("controller", "cluster", NodeName(last.controller), NodeName(s.controller))
	}
	for _, id := range keysOf(last.nodes, s.nodes) {
		if a, b := last.nodes[id], s.nodes[id]; a != b {
			add("node", "node "+strconv.Itoa(int(id)), Dash(a), Dash(b))
		}
	}
	for _, name := range keysOf(last.partitions, s.partitions) {
		a, before := last.partitions[name]
		b, now := s.partitions[name]
		switch {
		case !now:
			add("topic", name, "there", "deleted")
			delete(w.leaderless, name)
			continue
		case !before:
			add("topic", name, "-", "created")
			continue
		}
		if a.Leader != b.Leader || a.LeaderEpoch != b.LeaderEpoch {
			e := add("leader", name, NodeName(a.Leader), NodeName(b.Leader))
			e.LeaderEpoch = &b.LeaderEpoch
			if b.Leader < 0 {
				if _, ok := w.leaderless[name]; !ok {
					w.leaderless[name] = s.at
				}
			} else if since, ok := w.leaderless[name]; ok {
				gap := s.at.Sub(since).Seconds()
				e.Unavailable = &gap
				delete(w.leaderless, name)
			}
		}
		if !slices.Equal(a.ISR, b.ISR) {
			add("isr", name, client.IDList(a.ISR), client.IDList(b.ISR))
		}
	}
	return out
}

// keysOf lists the keys of both maps in order.
func keysOf[K int32 | string, V any](a, b map[K]V) []K {
	var out []K
	for k := range a {
		out = append(out, k)
	}
	for k := range b {
		if _, ok := a[k]; !ok {
			out = append(out, k)
		}
	}
	slices.Sort(out)
	return out
}

// NewWatchCommand returns the watch command.
func NewWatchCommand(a *App) *cobra.Command {
	var interval time.Duration
	cmd := &cobra.Command{Use: "watch", Short: "Print changes of nodes, leaders and in-sync replicas as they happen",
		Args: Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.Output == "help" {
				return WriteShape(a.Out, event{})
			}
			if interval < 10*time.Millisecond {
				return Usage("--interval must be at least 10ms")
			}
			return a.watchCluster(cmd.Context(), interval)
		}}
	cmd.Flags().DurationVar(&interval, "interval", 250*time.Millisecond, "Time between two checks")
	return cmd
}

func (a *App) watchCluster(ctx context.Context, interval time.Duration) error {
	c, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	var w watcher
	lost := false
	for first := true; ; first = false {
		s, err := a.snapshot(ctx, c)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && first:
			return err
		case err != nil:
			if !lost {
				a.Note("no response: %s", Describe(err))
			}
			lost = true
		default:
			if lost {
				a.Note("the cluster responds again")
			}
			lost = false
			if first {
				a.Note("watching %s and %s; press ctrl-c to stop", Count(len(s.nodes), "node"), Count(len(s.partitions), "partition"))
			}
			for _, e := range w.next(s) {
				if err := a.printEvent(e, s.at); err != nil {
					return err
				}
			}
		}
		if !client.Pause(ctx, interval) {
			return ctx.Err()
		}
	}
}

func (a *App) snapshot(ctx context.Context, c *client.Client) (*snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	v, err := c.View(ctx)
	if err != nil {
		return nil, err
	}
	return snapshotOf(v, time.Now()), nil
}

func (a *App) printEvent(e event, at time.Time) error {
	if a.Output == "json" {
		return WriteJSON(a.Out, e, true)
	}
	if a.Output == "yaml" {
		return WriteYAML(a.Out, []event{e})
	}
	_, err := fmt.Fprintf(a.Out, "%s  %s\n", at.Format("15:04:05.000Z07:00"), e.line())
	return err
}
