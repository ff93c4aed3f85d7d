package kafkascript

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/configs/textfile"
)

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

func (p *properties) millis(key string, least, byDefault time.Duration) time.Duration {
	return time.Duration(p.number(key, least.Milliseconds(), byDefault.Milliseconds())) * time.Millisecond
}

// finish returns the first bad value, or else rejects the keys that were neither asked for nor are irrelevant.
func (p *properties) finish(irrelevant ...string) error {
	if p.err != nil {
		return p.err
	}
	unknown := slices.DeleteFunc(slices.Sorted(maps.Keys(p.values)), func(key string) bool {
		return slices.Contains(p.asked, key) || slices.Contains(irrelevant, key)
	})
	if len(unknown) == 0 {
		return nil
	}
	slices.Sort(p.asked)
	return fmt.Errorf("remove the unsupported %s property %s; supported are %s",
		p.kind, strings.Join(unknown, ", "), strings.Join(slices.Compact(p.asked), ", "))
}

// irrelevantProperties have no effect in Kafka's tools either, unless the script asks for them: one file often serves all tools, and each
// overrides the first five and ignores those of other kinds of client.
var irrelevantProperties = []string{
	"bootstrap.servers", "key.serializer", "value.serializer", "key.deserializer", "value.deserializer",
	"default.api.timeout.ms",
	"acks", "compression.type", "delivery.timeout.ms", "enable.idempotence", "linger.ms", "max.block.ms", "max.request.size",
	"auto.offset.reset", "client.rack", "enable.auto.commit", "group.id", "isolation.level", "session.timeout.ms",
}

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
	p.choice("client.dns.lookup", "use_all_dns_ips")
	p.choice("ssl.endpoint.identification.algorithm", "https")
	for key, value := range p.values {
		isSecurity := key == "security.protocol" || strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "sasl.")
		if isSecurity && !slices.Contains(p.asked, key) {
			cmd.Security[key] = value
			delete(p.values, key)
		}
	}
	backoff := p.millis("retry.backoff.ms", time.Millisecond, 100*time.Millisecond)
	cmd.Options = []kgo.Opt{
		kgo.ClientID(p.text("client.id", "cordwood")),
		kgo.RequestTimeoutOverhead(p.millis("request.timeout.ms", time.Second, 30*time.Second)),
		kgo.RetryBackoffFn(func(int) time.Duration { return backoff }),
	}
	configure(cmd, p)
	if err := p.finish(irrelevantProperties...); err != nil {
		return nil, err
	}
	return cmd, nil
}

func (p *properties) apiTimeout(byDefault time.Duration) time.Duration {
	return p.millis("default.api.timeout.ms", time.Millisecond, byDefault)
}
