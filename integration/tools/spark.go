package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

var spark = tool{
	name: "spark", title: "Spark Streaming", version: "4.3.0",
	use: "a direct stream reads while a leader is killed under load",
	jars: []string{"org.slf4j:slf4j-api:2.0.20", "org.apache.spark:spark-streaming_2.13:4.3.0",
		"org.apache.spark:spark-streaming-kafka-0-10_2.13:4.3.0"},
	run: func(ctx context.Context, s *stage) error { return (&directStream{stage: s}).run(ctx) },
}

const (
	numbersTopic     = "numbers"
	numberPartitions = 6
	numberStep       = 300 // records that are written in each phase, at least
)

var sparkRead = regexp.MustCompile(`(?m)^read (\d+)\n`)

// directStream lets Spark read consecutive numbers. They are written without a pause, so that the killed leader leaves records whose
// commit its successor does not know of.
type directStream struct {
	*stage
	job     *process
	written atomic.Int64 // the numbers below are acknowledged
}

func (d *directStream) run(ctx context.Context) (err error) {
	if err := errors.Join(d.compile(ctx, "SparkCopy"), d.createTopics(ctx, numberPartitions, numbersTopic)); err != nil {
		return err
	}
	d.job, err = d.start("spark", d.java("--add-opens=java.base/sun.nio.ch=ALL-UNNAMED", "--add-opens=java.base/java.nio=ALL-UNNAMED",
		"--add-opens=java.base/java.lang.invoke=ALL-UNNAMED", "SparkCopy", d.seeds)...)
	if err != nil {
		return err
	}
	if err := inOrder(ctx, d.writeNext, d.caughtUp); err != nil {
		return err
	}
	leader, err := d.leader(ctx, numbersTopic)
	if err != nil {
		return err
	}
	var stop atomic.Bool
	writer := make(chan error, 1)
	go func() {
		var err error
		for err == nil && !stop.Load() {
			err = d.writeNext(ctx)
		}
		writer <- err
	}()
	withoutLeader := func(ctx context.Context) error { return d.without(ctx, leader, d.advances, d.caughtUp) }
	leadsAgain := func(ctx context.Context) error { return d.leads(ctx, leader) }
	err = inOrder(ctx, d.advances, withoutLeader, leadsAgain, d.advances)
	stop.Store(true)
	if err := errors.Join(err, <-writer); err != nil {
		return err
	}
	if err := d.caughtUp(ctx); err != nil {
		return err
	}
	d.note("%d records, each once", d.written.Load())
	return nil
}

// writeNext writes a number to each partition, as far as the hashes of their keys allow.
func (d *directStream) writeNext(ctx context.Context) error {
	var records []*kgo.Record
	for i := range int64(numberPartitions) {
		number := strconv.AppendInt(nil, d.written.Load()+i, 10)
		records = append(records, &kgo.Record{Topic: numbersTopic, Key: number, Value: number})
	}
	if err := d.write(ctx, records...); err != nil {
		return err
	}
	d.written.Add(numberPartitions)
	return nil
}

// advances waits until more numbers are written.
func (d *directStream) advances(ctx context.Context) error {
	want := d.written.Load() + numberStep
	return d.until(ctx, workLimit, "more records", func(context.Context) error {
		if n := d.written.Load(); n < want {
			return fmt.Errorf("%d of %d are written", n, want)
		}
		return nil
	})
}

// leads waits until a node leads the first partition.
func (d *directStream) leads(ctx context.Context, node int32) error {
	return d.until(ctx, workLimit, "the return of the leader", func(ctx context.Context) error {
		leader, err := d.leader(ctx, numbersTopic)
		if err == nil && leader != node {
			return fmt.Errorf("node %d leads", leader)
		}
		return err
	})
}

// caughtUp waits until Spark has read every number that is written by now, exactly once.
func (d *directStream) caughtUp(ctx context.Context) error {
	want := d.written.Load()
	return d.until(ctx, upLimit, "Spark to read", func(context.Context) error {
		output, err := d.job.Output()
		if err != nil {
			return err
		}
		times := map[string]int{}
		for _, line := range sparkRead.FindAllStringSubmatch(output, -1) {
			times[line[1]]++
		}
		for number := range want {
			if n := times[strconv.FormatInt(number, 10)]; n != 1 {
				return fmt.Errorf("it has read %d of %d numbers, and the number %d %d times", len(times), want, number, n)
			}
		}
		return nil
	})
}
