package kafkascript

import (
	"cmp"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var producerScript = script{
	instead: "cordwood produce",
	flags: []flag{
		{name: "bootstrap-server", aliases: []string{"broker-list"}, value: "HOST:PORT,..."},
		{name: "topic", value: "NAME"},
		{name: "command-config", aliases: []string{"producer.config"}, value: "FILE"},
		{name: "command-property", aliases: []string{"producer-property"}, value: "KEY=VALUE", repeated: true},
		{name: "property", aliases: []string{"reader-property"}, value: "KEY=VALUE", repeated: true},
		{name: "sync"},
		{name: "compression-codec", value: "[CODEC]", implied: "gzip", property: "compression.type"},
		{name: "request-required-acks", value: "ACKS", property: "acks"},
		{name: "request-timeout-ms", value: "MS", property: "request.timeout.ms"},
		{name: "retry-backoff-ms", value: "MS", property: "retry.backoff.ms"},
		{name: "max-block-ms", value: "MS", property: "max.block.ms"},
		{name: "timeout", value: "MS", property: "linger.ms"},
		{name: "batch-size", aliases: []string{"max-partition-memory-bytes"}, rejected: "remove it, or use --sync to send records one by one"},
		{name: "message-send-max-retries", rejected: "limit retries with --command-property delivery.timeout.ms=MS"},
		{name: "reader-config", rejected: "pass each property with --property KEY=VALUE"},
		{name: "line-reader", rejected: "there is no JVM; split lines with --property parse.key=true or parse.headers=true"},
	},
	build: buildProducer,
}

// Producer is a command line of kafka-console-producer.
type Producer struct {
	Topic           string
	Acks            int16 // 0, 1, or -1 for all
	Compression     string
	DeliveryTimeout time.Duration
	Sync            bool // wait for each acknowledgement, and stop at the first failure

	format lineFormat
}

func buildProducer(a *arguments) (*Command, error) {
	producer := &Producer{Topic: a.value("topic"), Sync: a.has("sync")}
	if producer.Topic == "" {
		return nil, errors.New("--topic NAME is required")
	}
	pairs, err := a.pairs("property")
	if err != nil {
		return nil, err
	}
	if producer.format, err = newLineFormat(pairs); err != nil {
		return nil, err
	}
	return a.command(producer.configure)
}

func (producer *Producer) configure(cmd *Command, p *properties) {
	const maxRequestBytes = 1 << 30 // of the client library
	cmd.Producer = producer
	cmd.Timeout = p.millis("max.block.ms", time.Millisecond, defaultTimeout)
	producer.Acks = map[string]int16{"all": -1, "-1": -1, "0": 0, "1": 1}[p.choice("acks", "all", "-1", "0", "1")]
	producer.Compression = p.choice("compression.type", "none", "gzip", "snappy", "lz4", "zstd")
	producer.DeliveryTimeout = p.millis("delivery.timeout.ms", time.Second, 2*time.Minute)
	cmd.Options = append(cmd.Options,
		kgo.ProducerLinger(p.millis("linger.ms", 0, 0)),
		kgo.BrokerMaxWriteBytes(maxRequestBytes),
		kgo.ProducerBatchMaxBytes(int32(min(p.number("max.request.size", 512, 1<<20), maxRequestBytes))))
	_, explicit := p.lookup("enable.idempotence")
	switch {
	case p.disabled("enable.idempotence"):
		cmd.Options = append(cmd.Options, kgo.DisableIdempotentWrite())
	case explicit && producer.Acks != -1:
		p.err = cmp.Or(p.err, errors.New("enable.idempotence=true needs acks=all"))
	}
}
