package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// Partition leaders keep their delivery state at the group's coordinator, with ReadShareGroupState and WriteShareGroupState. This file
// converts between those messages and plain values; share_state.go has the rules. A request is for one group, and its response has the
// partitions in the same order.

// TagShareState is the private field, in the partitions of these messages, for what Kafka's fields lack.
const TagShareState uint32 = 10175

// Limits of a ShareSnapshot. With them its record fits the smallest segment.
const (
	MaxShareRanges = 1 << 15
	MaxShareEpochs = 8
)

// Values of ShareRange.State, numbered as in Kafka. A leader may use further ones, which count as archiving.
const (
	ShareAvailable    int8 = 0
	ShareAcknowledged int8 = 2
	ShareArchiving    int8 = 3
	ShareArchived     int8 = 4
)

// ShareRange is a run of offsets with the same state and delivery count.
type ShareRange struct {
	First, Last int64
	State       int8
	Deliveries  int16
}

// ShareEpochEnd is the end offset of a leader epoch.
type ShareEpochEnd struct {
	Epoch int32
	End   int64
}

// ShareSnapshot is the durable delivery state of one share-partition.
type ShareSnapshot struct {
	StartOffset int64        // all records below it are finished; record.NoOffset until a leader has resolved share.auto.offset.reset
	Ranges      []ShareRange // ascending, disjoint and not below StartOffset
	LossEpoch   int32        // the partition's loss epoch that the state reflects
	// Epochs describes the writer's log, so that a later leader can find where its own diverges. The coordinator does not interpret it.
	Epochs []ShareEpochEnd
}

// ShareRead asks for the state of a share-partition, and makes the leader its only writer.
type ShareRead struct {
	ID          record.PartitionID
	LeaderEpoch int32
	// Peek asks only for the current token and state epoch, and changes nothing. The token is 0 if there is no state.
	Peek bool
}

// ShareReadResult is the response to a ShareRead.
type ShareReadResult struct {
	ID         record.PartitionID
	Err        *kerr.Error
	Token      int64 // authorizes writes until the next read, reset or deletion
	StateEpoch int32
	WriteEpoch int32 // the partition's leader epoch at the last write or reset; record.NoEpoch if there was none
	ShareSnapshot
}

// ShareWrite replaces the state of a share-partition.
type ShareWrite struct {
	ID                      record.PartitionID
	LeaderEpoch, StateEpoch int32
	Token                   int64
	Sequence                int64 // from 1 for each token, and higher for each new snapshot
	ShareSnapshot
}

// ShareWriteResult is the response to a ShareWrite.
type ShareWriteResult struct {
	ID  record.PartitionID
	Err *kerr.Error
}

// finished returns the number of acknowledged or archived offsets above the start offset.
func (s *ShareSnapshot) finished() (n int64) {
	for _, r := range s.Ranges {
		if r.State == ShareAcknowledged || r.State == ShareArchived {
			n += r.Last - r.First + 1
		}
	}
	return n
}

// hasDeadLetters reports whether a record waits for the dead-letter topic.
func (s *ShareSnapshot) hasDeadLetters() bool {
	return slices.ContainsFunc(s.Ranges, func(r ShareRange) bool { return r.State == ShareArchiving || r.State > ShareArchived })
}

// valid reports whether a snapshot keeps its invariants and limits.
func (s *ShareSnapshot) valid() bool {
	if s.StartOffset < record.NoOffset || len(s.Ranges) > MaxShareRanges || len(s.Epochs) > MaxShareEpochs {
		return false
	}
	last := s.StartOffset - 1
	for _, r := range s.Ranges {
		if r.First <= last || r.First < 0 || r.Last < r.First || r.State < 0 || r.Deliveries < 0 {
			return false
		}
		last = r.Last
	}
	return true
}

// NewShareReadRequest builds a ReadShareGroupState request.
func NewShareReadRequest(group string, reads []ShareRead) *kmsg.ReadShareGroupStateRequest {
	req := &kmsg.ReadShareGroupStateRequest{GroupID: group}
	for i, r := range reads {
		if i == 0 || r.ID.Topic != reads[i-1].ID.Topic {
			req.Topics = append(req.Topics, kmsg.ReadShareGroupStateRequestTopic{TopicID: r.ID.Topic})
		}
		p := kmsg.ReadShareGroupStateRequestTopicPartition{Partition: r.ID.Partition, LeaderEpoch: r.LeaderEpoch}
		if r.Peek {
			p.UnknownTags.Set(TagShareState, []byte{1})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// NewDeadLetterQuery builds a ReadShareGroupState request without partitions. Its response is that to a peek at each of the group's
// share-partitions with records that wait for their dead letters.
func NewDeadLetterQuery(group string) *kmsg.ReadShareGroupStateRequest {
	return NewShareReadRequest(group, nil)
}

// ShareReads is the inverse of NewShareReadRequest.
func ShareReads(req *kmsg.ReadShareGroupStateRequest) (reads []ShareRead) {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			id := record.PartitionID{Topic: t.TopicID, Partition: p.Partition}
			reads = append(reads, ShareRead{ID: id, LeaderEpoch: p.LeaderEpoch, Peek: shareField(&p.UnknownTags).Bool()})
		}
	}
	return reads
}

// shareReadResponse responds to a request with the result of f for each of its reads.
func shareReadResponse(req *kmsg.ReadShareGroupStateRequest, f func(ShareRead) ShareReadResult) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ReadShareGroupStateResponse)
	for _, read := range ShareReads(req) {
		r := f(read)
		p := kmsg.ReadShareGroupStateResponseTopicPartition{
			Partition: read.ID.Partition, ErrorCode: codeOf(r.Err), StateEpoch: r.StateEpoch, StartOffset: r.StartOffset,
		}
		for _, x := range r.Ranges {
			p.StateBatches = append(p.StateBatches, kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{
				FirstOffset: x.First, LastOffset: x.Last, DeliveryState: x.State, DeliveryCount: x.Deliveries,
			})
		}
		p.UnknownTags.Set(TagShareState, r.appendEpochs(kbin.AppendInt32(kbin.AppendInt64(nil, r.Token), r.WriteEpoch)))
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != read.ID.Topic {
			resp.Topics = append(resp.Topics, kmsg.ReadShareGroupStateResponseTopic{TopicID: read.ID.Topic})
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return resp
}

// ShareReadResults parses a ReadShareGroupState response. A malformed partition has the error CORRUPT_MESSAGE.
func ShareReadResults(resp *kmsg.ReadShareGroupStateResponse) (results []ShareReadResult) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			r := ShareReadResult{ID: record.PartitionID{Topic: t.TopicID, Partition: p.Partition}, Err: kerr.TypedErrorForCode(p.ErrorCode)}
			r.StateEpoch, r.StartOffset = p.StateEpoch, p.StartOffset
			for _, b := range p.StateBatches {
				r.Ranges = append(r.Ranges, ShareRange{b.FirstOffset, b.LastOffset, b.DeliveryState, b.DeliveryCount})
			}
			field := shareField(&p.UnknownTags)
			r.Token, r.WriteEpoch = field.Int64(), field.Int32()
			r.readEpochs(field)
			if r.Err == nil && !(field.Ok() && r.valid()) {
				r = ShareReadResult{ID: r.ID, Err: kerr.CorruptMessage}
			}
			results = append(results, r)
		}
	}
	return results
}

// NewShareWriteRequest builds a WriteShareGroupState request. It retains nothing of writes.
func NewShareWriteRequest(group string, writes []ShareWrite) *kmsg.WriteShareGroupStateRequest {
	req := &kmsg.WriteShareGroupStateRequest{GroupID: group}
	for i := range writes {
		w := &writes[i]
		if i == 0 || w.ID.Topic != writes[i-1].ID.Topic {
			req.Topics = append(req.Topics, kmsg.WriteShareGroupStateRequestTopic{TopicID: w.ID.Topic})
		}
		p := kmsg.NewWriteShareGroupStateRequestTopicPartition()
		p.Partition, p.StateEpoch, p.LeaderEpoch, p.StartOffset = w.ID.Partition, w.StateEpoch, w.LeaderEpoch, w.StartOffset
		p.StateBatches = make([]kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch, len(w.Ranges))
		for j, x := range w.Ranges {
			b := &p.StateBatches[j]
			b.FirstOffset, b.LastOffset, b.DeliveryState, b.DeliveryCount = x.First, x.Last, x.State, x.Deliveries
		}
		p.UnknownTags.Set(TagShareState, w.appendEpochs(kbin.AppendInt64(kbin.AppendInt64(nil, w.Token), w.Sequence)))
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// shareWriteResponse responds to a request with the result of f for each of its writes. A malformed write fails without a call.
func shareWriteResponse(req *kmsg.WriteShareGroupStateRequest, f func(*ShareWrite) *kerr.Error) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.WriteShareGroupStateResponse)
	for _, t := range req.Topics {
		result := kmsg.WriteShareGroupStateResponseTopic{TopicID: t.TopicID}
		for i := range t.Partitions {
			err := kerr.InvalidRequest
			if w, ok := parseShareWrite(t.TopicID, &t.Partitions[i]); ok {
				err = f(&w)
			}
			result.Partitions = append(result.Partitions, kmsg.WriteShareGroupStateResponseTopicPartition{
				Partition: t.Partitions[i].Partition, ErrorCode: codeOf(err),
			})
		}
		resp.Topics = append(resp.Topics, result)
	}
	return resp
}

func parseShareWrite(topic record.TopicID, p *kmsg.WriteShareGroupStateRequestTopicPartition) (w ShareWrite, ok bool) {
	w = ShareWrite{ID: record.PartitionID{Topic: topic, Partition: p.Partition}, LeaderEpoch: p.LeaderEpoch, StateEpoch: p.StateEpoch}
	w.StartOffset = p.StartOffset
	for _, b := range p.StateBatches {
		w.Ranges = append(w.Ranges, ShareRange{b.FirstOffset, b.LastOffset, b.DeliveryState, b.DeliveryCount})
	}
	field := shareField(&p.UnknownTags)
	w.Token, w.Sequence = field.Int64(), field.Int64()
	w.readEpochs(field)
	return w, field.Ok() && w.valid() && w.StartOffset >= 0 && w.Sequence > 0
}

// ShareWriteResults parses a WriteShareGroupState response.
func ShareWriteResults(resp *kmsg.WriteShareGroupStateResponse) (results []ShareWriteResult) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			id := record.PartitionID{Topic: t.TopicID, Partition: p.Partition}
			results = append(results, ShareWriteResult{ID: id, Err: kerr.TypedErrorForCode(p.ErrorCode)})
		}
	}
	return results
}

// shareField returns a reader of TagShareState, which is empty if the field is absent.
func shareField(tags *kmsg.Tags) *kbin.Reader {
	r := new(kbin.Reader)
	tags.Each(func(tag uint32, value []byte) {
		if tag == TagShareState {
			r.Src = value
		}
	})
	return r
}

// appendEpochs encodes LossEpoch and Epochs, for messages and records.
func (s *ShareSnapshot) appendEpochs(b []byte) []byte {
	b = kbin.AppendCompactArrayLen(kbin.AppendInt32(b, s.LossEpoch), len(s.Epochs))
	for _, e := range s.Epochs {
		b = kbin.AppendInt64(kbin.AppendInt32(b, e.Epoch), e.End)
	}
	return b
}

func (s *ShareSnapshot) readEpochs(r *kbin.Reader) {
	s.LossEpoch = r.Int32()
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		s.Epochs = append(s.Epochs, ShareEpochEnd{Epoch: r.Int32(), End: r.Int64()})
	}
}

func codeOf(err *kerr.Error) int16 {
	if err == nil {
		return 0
	}
	return err.Code
}
