package recordcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// ProduceOptions are the flags of produce.
type ProduceOptions struct {
	Topic        string
	count        int64
	size         int
	rate         string
	acks         string
	tag          string
	ackedFile    string
	key          string
	headers      []string
	Partition    int32
	Compression  string
	Delivery     time.Duration
	tombstone    bool
	nullMarker   string
	create       bool
	input        string
	separator    string // between key and value; empty: lines have no key
	repartition  bool
	expectOffset int64
	file         string
	schemas      schemaOptions

	conditional bool            // --expect-offset was given
	hasMarker   bool            // --null-marker was given, possibly empty
	leaders     *client.Leaders // of the topic, once it has been looked up
	batchBytes  atomic.Int32    // the topic's max.message.bytes; 0 unless it has been looked up
	refusals    *refusals       // once connected
	perSecond   float64
	AcksCount   int16 // 0, 1, -1 (all) or a count of 2 and more
	header      []kgo.RecordHeader
}

// ProduceView is the summary of produce.
type ProduceView struct {
	APIVersion   string   `json:"apiVersion"`
	Topic        string   `json:"topic"`
	Tag          string   `json:"tag"`
	Sent         int64    `json:"sent"`
	Acknowledged int64    `json:"acknowledged"` // with acks=0: handed to the network
	Failed       int64    `json:"failed"`
	Seconds      float64  `json:"seconds"`
	AckMillis    *ackTime `json:"ackMillis,omitempty"`
	NextOffset   *int64   `json:"nextOffset,omitempty"` // with --expect-offset: one past the last record written
}

// ackTime is how long acknowledgements took, in milliseconds.
type ackTime struct {
	P50 float64 `json:"p50"`
	P99 float64 `json:"p99"`
	Max float64 `json:"max"`
}

// Table implements cli.View.
func (v *ProduceView) Table(w io.Writer, _ bool) {
	fmt.Fprintf(w, "produced %d/%d  %s  %.1fs", v.Acknowledged, v.Sent, cli.Count(int(v.Failed), "error"), v.Seconds)
	if v.AckMillis != nil {
		fmt.Fprintf(w, "  ack p50 %.1fms  p99 %.1fms  max %.1fms", v.AckMillis.P50, v.AckMillis.P99, v.AckMillis.Max)
	}
	if v.NextOffset != nil {
		fmt.Fprintf(w, "  next offset %d", *v.NextOffset)
	}
	fmt.Fprintln(w)
}

// Names implements cli.View.
func (v *ProduceView) Names() []string { return []string{v.Tag} }

// NewProduceCommand returns the produce command.
func NewProduceCommand(a *cli.App) *cobra.Command {
	var o ProduceOptions
	cmd := a.Shaped(&cobra.Command{Use: "produce TOPIC", Short: "Write generated records, or lines of standard input",
		Args: cli.Takes(1, 1, "a topic"),
		Long: "Write records. With --count they are generated: record n has the id <tag>-<n>, in its header \"id\" and as the first\n" +
			"bytes of its value, padded to --size. Without --count each line of standard input is a record.\n\n" +
			"A blank line is an empty value. To delete a key of a compacted topic, write a null value with --tombstone or --null-marker.\n" +
			"Input that consists of blank lines alone also writes null values.\n\n" +
			"With -K each line is a key, the separator and a value. With --input json each line is an object as consume -o json prints:\n" +
			"\"value\", and optionally \"key\", \"headers\", \"timestamp\", \"partition\" and their encodings. The records get new offsets,\n" +
			"and retention counts from their timestamps. Both formats skip blank lines and stop at the first malformed one.\n\n" +
			"With --schema the values are JSON, as consume --decode prints them, and are written in Confluent's wire format. Blank lines are\n" +
			"skipped, and the first invalid value stops the run. Give both commands the same --logical-types. An Avro union's value may be\n" +
			"wrapped as in {\"long\": 5}, and must be if it fits several branches.\n\n" +
			"--acks N with N of 2 or more waits for N replicas. If N reaches both a majority and min.insync.replicas, it also waits for\n" +
			"the commit, because under the isr rule a replica that lacks an uncommitted record may be elected. So with three replicas\n" +
			"and the defaults, --acks 2 waits exactly as all does. To leave a slow replica behind safely, give the topic the quorum rule.\n\n" +
			"A record with such a count has no sequence number, so it is not retried once it may have been written. With --acks 0 or 1\n" +
			"a retry can write a record twice.\n\n" +
			"With --expect-offset N, the first record is written only if the partition has no record at or after offset N, and each\n" +
			"further one only directly after its predecessor. They are sent one at a time. A conflict ends the run with exit code 11;\n" +
			"the records before it stay. The topic needs append.conditions.",
		Example: "  cordwood produce orders --count 2000 --rate 200/s --acks all --tag run1 --acked run1.acked\n" +
			"  echo hello | cordwood produce orders -k greeting\n  cordwood produce orders -k greeting --tombstone\n" +
			"  echo alice:42 | cordwood produce orders -K :\n  echo locked | cordwood produce ledger --expect-offset 42\n" +
			"  cordwood produce images -k logo --file logo.png\n" +
			"  echo '{\"price\": \"9.30\"}' | cordwood produce orders --schema orders-value --logical-types readable\n" +
			"  cordwood consume orders -e -o json | cordwood produce orders-copy --input json",
		ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Topic = args[0]
			if err := o.check(cmd); err != nil {
				return err
			}
			o.warnOfFlags(a, cmd)
			return produce(cmd.Context(), a, &o)
		}}, &ProduceView{})
	f := cmd.Flags()
	f.Int64Var(&o.count, "count", 0, "Generate this many records")
	f.IntVar(&o.size, "size", 0, "Size of generated values in bytes")
	f.StringVar(&o.rate, "rate", "", "Records per second, such as 200/s (default: no limit)")
	f.StringVar(&o.acks, "acks", "all", "Acknowledgements to wait for: 0, 1, all, or a number of replicas")
	f.StringVar(&o.tag, "tag", "", "Prefix of record ids (default: random)")
	f.StringVar(&o.ackedFile, "acked", "", "File to append partition, offset and id of each acknowledged record to")
	f.StringVarP(&o.key, "key", "k", "", "Key; {n} stands for the record's number")
	f.StringVarP(&o.separator, "key-separator", "K", "", `Split each line into key and value at the first such text; \t is a tab`)
	f.StringVar(&o.input, "input", InputLines, "Format of standard input: lines, or json as consume -o json prints")
	f.StringVar(&o.file, "file", "", "Write all of this file as the value of one record; - is standard input")
	o.schemas.register(f)
	f.BoolVar(&o.repartition, "repartition", false, "With --input json: choose partitions by key instead of keeping them")
	f.BoolVar(&o.create, "create", false, "Create the topic with the cluster's defaults if it does not exist")
	f.BoolVar(&o.tombstone, "tombstone", false, "Write one record, or --count records, with a null value; standard input is not read")
	f.StringVar(&o.nullMarker, "null-marker", "", "Line of standard input, or with -K its key or value, that stands for null, such as NULL")
	f.StringArrayVarP(&o.headers, "header", "H", nil, "Header, key=value; may be repeated")
	f.Int32VarP(&o.Partition, "partition", "p", -1, "Write to this partition only (default: chosen by key)")
	f.Int64Var(&o.expectOffset, "expect-offset", 0, "Write only if the partition has no record at or after this offset")
	f.StringVar(&o.Compression, "compression", "none", "none, gzip, snappy, lz4 or zstd")
	f.DurationVar(&o.Delivery, "delivery-timeout", 2*time.Minute, "Longest wait for an acknowledgement; then produce gives up")
	return cmd
}

// tagForm keeps ids readable: an id ends at the first space, and the number is what follows the last dash.
var tagForm = regexp.MustCompile(`^[A-Za-z0-9._:-]{1,64}$`)

func (o *ProduceOptions) check(cmd *cobra.Command) error {
	if cmd.Flags().Changed("count") && o.count < 0 || o.count < 0 {
		return cli.Usage("--count must not be negative")
	}
	if o.size < 0 || o.size > 1<<30 {
		return cli.Usage("--size must be between 0 and 1073741824")
	}
	if o.Delivery < time.Second {
		return cli.Usage("--delivery-timeout must be at least 1s")
	}
	if o.rate != "" {
		n, err := strconv.ParseFloat(strings.TrimSuffix(o.rate, "/s"), 64)
		if err != nil || n <= 0 || n > 1e9 {
			return cli.Usage(fmt.Sprintf("--rate %s: write records per second, such as 200/s", o.rate))
		}
		o.perSecond = n
	}
	switch strings.ToLower(o.acks) {
	case "all", "-1":
		o.AcksCount = -1
	default:
		n, err := strconv.ParseInt(o.acks, 10, 16)
		if err != nil || n < 0 {
			return cli.Usage(fmt.Sprintf("--acks %s: write 0, 1, all or a number of replicas", o.acks))
		}
		o.AcksCount = int16(n)
	}
	if o.tag == "" && (o.generates(cmd) || o.ackedFile != "") {
		var b [4]byte
		rand.Read(b[:])
		o.tag = "r" + hex.EncodeToString(b[:])
	}
	if o.tag != "" && !tagForm.MatchString(o.tag) {
		return cli.Usage(fmt.Sprintf("--tag %q: write letters, digits, . _ : and -", o.tag))
	}
	if _, ok := codecs[o.Compression]; !ok {
		return cli.Usage(fmt.Sprintf("--compression %s: write none, gzip, snappy, lz4 or zstd", o.Compression))
	}
	if err := o.checkNulls(cmd); err != nil {
		return err
	}
	if err := o.checkInput(cmd); err != nil {
		return err
	}
	if err := o.checkSchemas(cmd); err != nil {
		return err
	}
	headers, err := cli.KeyValues("-H", o.headers)
	if err != nil {
		return err
	}
	for _, h := range headers {
		o.header = append(o.header, kgo.RecordHeader{Key: h.Name, Value: []byte(h.Value)})
	}
	return o.checkCondition(cmd)
}

// checkNulls validates --tombstone and --null-marker.
func (o *ProduceOptions) checkNulls(cmd *cobra.Command) error {
	o.hasMarker = cmd.Flags().Changed("null-marker")
	if o.tombstone && !o.generates(cmd) {
		o.count = 1
	}
	switch {
	case o.tombstone && o.key == "":
		return cli.Usage("--tombstone needs the key to delete: -k KEY")
	case o.tombstone && (o.size > 0 || o.count == 0):
		return cli.Usage("--tombstone cannot be combined with --size or --count 0")
	case o.hasMarker && o.count > 0:
		return cli.Usage("--null-marker applies to standard input, which is not read with --count or --tombstone")
	}
	return nil
}

// generates reports whether records are generated rather than read.
func (o *ProduceOptions) generates(cmd *cobra.Command) bool { return cmd.Flags().Changed("count") }

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// Sink takes records in order. done is called once for each, from one goroutine, in the order of acknowledgement.
type Sink interface {
	Send(ctx context.Context, r *kgo.Record, done func(*kgo.Record, error))
	// Finish waits until done has been called for every record.
	Finish(ctx context.Context) error
	Close()
}

// produce sends all records and prints the summary.
func produce(ctx context.Context, a *cli.App, o *ProduceOptions) error {
	if err := o.schemas.load(ctx, a); err != nil {
		return err
	}
	acked, err := openAcked(o.ackedFile)
	if err != nil {
		return err
	}
	s, err := openSink(ctx, a, o)
	if err != nil {
		return errors.Join(err, acked.close())
	}
	var watch sync.WaitGroup
	defer watch.Wait()
	run, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if o.conditional {
		s = &conditionalSink{Sink: s, next: o.expectOffset, abort: cancel, refusals: o.refusals}
	}
	t := newTally(o, acked, cancel)
	watch.Go(func() { t.watch(run) })
	watch.Go(func() { o.refusals.watchLeaders(run, t.stalledFor) })
	stopProgress := func() {}
	if typed := o.count == 0 && cli.Terminal(a.In); !typed { // it would write over what is typed
		stopProgress = a.PollProgress(ctx, produceLineInterval, t.progress)
	}
	sendErr := sendAll(run, a, o, s, t)
	finishErr := s.Finish(run)
	sendErr = cmp.Or(context.Cause(run), sendErr) // the run may have been ended after the last record was sent
	s.Close()
	stopProgress()
	if err := acked.close(); err != nil {
		return err
	}
	v, firstErr := t.view()
	if err := a.Print(v); err != nil {
		return err
	}
	if o.ackedFile != "" && o.AcksCount != 0 && sendErr == nil {
		a.Note("acknowledged ids are in %s   (use: cordwood verify %s %s)", o.ackedFile, o.Topic, o.ackedFile)
	}
	if o.count > 0 && hasWaitingInput(a.In) { // only now, so that the writer of a pipe has had time
		a.Note("warning: standard input was not read, because --count and --tombstone generate records; head -n limits the input")
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if firstErr != nil && v.Acknowledged > 0 {
		firstErr = cli.NewFailure(cli.ExitPartial, "%d of %s failed, the first with: %w", v.Failed, cli.Count(int(v.Sent), "record"), firstErr)
	}
	return o.refusals.explain(a.Explain(ctx, cmp.Or(sendErr, finishErr, firstErr)))
}

// sendAll generates records, or reads them from standard input.
func sendAll(ctx context.Context, a *cli.App, o *ProduceOptions, s Sink, t *tally) error {
	next := o.generator()
	if o.count == 0 {
		next = inputReader(ctx, a, o)
	}
	pace := cli.NewPacer(o.perSecond)
	for n := int64(0); o.count == 0 || n < o.count; n++ {
		r, err := next(n)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = pace.Wait(ctx, n)
		}
		if err != nil {
			if cause := context.Cause(ctx); cause != nil {
				return cause
			}
			return err
		}
		t.sending()
		r.Context = context.WithValue(ctx, sentAt{}, time.Now())
		s.Send(ctx, r, t.done)
		if ctx.Err() != nil { // input that is already buffered must not follow a conflict
			return context.Cause(ctx)
		}
	}
	return nil
}

// generator returns a function that builds record n. Records share no memory.
func (o *ProduceOptions) generator() func(int64) (*kgo.Record, error) {
	return func(n int64) (*kgo.Record, error) {
		id := o.id(n)
		if o.tombstone {
			return o.encoded(o.record(n, id, nil))
		}
		value := make([]byte, 0, max(o.size, len(id)))
		value = append(value, id...)
		if len(value) < o.size {
			value = append(value, ' ')
		}
		for len(value) < o.size {
			value = append(value, '.')
		}
		return o.encoded(o.record(n, id, value))
	}
}

// encoded applies --key-schema to a generated record.
func (o *ProduceOptions) encoded(r *kgo.Record) (*kgo.Record, error) {
	if err := o.schemas.encode(r); err != nil {
		return nil, cli.Usage(err.Error())
	}
	return r, nil
}

// record adds key and headers to a value. id is "" for records without one.
func (o *ProduceOptions) record(n int64, id string, value []byte) *kgo.Record {
	r := &kgo.Record{Topic: o.Topic, Value: value, Partition: o.Partition}
	if o.key != "" {
		r.Key = []byte(strings.ReplaceAll(o.key, "{n}", strconv.FormatInt(n, 10)))
	}
	if id != "" {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: idHeader, Value: []byte(id)})
	}
	r.Headers = append(r.Headers, o.header...)
	return r
}

// id returns the id of record n, empty without a tag.
func (o *ProduceOptions) id(n int64) string {
	if o.tag == "" {
		return ""
	}
	return o.tag + "-" + strconv.FormatInt(n, 10)
}
