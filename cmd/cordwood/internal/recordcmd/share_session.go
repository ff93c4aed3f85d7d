package recordcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

const (
	openEpoch       = 0 // of the fetch that opens a session
	recordLimitMode = 1 // a fetch locks at most MaxRecords (KIP-1206)

	ackGap kgo.AckStatus = 0 // the offset has no record
)

var errUnreadableBatch = errors.New("unreadable batch")

// shareSession is a member's share session with one leader.
type shareSession struct {
	m       *shareMember
	node    *kgo.Broker
	topicID [16]byte
	wanted  []int32 // partitions

	epoch          int32
	added          []int32 // the partitions that the leader has in the session
	lockDuration   time.Duration
	mostDeliveries int16                             // of any record that was locked
	pending        map[int32]map[int64]kgo.AckStatus // acknowledgements to send, by partition and offset
}

// fetch locks up to maxRecords records. It may return some together with the error of another partition.
func (s *shareSession) fetch(ctx context.Context, maxRecords int32, wait time.Duration) (records []*kgo.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, shareRequestTimeout)
	defer cancel()
	resp, err := s.fetchRequest(maxRecords, wait).RequestWith(ctx, s.node)
	if err == nil {
		err = client.Refused("group "+s.m.group, resp.ErrorCode, resp.ErrorMessage)
	}
	s.advance(err)
	if err != nil {
		return nil, err
	}
	s.added = s.wanted
	s.lockDuration = time.Duration(resp.AcquisitionLockTimeoutMillis) * time.Millisecond
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			acquired, failure := s.acquiredRecords(&t.Partitions[i])
			records = append(records, acquired...)
			err = cmp.Or(err, failure)
		}
	}
	return records, err
}

func (s *shareSession) fetchRequest(maxRecords int32, wait time.Duration) *kmsg.ShareFetchRequest {
	topic := kmsg.ShareFetchRequestTopic{TopicID: s.topicID}
	for _, p := range s.wanted {
		topic.Partitions = append(topic.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	req := &kmsg.ShareFetchRequest{
		GroupID: &s.m.group, MemberID: &s.m.id, ShareSessionEpoch: s.epoch, Topics: []kmsg.ShareFetchRequestTopic{topic},
		MaxWaitMillis: int32(wait.Milliseconds()), MinBytes: 1, MaxBytes: cli.ReadBytes,
		MaxRecords: maxRecords, BatchSize: maxRecords, ShareAcquireMode: recordLimitMode,
	}
	forgotten := slices.DeleteFunc(slices.Clone(s.added), func(p int32) bool { return slices.Contains(s.wanted, p) })
	if len(forgotten) > 0 {
		req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: s.topicID, Partitions: forgotten}}
	}
	return req
}

// advance moves to the next epoch or, after a failed request, to a new session.
func (s *shareSession) advance(err error) {
	s.epoch++
	if err != nil {
		s.epoch, s.added = openEpoch, nil
	}
}

// acquiredRecords picks the locked records from whole batches, and marks the locked offsets without a record as gaps.
func (s *shareSession) acquiredRecords(p *kmsg.ShareFetchResponseTopicPartition) (records []*kgo.Record, err error) {
	name := fmt.Sprintf("%s/%d", s.m.topic, p.Partition)
	if p.ErrorCode != 0 || len(p.AcquiredRecords) == 0 {
		return nil, client.Refused(name, p.ErrorCode, p.ErrorMessage)
	}
	batches := &kmsg.FetchResponseTopicPartition{Partition: p.Partition, RecordBatches: p.Records}
	options := kgo.ProcessFetchPartitionOpts{Topic: s.m.topic, Partition: p.Partition}
	decoded, end := kgo.ProcessFetchPartition(options, batches, kgo.DefaultDecompressor(), nil)
	if decoded.Err != nil {
		return nil, fmt.Errorf("%s: %w: %w", name, errUnreadableBatch, decoded.Err)
	}
	byOffset := map[int64]*kgo.Record{}
	for _, r := range decoded.Records {
		byOffset[r.Offset] = r
	}
	for _, acquired := range p.AcquiredRecords {
		s.mostDeliveries = max(s.mostDeliveries, acquired.DeliveryCount)
		for offset := acquired.FirstOffset; offset <= acquired.LastOffset && offset < end; offset++ {
			if r := byOffset[offset]; r != nil {
				records = append(records, r)
			} else {
				s.mark(p.Partition, offset, ackGap)
			}
		}
	}
	return records, nil
}

// mark adds an acknowledgement to the next flush.
func (s *shareSession) mark(partition int32, offset int64, kind kgo.AckStatus) {
	if s.pending == nil {
		s.pending = map[int32]map[int64]kgo.AckStatus{}
	}
	if s.pending[partition] == nil {
		s.pending[partition] = map[int64]kgo.AckStatus{}
	}
	s.pending[partition][offset] = kind
}

// flush sends the pending acknowledgements once, even if ctx has ended.
func (s *shareSession) flush(ctx context.Context) error {
	if len(s.pending) == 0 {
		return nil
	}
	topic := kmsg.ShareAcknowledgeRequestTopic{TopicID: s.topicID}
	for number, kinds := range s.pending {
		topic.Partitions = append(topic.Partitions,
			kmsg.ShareAcknowledgeRequestTopicPartition{Partition: number, AcknowledgementBatches: acknowledgementBatches(kinds)})
	}
	s.pending = nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shareRequestTimeout)
	defer cancel()
	req := &kmsg.ShareAcknowledgeRequest{
		GroupID: &s.m.group, MemberID: &s.m.id, ShareSessionEpoch: s.epoch, Topics: []kmsg.ShareAcknowledgeRequestTopic{topic},
	}
	resp, err := req.RequestWith(ctx, s.node)
	if err == nil {
		err = client.Refused("group "+s.m.group, resp.ErrorCode, resp.ErrorMessage)
	}
	s.advance(err)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, client.Refused(fmt.Sprintf("%s/%d", s.m.topic, p.Partition), p.ErrorCode, p.ErrorMessage))
		}
	}
	return err
}

type acknowledgementBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

func acknowledgementBatches(kinds map[int64]kgo.AckStatus) (batches []acknowledgementBatch) {
	for _, offset := range cli.SortedKeys(kinds) {
		if before, adjacent := kinds[offset-1]; adjacent && before == kinds[offset] {
			batches[len(batches)-1].LastOffset = offset
			continue
		}
		kind := int8(kinds[offset])
		batches = append(batches, acknowledgementBatch{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{kind}})
	}
	return batches
}
