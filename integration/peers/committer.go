package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"cordwood/integration/load"
)

const (
	// committerVariable holds a committer as JSON, and makes this program run it instead of a benchmark.
	committerVariable = "CORDWOOD_PEERS_COMMITTER"
	commitPause       = 2 * time.Millisecond
)

// committer commits offsets of several groups, in a process of its own. Beside 100 busy consumers, it would mostly measure how long Go's
// scheduler and garbage collector keep it waiting.
type committer struct {
	Seeds, Groups []string
	Topic         string
}

// run starts the process, and stops it when ctx ends. It returns the latencies of each group.
func (c committer) run(ctx context.Context) ([][]time.Duration, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	spec, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	var stderr bytes.Buffer
	cmd := exec.Command(self) // ends by itself within the timeout of a commit, once its input is closed
	cmd.Env = append(os.Environ(), committerVariable+"="+string(spec))
	cmd.Stderr = &stderr
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = input.Close() })()
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("committer: %w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	var latencies [][]time.Duration
	err = json.Unmarshal(output, &latencies)
	return latencies, err
}

// serveCommitter is the process of committer.run. It commits until its input ends.
func serveCommitter(spec string, input io.Reader, output io.Writer) error {
	var c committer
	if err := json.Unmarshal([]byte(spec), &c); err != nil {
		return fmt.Errorf("%s: %w", committerVariable, err)
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, input) // an error ends the input too
		stop()
	}()
	latencies := make([][]time.Duration, len(c.Groups))
	err := parallel(len(c.Groups), func(i int) (err error) {
		latencies[i], err = load.CommitLatencies(ctx, c.Seeds, c.Groups[i], c.Topic, commitPause)
		return err
	})
	if err != nil {
		return err
	}
	return json.NewEncoder(output).Encode(latencies)
}
