package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"cordwood/transport/client"
)

// brokersVariable is the environment variable for --brokers.
const brokersVariable = "CORDWOOD_BROKERS"

// defaultBrokers are where nodes listen for clients on this machine: one with the default configuration, and the three of the demo,
// configs/local and docker-compose.yml.
var defaultBrokers = []string{"localhost:19092", "localhost:29092", "localhost:31092"}

// app holds what all commands share: the streams and the global flags.
type app struct {
	in       io.Reader
	out, err io.Writer
	environ  []string

	brokers []string
	output  string
	timeout time.Duration
	watch   time.Duration
	quiet   bool
	verbose bool
	noColor bool

	login       loginFlags
	global      *pflag.FlagSet // the flags that all commands have
	optionsOnce sync.Once      // guards the next two: see clientOptions
	options     client.Options
	optionsErr  error

	running *cobra.Command // with its args
	args    []string

	seedsReported sync.Map // addresses that noteSeed has reported

	parentPipe int // file descriptor of a pipe; the process ends at once when its other end is closed
}

const exitCodes = `Exit codes:
  0 done                     7 refused by a rule
  1 other error              8 partial success
  2 bad usage or flags       9 configuration invalid
  3 cannot reach any node   10 unhealthy
  4 not found               20 verify: acknowledged data missing
  5 already exists          21 verify: duplicates or reordering only
  6 not authorised         130 interrupted`

func newRoot(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "cordwood",
		Short: "A replicated log database that speaks the Kafka protocol",
		Long: "A replicated log database that speaks the Kafka protocol.\n\n" +
			exitCodes,
		SilenceUsage:  true,
		SilenceErrors: true,
		// So --user before a command is the SASL user, even if the command has a --user of its own.
		TraverseChildren: true,
		Version:          buildVersion(),
		Args:             noSubcommand,
		RunE:             func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("cordwood {{.Version}}\n")
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return usage(err.Error()) })
	f := root.PersistentFlags()
	a.global = f
	f.StringSliceVarP(&a.brokers, "brokers", "b", a.defaultBrokers(),
		"Addresses of nodes, host:port; each is tried. Alias: --bootstrap-server ("+brokersVariable+")")
	f.StringVarP(&a.output, "output", "o", "table", "Output: table, wide, json, yaml, name, or help for the shape of json")
	f.DurationVar(&a.timeout, "timeout", 10*time.Second, "Time limit for requests, including retries")
	f.DurationVar(&a.watch, "watch", 0, "Repeat every 2s, or at another interval (--watch=5s)")
	f.Lookup("watch").NoOptDefVal = "2s"
	f.BoolVarP(&a.quiet, "quiet", "q", false, "No progress or hints on standard error")
	f.BoolVarP(&a.verbose, "verbose", "v", false, "Log every request and connection on standard error")
	f.BoolVar(&a.noColor, "no-color", false, "No colour (NO_COLOR)")
	a.login.register(f)
	f.IntVar(&a.parentPipe, "leash", 0, "File descriptor of a pipe; the process ends at once when its other end is closed")
	_ = f.MarkHidden("leash")
	root.AddCommand(
		newTopicCommand(a), newPartitionCommand(a), newGroupCommand(a), newTxnCommand(a), newClusterCommand(a), newNodeCommand(a),
		newUserCommand(a), newACLCommand(a), newQuotaCommand(a), newProfileCommand(a), newAuditCommand(a),
		newBackupCommand(a), newMirrorCommand(a),
		newProduceCommand(a), newConsumeCommand(a), newVerifyCommand(a), newBenchCommand(a),
		newServeCommand(a), newDemoCommand(a), newTortureCommand(a),
		newConfigCommand(a), newCertCommand(a), newHealthCommand(a), newErrorsCommand(a), newVersionCommand(a), newLogCommand(a),
		newDevCommand(a), newDevGuardCommand(a), newFaultCommand(a),
		newDocsCommand(a),
		newDoctorCommand(a), newDebugCommand(a),
	)
	acceptKafkaFlags(root)
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		a.running, a.args = cmd, args
		if a.parentPipe > 0 {
			go exitWithParent(a.parentPipe)
		}
		return a.checkFlags(cmd)
	}
	return root
}

func (a *app) defaultBrokers() []string {
	if list := splitBrokers(a.variable(brokersVariable)); len(list) > 0 {
		return list
	}
	return defaultBrokers
}

// splitBrokers parses comma-separated addresses. Like Kafka's clients, it ignores white space and a prefix such as PLAINTEXT://.
func splitBrokers(lists ...string) []string {
	addresses := strings.Fields(strings.ReplaceAll(strings.Join(lists, " "), ",", " "))
	for i := range addresses {
		if _, address, ok := strings.Cut(addresses[i], "://"); ok {
			addresses[i] = address
		}
	}
	return addresses
}

func (a *app) checkFlags(cmd *cobra.Command) error {
	switch a.output {
	case "table", "wide", "json", "yaml", "name", "help":
	default:
		return usage(fmt.Sprintf("-o %s: write table, wide, json, yaml, name or help", a.output))
	}
	if a.timeout <= 0 {
		return usage("--timeout must be more than 0s")
	}
	if cmd.Flags().Changed("watch") && a.watch < 100*time.Millisecond {
		return usage("--watch must be at least 100ms")
	}
	for _, b := range a.brokers {
		if strings.TrimSpace(b) == "" {
			return usage("--brokers: an address is empty")
		}
	}
	return nil
}

// group returns a command that only holds subcommands.
func group(use, short string, aliases []string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Aliases: aliases, Args: noSubcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	c.AddCommand(commands...)
	return c
}

// noSubcommand suggests the nearest command for one that does not exist.
func noSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	f := usage(fmt.Sprintf("unknown command %q for %q", args[0], cmd.CommandPath()))
	cmd.SuggestionsMinimumDistance = 2
	if s := cmd.SuggestionsFor(args[0]); len(s) > 0 {
		f.hint = "did you mean " + cmd.CommandPath() + " " + s[0] + "?"
	} else {
		f.hint = "see " + cmd.CommandPath() + " --help"
	}
	return f
}

// shaped makes a command respond to -o help with the shape of its JSON, without arguments and without a cluster.
func (a *app) shaped(cmd *cobra.Command, shape any) *cobra.Command {
	return a.shapedBy(cmd, func() any { return shape })
}

// shapedBy is shaped for a command whose flags choose the shape.
func (a *app) shapedBy(cmd *cobra.Command, shape func() any) *cobra.Command {
	takes, run := cmd.Args, cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if a.output == "help" && len(args) == 0 {
			return nil
		}
		return takes(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if a.output == "help" {
			return writeShape(a.out, shape())
		}
		return run(cmd, args)
	}
	return cmd
}

// takes validates the number of arguments; maxArgs -1 is unlimited. what describes them in the error.
func takes(minArgs, maxArgs int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < minArgs || maxArgs >= 0 && len(args) > maxArgs {
			f := usage(fmt.Sprintf("%s takes %s", cmd.CommandPath(), what))
			f.hint = cmd.UseLine()
			return f
		}
		return nil
	}
}

// note writes a line on standard error, unless -q.
func (a *app) note(format string, args ...any) {
	if !a.quiet {
		fmt.Fprintln(a.err, visible(fmt.Sprintf(format, args...)))
	}
}

// terminal reports whether w is a terminal.
func terminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// confirm prompts before an irreversible action. Without a terminal it requires --yes.
func (a *app) confirm(ctx context.Context, yes bool, what string) error {
	if yes {
		return nil
	}
	what = visible(what)
	if !terminal(a.in) {
		return usage(what + " needs --yes: standard input is not a terminal")
	}
	fmt.Fprintf(a.err, "%s. Continue? [y/N] ", what)
	switch answer, err := a.readLine(ctx); {
	case err != nil:
		return err
	case strings.EqualFold(answer, "y"), strings.EqualFold(answer, "yes"):
		return nil
	}
	return &failure{code: exitUsage, err: errNotConfirmed}
}

// readLine reads a line that the user types, until ctx ends.
func (a *app) readLine(ctx context.Context) (string, error) {
	line := make(chan string, 1)
	go func() { // ends with the process: a read of a terminal cannot be interrupted
		s, err := bufio.NewReader(a.in).ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			s = ""
		}
		line <- strings.TrimSpace(s)
	}()
	select {
	case s := <-line:
		return s, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
