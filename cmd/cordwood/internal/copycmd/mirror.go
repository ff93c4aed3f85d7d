package copycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/mirror"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// The limits of --interval. A slower copier would count as silent.
const minMirrorInterval, maxMirrorInterval = 100 * time.Millisecond, 20 * time.Second

// NewMirrorCommand returns the mirror command.
func NewMirrorCommand(a *cli.App) *cobra.Command {
	return cli.Group("mirror", "Copy topics from Kafka or Cordwood at the same offsets, to migrate or as a standby", []string{"mirrors"},
		newMirrorCreate(a),
		newMirrorRun(a),
		newMirrorStatus(a),
		newMirrorVerify(a),
		newMirrorPromote(a),
		newMirrorFailover(a),
		newMirrorResume(a),
		newMirrorDelete(a),
	)
}

// mirrorFailure adds the exit code to an error.
func mirrorFailure(err error) error {
	if _, decided := errors.AsType[*cli.Failure](err); !decided && (errors.Is(err, logcopy.ErrRefused) || errors.Is(err, metadata.ErrLevel)) {
		return &cli.Failure{Code: cli.ExitRefused, Err: err}
	}
	return err
}

// showOnce is show for a command that must not be repeated.
func showOnce(ctx context.Context, a *cli.App, run func(context.Context) (cli.View, error)) error {
	if a.Watch > 0 {
		return cli.Usage("of the mirror commands, only status supports --watch")
	}
	return a.Show(ctx, nil, run)
}

func newMirrorRun(a *cli.App) *cobra.Command {
	var source sourceFlags
	var opt mirror.RunOptions
	var rate string
	cmd := &cobra.Command{Use: "run NAME", Short: "Copy records, group offsets, configs and ACLs until stopped",
		Long: "Run the copier of a mirror, under a supervisor. It keeps no state, and takes over from any earlier copier, which then exits " +
			"with 7. SIGINT and SIGTERM end it with 0.",
		Example: "  cordwood mirror run old --rate 50MiB", Args: cli.Takes(1, 1, "the name of a mirror"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if opt.Interval < minMirrorInterval || opt.Interval > maxMirrorInterval {
				return cli.Usage(fmt.Sprintf("--interval must be from %s to %s", minMirrorInterval, maxMirrorInterval))
			}
			if opt.Rate, err = byteRate(rate); err != nil {
				return err
			}
			opt.Log = func(format string, args ...any) {
				_, _ = fmt.Fprintln(a.Err, time.Now().UTC().Format(time.RFC3339), cli.Visible(fmt.Sprintf(format, args...)))
			}
			if opt.Progress = opt.Log; a.Quiet {
				opt.Progress = func(string, ...any) {}
			}
			err = showOnce(cmd.Context(), a, func(ctx context.Context) (cli.View, error) {
				return withLink(ctx, a, &source, args[0], func(l *mirror.Link) (cli.View, error) { return nil, l.Run(ctx, opt) })
			})
			if cmd.Context().Err() != nil {
				return nil //nolint:nilerr // a signal is how a copier is meant to end
			}
			return err
		}}
	cmd.Flags().StringVar(&rate, "rate", "", "Limit in bytes per second, such as 50MiB")
	cmd.Flags().DurationVar(&opt.Interval, "interval", 5*time.Second, "How often topics and group offsets are read, and the lag is reported")
	return source.register(cmd)
}

// mirrorChangeView is the result of a command that only changes the mirror's state.
type mirrorChangeView struct {
	APIVersion string `json:"apiVersion"`
	Name       string `json:"name"`
	Result     string `json:"result"`
}

func (v *mirrorChangeView) Table(w io.Writer, _ bool) {
	_, _ = fmt.Fprintf(w, "mirror %s: %s\n", v.Name, v.Result)
}
func (v *mirrorChangeView) Names() []string { return []string{v.Name} }

// changeMirror sends a request. result describes its effect, given the state before it.
func changeMirror(ctx context.Context, a *cli.App, name string, q client.MirrorRequest, result func(*client.MirrorState) string) error {
	return showOnce(ctx, a, func(ctx context.Context) (cli.View, error) {
		return withTarget(ctx, a, name, func(l *mirror.Link) (cli.View, error) {
			if _, err := l.Change(ctx, q); err != nil {
				return nil, err
			}
			return &mirrorChangeView{cli.APIVersion, name, result(l.State)}, nil
		})
	})
}

func newMirrorResume(a *cli.App) *cobra.Command {
	resume := &metadata.ResumeMirror{}
	cmd := a.Shaped(&cobra.Command{Use: "resume NAME TOPIC", Short: "Continue copying the stopped partitions of a topic",
		Long: "Continue copying the stopped partitions of a topic. One that has missed records needs --accept-loss, and one that has " +
			"diverged cannot be resumed. A partition stops again if the cause remains.",
		Example: "  cordwood mirror resume old orders --accept-loss", Args: cli.Takes(2, 2, "the name of a mirror, and a topic"),
		RunE: func(cmd *cobra.Command, args []string) error {
			resume.Name, resume.Topic, resume.Request = args[0], args[1], mirror.NewRequestID()
			return changeMirror(cmd.Context(), a, args[0], client.MirrorRequest{Resume: resume}, func(before *client.MirrorState) string {
				stopped := func(p metadata.MirrorPartition) bool { return p.Stop != nil }
				if t := before.Topics[args[1]]; t != nil && !slices.ContainsFunc(t.Partitions, stopped) {
					return args[1] + " was not stopped"
				}
				return "resumed " + args[1]
			})
		}}, &mirrorChangeView{})
	cmd.Flags().BoolVar(&resume.AcceptLoss, "accept-loss", false, "Skip the records, tombstones or markers that the source no longer has")
	return cmd
}

func newMirrorDelete(a *cli.App) *cobra.Command {
	return a.Shaped(&cobra.Command{Use: "delete NAME", Aliases: []string{"rm"}, Short: "Delete a mirror that has no read-only topics",
		Long:    "Delete a mirror whose topics are all promoted or deleted. Its topics, group offsets and ACLs stay, and its copier exits.",
		Example: "  cordwood mirror delete old", Args: cli.Takes(1, 1, "the name of a mirror"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q := client.MirrorRequest{Delete: &metadata.DeleteMirror{Name: args[0], Request: mirror.NewRequestID()}}
			return changeMirror(cmd.Context(), a, args[0], q, func(*client.MirrorState) string { return "deleted" })
		}}, &mirrorChangeView{})
}
