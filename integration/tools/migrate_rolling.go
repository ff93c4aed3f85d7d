package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/load"
	"cordwood/transport/client"
)

// While mirror promote --hold runs, the producers of one topic move from Kafka to Cordwood one at a time. They are idempotent, and have
// their library's default retries and timeouts. A producer's key is its name, and its values count from 0, going round the partitions.

const (
	rolledTopic = "rolled"
	fleetSize   = 10
	sendPause   = 200 * time.Millisecond // of each producer
	movePause   = 500 * time.Millisecond // in each fleet
	holdLimit   = "90s"
)

// fleet is fleetSize producers of one client library. They send until finish. A send that fails ends the migration.
type fleet interface {
	// move closes a producer on Kafka, and returns when its successor has queued a record for Cordwood.
	move(ctx context.Context, producer int) error
	// finish closes all producers, and returns how many records each has sent.
	finish(ctx context.Context) ([]int, error)
}

func producerName(library string, producer int) string { return fmt.Sprint(library, "-", producer) }

// rollProducers creates the topic while the mirror runs, and promotes it ahead of the others.
func (m *migration) rollProducers(ctx context.Context) error {
	progress("  starting the rolling producers")
	if err := load.CreateTopic(ctx, m.old.Seeds(), rolledTopic, wordPartitions, m.old.Nodes, nil); err != nil {
		return err
	}
	fleets, err := m.startFleets(ctx)
	if err != nil {
		return err
	}
	if err := m.awaitProducers(ctx, len(fleets)*fleetSize, time.Time{}); err != nil {
		return err
	}
	if err := m.awaitInSync(ctx); err != nil {
		return err
	}
	if err := m.moveDuringHold(ctx, fleets); err != nil {
		return err
	}
	if err := m.awaitProducers(ctx, len(fleets)*fleetSize, time.Now()); err != nil {
		return err
	}
	sent := map[string]int{}
	for library, f := range fleets {
		counts, err := f.finish(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", library, err)
		}
		for producer, count := range counts {
			sent[producerName(library, producer)] = count
		}
	}
	log, err := readLog(ctx, m.cluster.Bootstrap(), rolledTopic, kgo.ReadUncommitted())
	if err != nil {
		return err
	}
	m.note("%d producers moved during a hold, and each of their %d records is stored once, in order", len(sent), len(slices.Concat(log[:]...)))
	return checkSequences(log, sent)
}

// startFleets returns the fleets by library.
func (m *migration) startFleets(ctx context.Context) (map[string]fleet, error) {
	if err := m.compile(ctx, "RollingProducers"); err != nil {
		return nil, err
	}
	java, err := m.startProgramFleet("java", m.java("RollingProducers"), (*endpoint).javaProperties)
	if err != nil {
		return nil, err
	}
	// The JVM goes first: on a busy machine, its handshakes time out under the load of the others.
	if err := m.awaitProducers(ctx, fleetSize, time.Time{}); err != nil {
		return nil, err
	}
	librdkafka, err := m.startProgramFleet("librdkafka", m.python("rolling_producers.py"), (*endpoint).librdkafkaProperties)
	if err != nil {
		return nil, err
	}
	return map[string]fleet{"java": java, "librdkafka": librdkafka, "franz-go": m.startFranzFleet(ctx, "franz-go")}, nil
}

// awaitProducers waits until the target has records of so many producers that were sent after a time.
func (m *migration) awaitProducers(ctx context.Context, producers int, since time.Time) error {
	return m.until(ctx, upLimit, "records of every rolling producer", func(ctx context.Context) error {
		client.Pause(ctx, time.Second) // each attempt reads the topic
		log, err := readLog(ctx, m.cluster.Bootstrap(), rolledTopic, kgo.ReadUncommitted())
		seen := map[string]bool{}
		for _, r := range slices.Concat(log[:]...) {
			if r.Timestamp.After(since) {
				seen[string(r.Key)] = true
			}
		}
		if err == nil && len(seen) != producers {
			err = fmt.Errorf("the target has those of %d", len(seen))
		}
		return err
	})
}

// moveDuringHold moves the fleets side by side, like three deployments, and waits for the promotion.
func (m *migration) moveDuringHold(ctx context.Context, fleets map[string]fleet) error {
	progress("  moving them during a hold")
	promote, err := m.start("promote", m.command(m.mirrorArgs("promote", rolledTopic, "--hold", holdLimit)...)...)
	if err != nil {
		return err
	}
	err = m.until(ctx, workLimit, "the hold", func(context.Context) error { return promote.requireOutput("holding until") })
	if err != nil {
		return err
	}
	var moving sync.WaitGroup
	for library, f := range fleets {
		moving.Go(func() {
			for producer := 0; producer < fleetSize && client.Pause(ctx, movePause); producer++ {
				if err := f.move(ctx, producer); err != nil {
					m.fail(fmt.Errorf("move %s: %w", producerName(library, producer), err))
				}
			}
		})
	}
	moving.Wait()
	state, err := m.mirrors.Mirror(ctx, mirrorName)
	if err != nil {
		return err
	}
	if state.Topics[rolledTopic].Promoted {
		return errors.New("the topic was promoted before every producer had to buffer")
	}
	if err := errors.Join(promote.Wait(workLimit), promote.Err()); err != nil {
		return fmt.Errorf("promote --hold: %w", err)
	}
	return nil
}

// checkSequences requires a topic to have exactly the records that the producers have sent, in the order of each.
func checkSequences(log topicRecords, sent map[string]int) error {
	for partition, records := range log {
		next := map[string]int{}
		for name := range sent {
			next[name] = partition
		}
		for _, r := range records {
			name := string(r.Key)
			want, known := next[name]
			if !known || want >= sent[name] {
				return fmt.Errorf("partition %d has a surplus record %q of %q at offset %d", partition, r.Value, name, r.Offset)
			}
			if string(r.Value) != strconv.Itoa(want) {
				return fmt.Errorf("partition %d has record %s of %s at offset %d, want %d", partition, r.Value, name, r.Offset, want)
			}
			next[name] += len(log)
		}
		for name, want := range next {
			if want < sent[name] {
				return fmt.Errorf("partition %d ends before record %d of %s", partition, want, name)
			}
		}
	}
	return nil
}

// programFleet is a process that runs java/RollingProducers.java or python/rolling_producers.py, which describe their protocol.
type programFleet struct {
	*process
	stage *stage
}

func (m *migration) startProgramFleet(library string, program []string, properties func(e *endpoint, user string) []string) (fleet, error) {
	args := []string{library, rolledTopic, strconv.Itoa(wordPartitions), strconv.Itoa(fleetSize), fmt.Sprint(sendPause.Milliseconds())}
	for _, e := range []*endpoint{m.from, m.to} {
		path := e.file(library + ".properties")
		if err := writeLines(path, properties(e, shopUser)); err != nil {
			return nil, err
		}
		args = append(args, path)
	}
	p, err := m.start(library, slices.Concat(program, args)...)
	return &programFleet{process: p, stage: m.stage}, err
}

func (f *programFleet) move(ctx context.Context, producer int) error {
	if _, err := fmt.Fprintln(f.Stdin, producer); err != nil {
		return err
	}
	reply := fmt.Sprintf("moved %d\n", producer)
	return f.stage.until(ctx, workLimit, "the move", func(context.Context) error { return f.requireOutput(reply) })
}

func (f *programFleet) finish(context.Context) (sent []int, err error) {
	if err := errors.Join(f.Fault(), f.Stdin.Close(), f.Wait(workLimit), f.Err()); err != nil {
		return nil, err
	}
	output, err := f.Output()
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(output) {
		var count int
		if _, err := fmt.Sscanf(line, "sent %d\n", &count); err == nil {
			sent = append(sent, count)
		}
	}
	if len(sent) != fleetSize {
		return nil, fmt.Errorf("%d producers have reported their count, want %d", len(sent), fleetSize)
	}
	return sent, nil
}

// franzFleet runs in this process.
type franzFleet struct {
	producers [fleetSize]*franzProducer
	running   sync.WaitGroup
}

type franzProducer struct {
	name  string
	fail  context.CancelCauseFunc
	leave chan struct{} // receives once for each cluster
	moved chan struct{} // closed when a record is queued for Cordwood
	sent  int
}

func (m *migration) startFranzFleet(ctx context.Context, library string) fleet {
	f := &franzFleet{}
	for i := range f.producers {
		p := &franzProducer{name: producerName(library, i), fail: m.fail, leave: make(chan struct{}, 1), moved: make(chan struct{})}
		f.producers[i] = p
		f.running.Go(func() {
			p.check(p.sendTo(ctx, m.from, func() {}))
			p.check(p.sendTo(ctx, m.to, sync.OnceFunc(func() { close(p.moved) })))
		})
	}
	return f
}

func (p *franzProducer) check(err error) {
	if err != nil {
		p.fail(fmt.Errorf("%s: %w", p.name, err))
	}
}

// sendTo sends to a cluster until the producer must leave it. It calls queued after each record.
func (p *franzProducer) sendTo(ctx context.Context, e *endpoint, queued func()) error {
	login, err := e.shopOptions()
	if err != nil {
		return err
	}
	c, err := kgo.NewClient(append(login, kgo.SeedBrokers(e.seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		r := &kgo.Record{Topic: rolledTopic, Partition: int32(p.sent % wordPartitions), Key: []byte(p.name), Value: fmt.Append(nil, p.sent)}
		c.Produce(ctx, r, func(_ *kgo.Record, err error) { p.check(err) })
		p.sent++
		queued()
		select {
		case <-time.After(sendPause):
		case <-p.leave:
			return c.Flush(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (f *franzFleet) move(ctx context.Context, producer int) error {
	p := f.producers[producer]
	p.leave <- struct{}{}
	select {
	case <-p.moved:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *franzFleet) finish(ctx context.Context) (sent []int, err error) {
	for _, p := range f.producers {
		p.leave <- struct{}{}
	}
	f.running.Wait()
	for _, p := range f.producers {
		sent = append(sent, p.sent)
	}
	return sent, context.Cause(ctx)
}
