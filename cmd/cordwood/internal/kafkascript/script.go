// Package kafkascript translates the command lines of Kafka's scripts, such as kafka-topics.sh, and formats their output.
//
// Parse turns a command line into a Command. The caller connects and runs it, so the scripts share authentication, delivery timeouts and
// offset commits with Cordwood's own commands. Every flag either takes effect as in Kafka's tool or is rejected by name, and so does
// every property that affects security or the result.
package kafkascript

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/transport/client"
)

// defaultTimeout is Kafka's default.api.timeout.ms. Init scripts rely on it: they call kafka-topics to wait for the broker.
const defaultTimeout = time.Minute

// Command is a parsed command line. Exactly one of Help, Version, Admin, Producer and Consumer is set.
type Command struct {
	Brokers  string            // comma-separated
	Security map[string]string // security.protocol, ssl.* and sasl.*; the caller rejects those that it cannot apply
	Timeout  time.Duration     // for connecting, and for all of Admin
	Options  []kgo.Opt         // from the other client properties
	// ErrorPrefix is set if the tool also reports a failure on standard output, after this text.
	ErrorPrefix string

	Help     string
	Version  bool
	Admin    func(context.Context, *client.Client, io.Writer) error
	Producer *Producer
	Consumer *Consumer
}

// script is one of Kafka's scripts that Cordwood implements.
type script struct {
	operands string // for the help; empty: it takes flags only
	flags    []flag
	instead  string // the Cordwood command that offers more
	build    func(*arguments) (*Command, error)
}

var scripts = map[string]*script{
	"cub":                       &cubScript,
	"kafka-broker-api-versions": &apiVersionsScript,
	"kafka-cluster":             &clusterScript,
	"kafka-console-consumer":    &consumerScript,
	"kafka-console-producer":    &producerScript,
	"kafka-topics":              &topicsScript,
}

const useGroupCommands = "use `cordwood group list`, `cordwood group describe`, `cordwood group reset` or `cordwood group delete`"

// replacements says what to do instead of calling a script that Cordwood does not implement.
var replacements = map[string]string{
	"kafka-acls":                     "use `cordwood acl add`, `cordwood acl list` or `cordwood acl remove`",
	"kafka-configs":                  "use `cordwood topic alter`, `cordwood cluster config`, `cordwood user add` or `cordwood quota set`",
	"kafka-console-share-consumer":   "use `cordwood consume TOPIC --share-group GROUP`",
	"kafka-consumer-groups":          useGroupCommands,
	"kafka-consumer-perf-test":       "time `cordwood consume TOPIC --exit`",
	"kafka-delete-records":           "use `cordwood topic delete-records`",
	"kafka-dump-log":                 "use `cordwood log dump`",
	"kafka-features":                 "use `cordwood cluster upgrade`",
	"kafka-get-offsets":              "use `cordwood topic describe`",
	"kafka-leader-election":          "use `cordwood partition elect`",
	"kafka-log-dirs":                 "use `cordwood node info`",
	"kafka-metadata-quorum":          "use `cordwood cluster info`, or `cordwood health --local` in a health check",
	"kafka-producer-perf-test":       "use `cordwood produce TOPIC --count N --size BYTES`",
	"kafka-reassign-partitions":      "use `cordwood partition move` or `cordwood cluster balance`",
	"kafka-run-class":                "there is no JVM; `cordwood --help` lists the commands, and `cordwood topic describe` shows offsets",
	"kafka-server-start":             "use `cordwood serve`; `cordwood config import` converts a server.properties",
	"kafka-share-consumer-perf-test": "time `cordwood consume TOPIC --share-group GROUP --exit`",
	"kafka-share-groups":             useGroupCommands,
	"kafka-storage":                  "remove this step: `cordwood serve` formats its data directory at the first start",
	"kafka-transactions":             "use `cordwood txn list`, `cordwood txn describe` or `cordwood txn abort`",
}

// Names returns the sorted names that Lookup accepts, without .sh.
func Names() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(scripts)), maps.Keys(replacements))
	slices.Sort(names)
	return names
}

// Lookup returns the name of the script that a program path stands for.
func Lookup(program string) (name string, found bool) {
	name = strings.TrimSuffix(filepath.Base(program), ".sh")
	return name, slices.Contains(Names(), name)
}

// Parse parses the arguments of a script that Lookup has found, and reads the properties file that they name.
func Parse(name string, args []string) (*Command, error) {
	s := scripts[name]
	if s == nil {
		return nil, errors.New("this is Cordwood, which does not have this script: " + replacements[name])
	}
	parsed, err := s.parse(args)
	switch {
	case err != nil:
		return nil, err
	case parsed.has("help"):
		return &Command{Help: s.help(name)}, nil
	case parsed.has("version"):
		return &Command{Version: true}, nil
	}
	return s.build(parsed)
}

func (s *script) help(name string) string {
	var text strings.Builder
	fmt.Fprintf(&text, "Usage: %s FLAGS\n\nCordwood's version of this script accepts:\n", strings.TrimSpace(name+" "+s.operands))
	for _, f := range s.flags {
		if f.rejected == "" {
			fmt.Fprintf(&text, "  %s\n", strings.TrimSpace(f.spellings()+" "+f.value))
		}
	}
	fmt.Fprintf(&text, "\nFor more, use `%s`.\n", s.instead)
	return text.String()
}
