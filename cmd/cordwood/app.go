package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cordwood/transport/client"
)

// brokersVariable is the environment variable for --brokers.
const brokersVariable = "CORDWOOD_BROKERS"

// defaultBrokers are where nodes listen for clients on this machine: one with the default configuration, and the three of the demo,
// configs/local and docker-compose.yml.
var defaultBrokers = []string{"localhost:19092", "localhost:29092", "localhost:31092"}

// outputFormats are the values of --output.
var outputFormats = []string{"table", "wide", "json", "yaml", "name", "help"}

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

	seedsReported sync.Map    // addresses that noteSeed has reported
	barShown      atomic.Bool // a progress bar is on the current line of standard error

	parentPipe int // file descriptor of a pipe; the process ends at once when its other end is closed
}

// registerFlags adds the flags that all commands have.
func (a *app) registerFlags(f *pflag.FlagSet) {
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
	if !slices.Contains(outputFormats, a.output) {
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

// note writes a line on standard error, unless -q.
func (a *app) note(format string, args ...any) {
	if a.quiet {
		return
	}
	line := visible(fmt.Sprintf(format, args...))
	if a.barShown.Load() {
		line = eraseLine + line
	}
	fmt.Fprintln(a.err, line)
}
