package recordcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/kafkascript"
	"cordwood/transport/client"
)

// consoleProducer is kafka-console-producer. Unlike Kafka's, it fails if any record was not acknowledged.
func (s *scriptRun) consoleProducer(ctx context.Context, p *kafkascript.Producer) error {
	o := &ProduceOptions{Topic: p.Topic, Partition: -1, AcksCount: p.Acks, Compression: p.Compression, Delivery: p.DeliveryTimeout}
	c, err := s.dial(ctx, append(o.ProducerOptions(), s.command.Options...)...)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := s.ensureTopic(ctx, c, p.Topic); err != nil {
		return err
	}
	if p.Acks == 0 {
		s.warn("with acks=0 the broker acknowledges nothing, so exit code 0 does not mean that records were written")
	}
	var watch sync.WaitGroup
	defer watch.Wait()
	// Ctrl-C is how a user ends the input, so what was typed before it is still delivered.
	delivery, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abort(nil)
	t := newTally(o, &ackedFile{}, abort)
	watch.Go(func() { t.watch(delivery) })
	watch.Go(func() {
		select {
		case <-ctx.Done():
			client.Pause(delivery, interruptGrace)
			abort(errors.New("interrupted"))
		case <-delivery.Done():
		}
	})
	inputErr := s.sendLines(ctx, delivery, c, p, t)
	flushErr := c.Flush(delivery)
	v, firstErr := t.view()
	if v.Failed == 0 {
		return inputErr
	}
	cause := cmp.Or(context.Cause(delivery), firstErr, flushErr)
	if timedOut, ok := errors.AsType[*cli.DeliveryTimeoutError](cause); ok {
		cause = fmt.Errorf("no acknowledgement for %s (delivery.timeout.ms): %s", timedOut.Within, cli.Describe(timedOut.Err))
	}
	if inputErr != nil && !errors.Is(inputErr, context.Cause(delivery)) {
		s.warn("%v", inputErr)
	}
	return fmt.Errorf("%d of %s not acknowledged: %w", v.Failed, cli.Count(int(v.Sent), "record"), cause)
}

// ensureTopic creates a missing topic. It looks first, because a producer may lack the permission to create.
func (s *scriptRun) ensureTopic(ctx context.Context, c *client.Client, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	_, err := c.Leaders(ctx, topic)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		silent := &cli.App{Quiet: true} // its hints name flags that the script does not have
		_, err = createMissingTopic(ctx, silent, c, topic)
	}
	return err
}

// sendLines produces the lines of standard input until it ends, a line is malformed, or ctx or delivery ends.
func (s *scriptRun) sendLines(ctx, delivery context.Context, c *client.Client, p *kafkascript.Producer, t *tally) error {
	records := make(chan *kgo.Record)
	var inputErr error
	go func() { // ends with standard input, with delivery, or with the process while it waits for input
		defer close(records)
		for r, err := range p.Records(s.In) {
			if err != nil {
				inputErr = err
				return
			}
			select {
			case records <- r:
			case <-delivery.Done():
				return
			}
		}
	}()
	interactive := cli.Terminal(s.In) && cli.Terminal(s.Out)
	for {
		if interactive {
			fmt.Fprint(s.Out, ">")
		}
		select {
		case <-ctx.Done():
			return nil
		case <-delivery.Done():
			return context.Cause(delivery)
		case r, more := <-records:
			if !more {
				return cmp.Or(inputErr, context.Cause(delivery))
			}
			t.sending()
			c.Produce(delivery, r, t.done)
		}
		if !p.Sync && !interactive {
			continue
		}
		flushErr := c.Flush(delivery)
		if _, _, failed := t.counts(); failed > 0 || flushErr != nil {
			return nil //nolint:nilerr // the tally has the cause
		}
	}
}
