package workload

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/torture/history"
	"cordwood/transport/client"
)

const startOffsetInterval = 500 * time.Millisecond

// watch records the group's start offsets until ctx ends.
func (s *Shares) watch(ctx context.Context) {
	for client.Pause(ctx, startOffsetInterval) {
		_, _ = s.startOffsets(ctx) // fails during faults
	}
}

// startOffsets asks the coordinator for the start offsets, and records them.
func (s *Shares) startOffsets(ctx context.Context) (map[client.TopicPartition]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: ShareGroup}}
	sent := s.run.now()
	resp, err := req.RequestWith(ctx, s.admin)
	if err != nil {
		return nil, err
	}
	starts := map[client.TopicPartition]int64{}
	for _, g := range resp.Groups {
		err = errors.Join(err, kerr.ErrorForCode(g.ErrorCode))
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if key, known := s.run.keyOf[topicPartition{t.Topic, p.Partition}]; known && p.ErrorCode == 0 && p.StartOffset >= 0 {
					starts[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.StartOffset
					s.record(history.ShareEvent{What: history.StartOffset, Key: key, Offset: p.StartOffset, Start: sent, End: s.run.now()})
				}
			}
		}
	}
	return starts, err
}

// Finish waits until the group has finished every record, stops its members and records its dead letters. Producers must have stopped.
// It returns an error if the group did not get there within limit.
func (s *Shares) Finish(ctx context.Context, limit time.Duration) error {
	s.stopWatcher()
	s.watcher.Wait()
	draining, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	unfinished := s.unfinished(draining)
	for unfinished != nil && client.Pause(draining, startOffsetInterval) {
		if err := s.unfinished(draining); draining.Err() == nil {
			unfinished = err
		}
	}
	s.stopMembers()
	s.members.Wait()
	reading, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return errors.Join(unfinished, s.recordOutcome(reading))
}

// unfinished describes the first key with records at or after the group's start offset, or returns nil.
func (s *Shares) unfinished(ctx context.Context) error {
	starts, err := s.startOffsets(ctx)
	if err != nil {
		return fmt.Errorf("start offsets of the share group: %w", err)
	}
	unread, err := s.admin.UnreadUncommitted(ctx, starts)
	if err != nil {
		return fmt.Errorf("lag of the share group: %w", err)
	}
	for key := range s.run.keys {
		at := s.run.topicPartition(key)
		p := client.TopicPartition{Topic: at.topic, Partition: at.partition}
		start, started := starts[p]
		if !started {
			return fmt.Errorf("the share group has not started in %s/%d", p.Topic, p.Partition)
		}
		if unread[p].Records() > 0 {
			return fmt.Errorf("the share group has finished %s/%d up to offset %d of %d", p.Topic, p.Partition, start, unread[p].End)
		}
	}
	return nil
}

// recordOutcome reads the start offsets and then the dead letters, so that those cover all records below them. Without all dead letters,
// it records no Drained event.
func (s *Shares) recordOutcome(ctx context.Context) error {
	starts, err := s.startOffsets(ctx)
	if err != nil {
		return fmt.Errorf("start offsets of the share group: %w", err)
	}
	leaders, err := s.admin.Leaders(ctx, DeadLetterTopic)
	for p := 0; err == nil && p < len(leaders.Nodes); p++ {
		err = s.recordDeadLetters(ctx, int32(p))
	}
	if err != nil {
		return fmt.Errorf("read the dead letters: %w", err)
	}
	now := s.run.now()
	for key := range s.run.keys {
		at := s.run.topicPartition(key)
		if start, started := starts[client.TopicPartition{Topic: at.topic, Partition: at.partition}]; started {
			s.record(history.ShareEvent{What: history.Drained, Key: key, Offset: start, Start: now, End: now})
		}
	}
	return nil
}

func (s *Shares) recordDeadLetters(ctx context.Context, partition int32) error {
	ends, err := s.admin.AllOffsets(ctx, DeadLetterTopic, []int32{partition}, client.End)
	if err != nil {
		return err
	}
	offsets := make([]int64, ends[partition])
	for i := range offsets {
		offsets[i] = int64(i)
	}
	at := client.TopicPartition{Topic: DeadLetterTopic, Partition: partition}
	return s.admin.RecordsAt(ctx, at, offsets, func(letters []client.Record) error {
		for _, letter := range letters {
			headers := map[string]string{}
			for _, h := range letter.Headers {
				headers[string(h[0])] = string(h[1])
			}
			number, numberErr := strconv.ParseInt(headers["__dlq.errors.partition"], 10, 32)
			offset, offsetErr := strconv.ParseInt(headers["__dlq.errors.offset"], 10, 64)
			key, known := s.run.keyOf[topicPartition{headers["__dlq.errors.topic"], int32(number)}]
			if !known || numberErr != nil || offsetErr != nil {
				return fmt.Errorf("the letter at offset %d names no record of this run: %q", letter.Offset, headers)
			}
			value, _ := strconv.ParseInt(string(letter.Value), 10, 64) // that of a tombstone has none
			now := s.run.now()
			s.record(history.ShareEvent{What: history.DeadLetter, Key: key, Offset: offset, Value: value, Start: now, End: now})
		}
		return nil
	})
}
