package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// NewPartitionCommand returns the partition command.
func NewPartitionCommand(a *cli.App) *cobra.Command {
	return cli.Group("partition", "Move partitions, elect leaders, show history", []string{"partitions"},
		newPartitionMove(a), newPartitionElect(a), newPartitionElectAll(a), newPartitionHistory(a), newPartitionGiveUp(a))
}

// moveView is the state of a move.
type moveView struct {
	APIVersion string            `json:"apiVersion"`
	Topic      string            `json:"topic"`
	Partition  int32             `json:"partition"`
	Status     string            `json:"status"`             // moving, done, cancelled, or unchanged
	Replicas   []int32           `json:"replicas"`           // current assignment
	Target     []int32           `json:"target"`             // empty without a reassignment
	Progress   []client.Progress `json:"progress"`           // of the replicas that are being added
	WaitsFor   string            `json:"waitsFor,omitempty"` // what a move needs before it can go on
}

func (v *moveView) Table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "PARTITION\tSTATUS\tREPLICAS\tTARGET\tBEHIND")
	behind := "-"
	for i, p := range v.Progress {
		if i == 0 {
			behind = ""
		} else {
			behind += ", "
		}
		behind += fmt.Sprintf("%d: %s", p.ID, cli.IntOrDash(p.Behind)) + pauseNote(p)
	}
	fmt.Fprintf(w, "%s/%d\t%s\t%s\t%s\t%s\n", v.Topic, v.Partition, v.Status, client.IDList(v.Replicas), client.IDList(v.Target), behind)
	if v.WaitsFor != "" {
		fmt.Fprintf(w, "\nThe move waits for %s.\n", v.WaitsFor)
	}
}

func pauseNote(p client.Progress) string {
	if p.Paused {
		return " (paused: too little free disk space)"
	}
	return ""
}

func (v *moveView) Names() []string { return []string{fmt.Sprintf("%s/%d", v.Topic, v.Partition)} }

// moveOptions are the flags of partition move.
type moveOptions struct {
	topic     string
	partition int32
	to        []int32
	cancel    bool
	wait      bool
	waitFor   time.Duration
	force     bool
	throttle  string // empty without the flag
}

func newPartitionMove(a *cli.App) *cobra.Command {
	var o moveOptions
	var to string
	cmd := &cobra.Command{Use: "move TOPIC/PARTITION", Short: "Reassign a partition to other nodes, or cancel a reassignment",
		Args: cli.Takes(1, 1, "a partition"),
		Long: "Move a partition to other nodes. The new replicas copy the data first and do not count until then; the old ones\n" +
			"leave once the new ones hold everything. --cancel stops a move at any point. Without --to and --cancel the command\n" +
			"shows the move in progress. Another --to redirects it.",
		Example: "  cordwood partition move orders/0 --to 1,2,4 --wait\n  cordwood partition move orders/0 --cancel",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.topic, o.partition, err = cli.PartitionArg(args[0], false); err != nil {
				return err
			}
			if o.to, err = cli.NodeList("--to", to); err != nil {
				return err
			}
			if o.cancel && len(o.to) > 0 {
				return cli.Usage("--cancel and --to exclude each other")
			}
			if o.throttle != "" && len(o.to) == 0 {
				return cli.Usage("--throttle needs --to")
			}
			return move(cmd.Context(), a, &o)
		}}
	f := cmd.Flags()
	f.StringVar(&to, "to", "", "New replicas, the preferred leader first, such as 1,2,4")
	f.StringVar(&o.throttle, "throttle", "", "Bytes per second that each node may send, and receive, for the copy; or off, as by default")
	f.BoolVar(&o.cancel, "cancel", false, "Cancel the move in progress")
	f.BoolVar(&o.wait, "wait", false, "Wait until the move is done, and report its progress")
	f.DurationVar(&o.waitFor, "wait-for", 10*time.Minute, "How long --wait waits")
	f.BoolVar(&o.force, "force", false, "Allow what is refused by default: two replicas under the quorum rule")
	return a.Shaped(cmd, &moveView{})
}

func move(ctx context.Context, a *cli.App, o *moveOptions) error {
	return a.Show(ctx, &moveView{}, func(ctx context.Context) (v cli.View, err error) {
		err = a.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
			if o.cancel || len(o.to) > 0 {
				if err := o.reassign(ctx, c); err != nil {
					return err
				}
			}
			m, err := awaitMoveStatus(ctx, c, o)
			if err == nil {
				v = m
			}
			return err
		})
		if err != nil || !o.wait || a.Watch > 0 {
			return v, err
		}
		return waitForMove(ctx, a, o)
	})
}

// reassign starts, redirects or cancels the move.
func (o *moveOptions) reassign(ctx context.Context, c *client.Client) error {
	to, opt := map[int32][]int32{o.partition: o.to}, client.ChangeOptions{Force: o.force}
	if o.throttle == "" {
		return c.Reassign(ctx, o.topic, to, opt)
	}
	rate, err := cli.ParseThrottle("--throttle", o.throttle)
	if err != nil {
		return err
	}
	err = c.ReassignThrottled(ctx, o.topic, to, rate, opt)
	if errors.Is(err, client.ErrNoThrottle) {
		return &cli.Failure{Code: cli.ExitRefused, Err: err}
	}
	return err
}

// waitForMove waits until the reassignment ends, and shows the progress.
func waitForMove(ctx context.Context, a *cli.App, o *moveOptions) (cli.View, error) {
	ctx, cancel := context.WithTimeout(ctx, o.waitFor)
	defer cancel()
	c, err := a.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	progress := a.NewProgress(time.Second)
	defer progress.Clear()
	var behind cli.Countdown
	for {
		v, err := awaitMoveStatus(ctx, c, o)
		switch {
		case err == nil && v.Status == "unchanged" && len(o.to) > 0:
			return v, cli.NewFailure(cli.ExitRefused, "%s/%d did not move: its replicas are %s; the move was cancelled or redirected",
				o.topic, o.partition, client.IDList(v.Replicas))
		case err == nil && len(v.Target) == 0:
			return v, nil
		case err != nil:
			return nil, err
		}
		progress.Update(v.progress(&behind))
		if !client.Pause(ctx, cli.RetryInterval) {
			return v, cli.NewFailure(cli.ExitUnreachable, "%s/%d is still moving to %s after %s; the move continues, and waits for %s",
				o.topic, o.partition, client.IDList(v.Target), o.waitFor, cmp.Or(v.WaitsFor, "its last step"))
		}
	}
}

// progress describes how far the new replicas are behind.
func (v *moveView) progress(behind *cli.Countdown) (fraction float64, text string) {
	var total int64
	var replicas []string
	for _, p := range v.Progress {
		total += p.Behind
		replicas = append(replicas, fmt.Sprintf("%s/%d: node %d is %s records behind%s",
			v.Topic, v.Partition, p.ID, cli.IntOrDash(p.Behind), pauseNote(p)))
	}
	text = strings.Join(replicas, "; ")
	if slices.ContainsFunc(v.Progress, func(p client.Progress) bool { return p.Behind < 0 }) {
		return cli.UnknownFraction, text
	}
	return behind.Fraction(total), text
}

// awaitMoveStatus retries moveStatus briefly, because the responding node may not have applied the change yet.
func awaitMoveStatus(ctx context.Context, c *client.Client, o *moveOptions) (*moveView, error) {
	for deadline := time.Now().Add(cli.PropagationTimeout); ; {
		v, err := moveStatus(ctx, c, o)
		if err != nil || !v.predates(o) || time.Now().After(deadline) || !client.Pause(ctx, cli.RetryInterval) {
			return v, err
		}
	}
}

// predates reports whether the view does not show the requested move, redirect or cancellation yet.
func (v *moveView) predates(o *moveOptions) bool {
	if o.cancel {
		return v.Status == "moving"
	}
	return len(o.to) > 0 && v.Status != "done" && !slices.Equal(v.Target, o.to)
}

// moveStatus returns the state of a move.
func moveStatus(ctx context.Context, c *client.Client, o *moveOptions) (*moveView, error) {
	p, err := c.Partition(ctx, o.topic, o.partition)
	if err != nil {
		return nil, err
	}
	v := &moveView{
		APIVersion: cli.APIVersion, Topic: o.topic, Partition: o.partition, Status: "unchanged",
		Replicas: p.Present(), Target: []int32{}, Progress: []client.Progress{},
	}
	switch {
	case p.Transition == client.Reassignment:
		v.Status, v.Target = "moving", p.Target
		v.Progress = append(v.Progress, c.Progress(ctx, p)...)
		v.WaitsFor = moveWaitsFor(p, v.Progress)
	case o.cancel:
		v.Status = "cancelled"
	case len(o.to) > 0 && slices.Equal(p.Replicas, o.to):
		v.Status = "done"
	}
	return v, nil
}
