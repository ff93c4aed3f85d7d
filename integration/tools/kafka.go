package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"cordwood/integration/harness"
)

// realKafka is a running Apache Kafka, with node ids from 1.
type realKafka struct {
	script, dir string
	env         []string
	seeds       []string
	stopped     bool
}

// startKafka starts a real Kafka, which the stage stops. env has the variables of kafka.sh, such as HEAP=400m.
func (s *stage) startKafka(ctx context.Context, nodes int, env ...string) (*realKafka, error) {
	// The nodes' ports are ten apart, and each controller uses the port after its broker's.
	span := 10*(nodes-1) + 2
	var ports []int
	for len(ports) == 0 || ports[span-1] != ports[0]+span-1 {
		var err error
		if ports, err = harness.FreePorts(span); err != nil {
			return nil, err
		}
	}
	k := &realKafka{script: s.kafka, dir: filepath.Join(s.dir, "kafka"), env: env}
	for i := range nodes {
		k.seeds = append(k.seeds, fmt.Sprint("127.0.0.1:", ports[10*i]))
	}
	s.after = append(s.after, k.stop)
	return k, k.run(ctx, "start", k.dir, strconv.Itoa(nodes), strconv.Itoa(ports[0]))
}

func (k *realKafka) run(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, upLimit)
	defer cancel()
	return run(ctx, "env", slices.Concat(k.env, []string{k.script}, args)...)
}

// node kills or starts one node.
func (k *realKafka) node(ctx context.Context, verb string, id int32) error {
	return k.run(ctx, "node", verb, k.dir, fmt.Sprint(id))
}

func (k *realKafka) stop() error {
	if k.stopped {
		return nil
	}
	k.stopped = true
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	return k.run(ctx, "stop", k.dir)
}
