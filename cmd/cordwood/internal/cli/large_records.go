package cli

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/transport/client"
)

// maxRequestBytes is the most that the Kafka client can send.
const maxRequestBytes = 1 << 30

// LargeProducer sends records one by one, and leaves their size limit to the topic. An ordinary producer cannot: its batch size also
// limits a record before compression, and raising it would combine small records into batches that the topic refuses.
type LargeProducer struct {
	App        *App
	Options    []kgo.Opt
	OnProduced ProducedFunc // may be nil

	client *client.Client // connected by the first record
}

// Produce waits for the outcome of one record.
func (p *LargeProducer) Produce(ctx context.Context, r *kgo.Record) error {
	if p.client == nil {
		limits := []kgo.Opt{
			kgo.ProducerBatchMaxBytes(maxRequestBytes), kgo.BrokerMaxWriteBytes(maxRequestBytes), kgo.MaxBufferedBytes(maxRequestBytes),
		}
		c, err := p.App.ConnectProducer(ctx, p.OnProduced, slices.Concat(p.Options, limits)...)
		if err != nil {
			return err
		}
		p.client = c
	}
	outcome := make(chan error, 1)
	p.client.Produce(ctx, r, func(_ *kgo.Record, err error) { outcome <- err })
	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
		p.Close() // fails a record that is in flight
		return <-outcome
	}
}

// Close disconnects.
func (p *LargeProducer) Close() {
	if p.client != nil {
		p.client.Close()
		p.client = nil
	}
}
