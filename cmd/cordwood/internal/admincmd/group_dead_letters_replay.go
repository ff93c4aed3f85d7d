package admincmd

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// Outcomes of the replay of a dead letter.
const (
	letterReplayed = "replayed"
	letterCopied   = "copied"
	letterGone     = "gone"
	letterFailed   = "failed"
)

// replaySources maps the records that a replay reads to their letters, by partition and offset.
type replaySources map[client.TopicPartition]map[int64]*deadLetter

func (s replaySources) add(p client.TopicPartition, offset int64, l *deadLetter) {
	if s[p] == nil {
		s[p] = map[int64]*deadLetter{}
	}
	s[p][offset] = l
}

// replayDeadLetters produces the originals, and the copies of those that are gone. It sets the status of every letter.
//
// Originals are read only from partitions in which the group has a start offset. Anyone who may write to the dead-letter topic can forge
// a letter, and must not make the caller copy records of any other topic.
func replayDeadLetters(ctx context.Context, a *cli.App, c *client.Client, v *deadLettersView) (cli.View, error) {
	groups, err := c.DescribeGroups(ctx, v.Group)
	if err != nil && !errors.As(err, new(*client.NoGroupError)) {
		return nil, err
	}
	consumed := map[client.TopicPartition]bool{}
	for _, g := range groups {
		for _, p := range g.Partitions {
			consumed[client.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p.Committed >= 0
		}
	}
	originals, copies := replaySources{}, replaySources{}
	for _, l := range v.Letters {
		l.Status, l.Message = letterGone, "the group has no start offset in that partition"
		if p := (client.TopicPartition{Topic: l.Topic, Partition: l.Partition}); consumed[p] {
			l.Message = "the record is no longer in its topic"
			originals.add(p, l.Offset, l)
		}
	}
	large := &cli.LargeProducer{App: a, Options: append(replayOptions(a), kgo.ProducerBatchCompression(kgo.GzipCompression()))}
	defer large.Close()
	replay(ctx, c, large, originals, v.ReplayedTo, letterReplayed)
	for _, l := range v.Letters {
		if l.Status == letterGone && l.copyAt != nil {
			copies.add(client.TopicPartition{Topic: v.Topic, Partition: l.copyAt.partition}, l.copyAt.offset, l)
		}
	}
	replay(ctx, c, large, copies, v.ReplayedTo, letterCopied)
	missed := 0
	for _, l := range v.Letters {
		if l.Status == letterGone || l.Status == letterFailed {
			missed++
		}
	}
	if missed > 0 {
		return v, cli.NewFailure(cli.ExitPartial, "%d of %s not replayed", missed, cli.Count(len(v.Letters), "dead letter"))
	}
	return v, nil
}

// replayOptions applies --timeout to each record. Without the second option, the library would ignore the timeout and an interrupt
// for a record that may have been appended.
func replayOptions(a *cli.App) []kgo.Opt {
	return []kgo.Opt{kgo.RecordDeliveryTimeout(max(a.Timeout, time.Second)), kgo.AllowIdempotentProduceCancellation()}
}

// describeReplayFailure explains why a record was not acknowledged. Only a broker's final rejection is definite: the producer
// reports a record that has timed out with its last error, which may be a retriable one or one of the network.
func describeReplayFailure(err error) string {
	var brokerError *kerr.Error
	rejected := errors.As(err, &brokerError) && !brokerError.Retriable && !errors.Is(err, kgo.ErrRecordTimeout)
	if rejected {
		return cli.Describe(err)
	}
	return "not acknowledged, but it may still be written: " + cli.Describe(err)
}

// replay produces those of the sources that exist, and gives their letters the status done. A failure affects only its own partition.
func replay(ctx context.Context, c *client.Client, large *cli.LargeProducer, sources replaySources, target, done string) {
	partitions := slices.SortedFunc(maps.Keys(sources), func(a, b client.TopicPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, p := range partitions {
		pending := sources[p]
		err := c.RecordsAt(ctx, p, cli.SortedKeys(pending), func(records []client.Record) error {
			letters := map[*kgo.Record]*deadLetter{}
			var batch []*kgo.Record
			for i := range records {
				r := replayedRecord(&records[i], target)
				letters[r] = pending[records[i].Offset]
				batch = append(batch, r)
				delete(pending, records[i].Offset)
			}
			for _, result := range c.ProduceSync(ctx, batch...) {
				if r := result.Record; errors.Is(result.Err, kerr.MessageTooLarge) {
					result.Err = large.Produce(ctx, &kgo.Record{Topic: target, Key: r.Key, Value: r.Value, Headers: r.Headers})
				}
				l := letters[result.Record]
				l.Status, l.Message = done, ""
				if result.Err != nil {
					l.Status, l.Message = letterFailed, describeReplayFailure(result.Err)
				}
			}
			return ctx.Err()
		})
		if err != nil {
			for _, l := range pending {
				l.Status, l.Message = letterFailed, cli.Describe(err)
			}
		}
	}
}

// replayedRecord gets a new timestamp, so that retention does not delete it early, and loses the headers of a dead letter.
func replayedRecord(source *client.Record, target string) *kgo.Record {
	r := &kgo.Record{Topic: target, Key: source.Key, Value: source.Value}
	for _, h := range source.Headers {
		if key := string(h[0]); !strings.HasPrefix(key, deadLetterHeader) {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: key, Value: h[1]})
		}
	}
	return r
}
