package scenarios

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Relay is a program that runs a producer and a consumer of another client library. This process keeps the schedule and the clock.
//
// It gets the arguments SEEDS TOPIC VALUE-BYTES. It produces a record for each key on its standard input, one per line, and exits when
// that ends. It prints these lines:
//
//	acked KEY PARTITION OFFSET
//	failed KEY MESSAGE    the producer gave up on the record
//	read KEY              the consumer has the record
//	error MESSAGE         a client returned an error that belongs to no record
type Relay struct {
	Client  string
	Command []string
}

// relayClient is a running Relay.
type relayClient struct {
	cmd    *exec.Cmd
	keys   io.Writer
	output io.Closer
	seen   *consumption
	ended  chan struct{} // closed when the process has exited

	mu      sync.Mutex
	pending map[string]func(*kgo.Record, error) // by key
}

func (r Relay) connect(seeds []string, topic string, seen *consumption) (produceClient, error) {
	args := slices.Concat(r.Command[1:], []string{strings.Join(seeds, ","), topic, strconv.Itoa(recordBytes)})
	cmd := exec.Command(r.Command[0], args...)
	var log strings.Builder
	cmd.Stderr = &log
	cmd.WaitDelay = time.Second
	keys, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c := &relayClient{cmd: cmd, keys: keys, output: output, seen: seen, ended: make(chan struct{}),
		pending: map[string]func(*kgo.Record, error){}}
	go func() {
		defer close(c.ended)
		lines := bufio.NewScanner(output)
		for lines.Scan() {
			if err := c.handle(lines.Text()); err != nil {
				seen.fail(fmt.Errorf("%s printed %q: %w", r.Client, lines.Text(), err))
			}
		}
		_ = cmd.Wait() // any exit is a failure while the stream is observed
		seen.fail(fmt.Errorf("%s exited (%v): %.1000s", r.Client, cmd.ProcessState, log.String()))
	}()
	return c, nil
}

func (c *relayClient) handle(line string) error {
	kind, rest, _ := strings.Cut(line, " ")
	key, detail, _ := strings.Cut(rest, " ")
	switch kind {
	case "acked":
		var r kgo.Record
		if _, err := fmt.Sscan(detail, &r.Partition, &r.Offset); err != nil {
			return err
		}
		return c.complete(key, &r, nil)
	case "failed":
		return c.complete(key, &kgo.Record{}, errors.New(detail))
	case "read":
		c.seen.deliver([]byte(key))
	case "error":
		c.seen.fail(errors.New(rest))
	default:
		return errors.New("unknown kind of line")
	}
	return nil
}

func (c *relayClient) complete(key string, r *kgo.Record, outcome error) error {
	c.mu.Lock()
	done := c.pending[key]
	delete(c.pending, key)
	c.mu.Unlock()
	if done == nil {
		return errors.New("no such record is outstanding")
	}
	done(r, outcome)
	return nil
}

func (c *relayClient) Produce(_ context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	c.mu.Lock()
	c.pending[string(r.Key)] = done
	c.mu.Unlock()
	if _, err := fmt.Fprintf(c.keys, "%s\n", r.Key); err != nil {
		done(r, err)
	}
}

func (c *relayClient) Close() {
	_ = c.cmd.Process.Kill() // fails if it has exited
	_ = c.output.Close()     // a child of the process may hold the other end
	<-c.ended
}
