package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// consumerVariable holds a topic and the seeds, separated by commas, and makes this program consume that topic instead of a benchmark.
const consumerVariable = "CORDWOOD_PEERS_CONSUMER"

// topicConsumer is consumeAll or consumeInChild.
type topicConsumer func(ctx context.Context, seeds []string, topic string) (bytes int64, err error)

// consumeInChild runs consumeAll in a process of its own, so that its garbage collection does not delay the clients that are measured.
func consumeInChild(ctx context.Context, seeds []string, topic string) (int64, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	cmd := exec.CommandContext(ctx, self)
	cmd.Env = append(os.Environ(), "GOGC=400", consumerVariable+"="+topic+","+strings.Join(seeds, ","))
	output, err := cmd.CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("consumer: %w: %s", err, output)
	}
	return strconv.ParseInt(string(output), 10, 64)
}

// serveChild does the work that the environment names, if this process is a client of a benchmark.
func serveChild() (isChild bool, err error) {
	if spec := os.Getenv(committerVariable); spec != "" {
		return true, serveCommitter(spec, os.Stdin, os.Stdout)
	}
	topic, seeds, isChild := strings.Cut(os.Getenv(consumerVariable), ",")
	if !isChild {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	bytes, err := consumeAll(ctx, strings.Split(seeds, ","), topic)
	if err == nil {
		_, err = fmt.Print(bytes)
	}
	return true, err
}
