package kafkascript

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/configs/textfile"
)

// maxRequestTimeout is the longest that the client library accepts.
const maxRequestTimeout = 15 * time.Minute

// properties hands out typed values. It remembers which keys were asked for and the first bad value; finish reports both.
type properties struct {
	kind   string // for messages: client, reader or formatter
	values map[string]string
	asked  []string
	err    error
}

func (p *properties) lookup(key string) (string, bool) {
	p.asked = append(p.asked, key)
	value, found := p.values[key]
	return value, found
}

func (p *properties) text(key, byDefault string) string {
	if value, found := p.lookup(key); found {
		return value
	}
	return byDefault
}

// choice returns one of choices, in any case. The first is the default.
func (p *properties) choice(key string, choices ...string) string {
	value := strings.TrimSpace(p.text(key, choices[0]))
	for _, choice := range choices {
		if strings.EqualFold(value, choice) {
			return choice
		}
	}
	p.err = cmp.Or(p.err, fmt.Errorf("%s=%s is not supported: use %s", key, value, strings.Join(choices, " or ")))
	return choices[0]
}

// enabled returns a boolean that is false by default.
func (p *properties) enabled(key string) bool { return p.choice(key, "false", "true") == "true" }

// disabled reports whether a boolean that is true by default is false.
func (p *properties) disabled(key string) bool { return p.choice(key, "true", "false") == "false" }

func (p *properties) number(key string, least, byDefault int64) int64 {
	value, found := p.lookup(key)
	if !found {
		return byDefault
	}
	n, err := parseNumber(key, value, least, math.MaxInt32)
	p.err = cmp.Or(p.err, err)
	return n
}

// millis limits a time to what the client library accepts. Kafka takes any from 0 to the largest long.
func (p *properties) millis(key string, least, byDefault time.Duration) time.Duration {
	value, found := p.lookup(key)
	if !found {
		return byDefault
	}
	n, err := parseNumber(key, value, 0, math.MaxInt64)
	p.err = cmp.Or(p.err, err)
	return max(least, time.Duration(min(n, math.MaxInt32))*time.Millisecond)
}

// finish returns the first bad value, or else rejects the keys that were not asked for.
func (p *properties) finish() error {
	if p.err != nil {
		return p.err
	}
	unknown := slices.DeleteFunc(slices.Sorted(maps.Keys(p.values)), func(key string) bool {
		return slices.Contains(p.asked, key)
	})
	if len(unknown) == 0 {
		return nil
	}
	slices.Sort(p.asked)
	return fmt.Errorf("remove the unsupported %s property %s; supported are %s",
		p.kind, strings.Join(unknown, ", "), strings.Join(slices.Compact(p.asked), ", "))
}

// ignorable reports whether a client property that the script has not asked for leaves its security and its result unchanged. As in Kafka,
// one file may serve all kinds of client, and have keys that none of them knows.
func (cmd *Command) ignorable(key, value string) bool {
	switch {
	case value == "":
		return true
	case strings.HasPrefix(key, "security."), key == "config.providers", key == "bootstrap.controllers":
		return false
	case key == "interceptor.classes":
		return cmd.Producer == nil && cmd.Consumer == nil
	case key == "transactional.id":
		return cmd.Producer == nil
	case key == "partitioner.class":
		return cmd.Producer == nil || strings.HasSuffix(value, ".internals.DefaultPartitioner")
	case key == "partitioner.ignore.keys":
		return cmd.Producer == nil || strings.EqualFold(value, "false")
	case key == "group.instance.id":
		return cmd.Consumer == nil
	case key == "exclude.internal.topics":
		return cmd.Consumer == nil || strings.EqualFold(value, "true")
	}
	return true
}

// javaTuning matches the TLS and SASL properties that only tune Java's implementation, or belong to a mechanism that the scripts refuse.
var javaTuning = regexp.MustCompile(`^(ssl\.((keymanager|trustmanager)\.algorithm|secure\.random\.implementation|client\.auth)$|` +
	`sasl\.(kerberos|oauthbearer|login\.(refresh|retry|connect|read))\.)`)

// clientProperties merges the file of --command-config, --command-property and the flags that stand for properties. Later ones win.
func (a *arguments) clientProperties() (*properties, error) {
	values := map[string]string{}
	if a.has("command-config") {
		path := a.value("command-config")
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if values, err = textfile.Properties(text); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	pairs, err := a.pairs("command-property")
	if err != nil {
		return nil, err
	}
	maps.Copy(pairs, a.properties)
	for key, value := range pairs {
		values[key] = strings.TrimSpace(value)
	}
	return &properties{kind: "client", values: values}, nil
}

// command builds a Command from the client properties. configure takes those that are specific to the script.
func (a *arguments) command(configure func(*Command, *properties)) (*Command, error) {
	cmd := &Command{Brokers: strings.TrimSpace(a.value("bootstrap-server")), Security: map[string]string{}}
	if cmd.Brokers == "" {
		return nil, errors.New("--bootstrap-server HOST:PORT is required")
	}
	p, err := a.clientProperties()
	if err != nil {
		return nil, err
	}
	for key, value := range p.values {
		isSecurity := key == "security.protocol" || strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "sasl.")
		if isSecurity && !javaTuning.MatchString(key) {
			cmd.Security[key] = value
			delete(p.values, key)
		}
	}
	backoff := p.millis("retry.backoff.ms", time.Millisecond, 100*time.Millisecond)
	cmd.Options = []kgo.Opt{
		kgo.ClientID(p.text("client.id", "cordwood")),
		kgo.RequestTimeoutOverhead(min(p.millis("request.timeout.ms", time.Second, 30*time.Second), maxRequestTimeout)),
		kgo.RetryBackoffFn(func(int) time.Duration { return backoff }),
	}
	configure(cmd, p)
	maps.DeleteFunc(p.values, cmd.ignorable)
	if err := p.finish(); err != nil {
		return nil, err
	}
	return cmd, nil
}

func (p *properties) apiTimeout(byDefault time.Duration) time.Duration {
	return p.millis("default.api.timeout.ms", time.Millisecond, byDefault)
}
