package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The checks use only an ordinary client and what the clients saw, so they share no code with mirror verify.

// topicRecords has the records of each partition of a topic.
type topicRecords [wordPartitions][]*kgo.Record

// history is what the clients saw, on both clusters. The maps are by topic.
type history struct {
	serial atomic.Int64 // of the last record

	mu        sync.Mutex
	written   map[string]topicRecords // acknowledged, in order of their offsets
	committed map[string]topicRecords // the same without aborted records
	delivered map[string]topicRecords // to the topic's group, in order of delivery
}

func newHistory() *history {
	return &history{written: map[string]topicRecords{}, committed: map[string]topicRecords{}, delivered: map[string]topicRecords{}}
}

func (h *history) acknowledge(records []*kgo.Record, aborted bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	insert := func(into map[string]topicRecords, r *kgo.Record) {
		t := into[r.Topic]
		i, _ := slices.BinarySearchFunc(t[r.Partition], r, func(a, b *kgo.Record) int { return cmp.Compare(a.Offset, b.Offset) })
		t[r.Partition] = slices.Insert(t[r.Partition], i, r)
		into[r.Topic] = t
	}
	for _, r := range records {
		insert(h.written, r)
		if !aborted {
			insert(h.committed, r)
		}
	}
}

func (h *history) deliver(records []*kgo.Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range records {
		t := h.delivered[r.Topic]
		t[r.Partition] = append(t[r.Partition], r)
		h.delivered[r.Topic] = t
	}
}

// describe returns what a producer chose or learned about a record.
func describe(r *kgo.Record) string {
	return fmt.Sprintf("{offset %d key %q value %q tombstone %v headers %q time %d}",
		r.Offset, r.Key, r.Value, r.Value == nil, r.Headers, r.Timestamp.UnixMilli())
}

// describeStored adds the attributes and the producer of the record's batch.
func describeStored(r *kgo.Record) string {
	return fmt.Sprintf("%s attributes %v producer %d/%d", describe(r), r.Attrs, r.ProducerID, r.ProducerEpoch)
}

// compareRecords requires got to be want. Of a compacted topic, records may be missing that a later one replaces.
func compareRecords(got, want topicRecords, compacted bool, describe func(*kgo.Record) string) error {
	for partition, rest := range got {
		latest := map[string]int64{}
		for _, w := range want[partition] {
			latest[string(w.Key)] = w.Offset
		}
		for _, w := range want[partition] {
			switch {
			case len(rest) > 0 && describe(rest[0]) == describe(w):
				rest = rest[1:]
			case compacted && latest[string(w.Key)] > w.Offset:
			case len(rest) == 0:
				return fmt.Errorf("partition %d ends before %s", partition, describe(w))
			default:
				return fmt.Errorf("partition %d has %s, want %s", partition, describe(rest[0]), describe(w))
			}
		}
		if len(rest) > 0 {
			return fmt.Errorf("partition %d has %s after the last record", partition, describe(rest[0]))
		}
	}
	return nil
}

// listed adds the errors of single partitions to that of a request.
func listed(offsets kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
	return offsets, errors.Join(err, offsets.Error())
}

// readLog reads a topic up to its present end, with its control records. The last offset of each partition must have a record.
func readLog(ctx context.Context, seeds []string, topic string, isolation kgo.IsolationLevel) (records topicRecords, err error) {
	ctx, cancel := context.WithTimeout(ctx, workLimit)
	defer cancel()
	c, err := kgo.NewClient(patient(seeds, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(isolation), kgo.KeepControlRecords())...)
	if err != nil {
		return records, err
	}
	defer c.Close()
	next, err := listed(kadm.NewClient(c).ListStartOffsets(ctx, topic))
	if err != nil {
		return records, err
	}
	ends, err := listed(kadm.NewClient(c).ListEndOffsets(ctx, topic))
	if err != nil {
		return records, err
	}
	for n, end := range ends[topic] {
		for at := next[topic][n].Offset; at < end.Offset; {
			if last := len(records[n]) - 1; last >= 0 && records[n][last].Offset+1 > at {
				at = records[n][last].Offset + 1
				continue
			}
			fetches := c.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return records, fmt.Errorf("read %s/%d at offset %d of %d: %w", topic, n, at, end.Offset, err)
			}
			fetches.EachRecord(func(r *kgo.Record) { records[r.Partition] = append(records[r.Partition], r) })
		}
	}
	return records, nil
}

// hasGaps returns an error unless compaction has removed records from every partition of a topic that starts at offset 0.
func hasGaps(ctx context.Context, seeds []string, topic string) error {
	log, err := readLog(ctx, seeds, topic, kgo.ReadUncommitted())
	for n, records := range log {
		if err == nil && (len(records) == 0 || records[len(records)-1].Offset < int64(len(records))) {
			err = fmt.Errorf("%s/%d has no gap", topic, n)
		}
	}
	return err
}

// inputs maps each group to its input topic.
func inputs() map[string]string {
	topics := map[string]string{streamsGroup: linesTopic}
	for _, topic := range consumedTopics {
		topics[topic] = topic
	}
	return topics
}

// committing returns an error unless every group has committed offsets for all of its input.
func committing(ctx context.Context, cluster *kadm.Client) error {
	for group, topic := range inputs() {
		offsets, err := cluster.FetchOffsets(ctx, group)
		if err != nil {
			return err
		}
		for n := range int32(wordPartitions) {
			if o, _ := offsets.Lookup(topic, n); o.At <= 0 {
				return fmt.Errorf("group %s has no offset for %s/%d", group, topic, n)
			}
		}
	}
	return nil
}

// inTheMiddle makes sure that the cut-over tests something: every group has committed records left to read in each partition.
func (m *migration) inTheMiddle(ctx context.Context) error {
	for group, topic := range inputs() {
		offsets, err := m.source.FetchOffsets(ctx, group)
		if err != nil {
			return err
		}
		for n, records := range m.committed[topic] {
			if o, _ := offsets.Lookup(topic, int32(n)); o.At <= 0 || o.At > records[len(records)-1].Offset {
				return fmt.Errorf("group %s is at offset %d of %s/%d, not in the middle", group, o.At, topic, n)
			}
		}
	}
	return nil
}

// positions describes the offset range of every partition and the offsets of every group.
func (m *migration) positions(ctx context.Context, cluster *kadm.Client) (string, error) {
	starts, err := listed(cluster.ListStartOffsets(ctx, m.topics...))
	if err != nil {
		return "", err
	}
	ends, err := listed(cluster.ListEndOffsets(ctx, m.topics...))
	if err != nil {
		return "", err
	}
	var lines []string
	ends.Each(func(e kadm.ListedOffset) {
		lines = append(lines, fmt.Sprintf("%s/%d: %d to %d", e.Topic, e.Partition, starts[e.Topic][e.Partition].Offset, e.Offset))
	})
	for group := range inputs() {
		offsets, err := cluster.FetchOffsets(kadm.RequireStable(ctx), group)
		if err = errors.Join(err, offsets.Error()); err != nil {
			return "", err
		}
		offsets.Each(func(o kadm.OffsetResponse) {
			lines = append(lines, fmt.Sprintf("%s/%d: group %s at %d %q", o.Topic, o.Partition, group, o.At, o.Metadata))
		})
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n"), nil
}

// compareClusters compares the promoted topics, those of Streams too, and the groups with the source's.
func (m *migration) compareClusters(ctx context.Context) error {
	progress("  comparing the clusters")
	want, err := m.positions(ctx, m.source)
	if err != nil {
		return err
	}
	got, err := m.positions(ctx, m.target)
	if err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("the target has\n%s\nand the source has\n%s", got, want)
	}
	for _, topic := range m.topics {
		if topic == compactedTopic || isChangelog(topic) {
			continue // each cluster compacts on its own; checkClients covers them
		}
		for _, isolation := range []kgo.IsolationLevel{kgo.ReadUncommitted(), kgo.ReadCommitted()} {
			want, wantErr := readLog(ctx, m.old.Seeds(), topic, isolation)
			got, gotErr := readLog(ctx, m.cluster.Bootstrap(), topic, isolation)
			if err := cmp.Or(wantErr, gotErr, compareRecords(got, want, false, describeStored)); err != nil {
				return fmt.Errorf("the target's %s, compared with the source's: %w", topic, err)
			}
			if topic == compressedTopic && !usesEveryCodec(got[0]) {
				return fmt.Errorf("%s lacks batches of some codec", topic)
			}
		}
	}
	m.note("%d records migrated", m.serial.Load())
	return nil
}

func usesEveryCodec(records []*kgo.Record) bool {
	used := map[uint8]bool{}
	for _, r := range records {
		used[r.Attrs.CompressionType()] = true
	}
	delete(used, 0)
	return len(used) == len(codecs)
}

func (m *migration) usesQuorum(ctx context.Context) error {
	return m.until(ctx, workLimit, "commit.rule=quorum", func(ctx context.Context) error {
		described, err := m.target.DescribeTopicConfigs(ctx, transactionalTopic)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == "commit.rule" && c.MaybeValue() == "quorum" }) {
			return errors.New("the topic has another rule")
		}
		return nil
	})
}

// checkClients compares the target's topics, the groups' records and the counts with all that was acknowledged on both clusters.
func (m *migration) checkClients(ctx context.Context) error {
	progress("  checking records, groups and counts")
	for topic, written := range m.written {
		views := map[kgo.IsolationLevel]topicRecords{kgo.ReadUncommitted(): written, kgo.ReadCommitted(): m.committed[topic]}
		for isolation, want := range views {
			got, err := readLog(ctx, m.cluster.Bootstrap(), topic, isolation)
			for n := range got {
				got[n] = slices.DeleteFunc(got[n], func(r *kgo.Record) bool { return r.Attrs.IsControl() })
			}
			if err = cmp.Or(err, compareRecords(got, want, topic == compactedTopic, describe)); err != nil {
				return fmt.Errorf("the target's %s, compared with the acknowledged records: %w", topic, err)
			}
		}
	}
	for _, topic := range consumedTopics {
		err := m.until(ctx, workLimit, "group "+topic+" to get each record once", func(context.Context) error {
			m.mu.Lock()
			defer m.mu.Unlock()
			return compareRecords(m.delivered[topic], m.committed[topic], topic == compactedTopic, describe)
		})
		if err != nil {
			return err
		}
	}
	m.note("%d in the end, each at its offset and consumed once unless aborted or compacted", m.serial.Load())
	return m.checkCounts(ctx)
}

func (m *migration) checkCounts(ctx context.Context) (err error) {
	w := wordCount{stage: m.stage, written: map[string]int{}}
	for _, lines := range m.written[linesTopic] {
		for _, line := range lines {
			for word := range strings.FieldsSeq(string(line.Value)) {
				w.written[word]++
			}
		}
	}
	if w.counts, err = read(m.cluster.Bootstrap(), countsTopic); err != nil {
		return err
	}
	defer w.counts.close()
	if err := w.counted(ctx); err != nil {
		return err
	}
	return w.check()
}
