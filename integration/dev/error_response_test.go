package dev

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/frame"
)

func nameByID(id [16]byte) string { return string(id[:1]) }

// fill gives every list in a request two elements: topics a and b, partitions 0 and 1.
func fill(v reflect.Value, n int) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), n)
	case reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() {
				fill(value, n)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fill(v.Index(0), 0)
		fill(v.Index(1), 1)
	case reflect.Array:
		v.Index(0).SetUint(uint64('a' + n))
	case reflect.String:
		v.SetString(string(rune('a' + n)))
	case reflect.Int32:
		v.SetInt(int64(n))
	}
}

func sampleRequest(key kmsg.Key, version int16) *request {
	q := &request{body: key.Request()}
	fill(q.fields(), 0)
	if produce, ok := q.body.(*kmsg.ProduceRequest); ok {
		produce.Acks = -1
	}
	q.body.SetVersion(version)
	return q
}

// countCodes counts the error codes in a response that equal code.
func countCodes(v reflect.Value, code int16) (n int) {
	if f := v.FieldByName("ErrorCode"); f.IsValid() && f.Int() == int64(code) {
		n++
	}
	for _, list := range []string{"Topics", "Partitions", "Groups", "Coordinators"} {
		for _, e := range elements(v, list) {
			n += countCodes(e, code)
		}
	}
	return n
}

// Every error must survive encoding in every version, and an item error must hit only the selected item.
func TestEveryErrorReachesTheClient(t *testing.T) {
	for key, codes := range errorCodes {
		for _, e := range slices.Concat(codes.item, codes.request) {
			for version := range key.Request().MaxVersion() + 1 {
				name := fmt.Sprintf("%s v%d %s", key.Name(), version, e.Message)
				q, err := decodeRequest(sampleRequest(key, version).encode()[frame.SizeBytes:], nameByID)
				require.NoError(t, err, name)
				spec := Spec{Action: actionError, API: key.Name(), Error: e.Message}
				perItem := slices.Contains(codes.item, e)
				if perItem {
					if spec.Topic = "b"; slices.Contains(matchFields(key), fieldPartition) {
						spec.Partition = new(int32(1))
					}
				}
				r, err := compile(spec, testAPIs)
				require.NoError(t, err, name)
				if !canReturn(q, e) || followsEffect(e) {
					continue
				}
				require.True(t, r.matches(q), name)
				before := len(q.items())
				edit, forward := injectError(q, r)
				require.Equal(t, perItem, forward, name)
				resp, received := q.body.ResponseKind(), q.body.ResponseKind()
				edit(resp)
				require.NoError(t, received.ReadFrom(resp.AppendTo(nil)), name)
				found := countCodes(reflect.ValueOf(received).Elem(), e.Code)
				require.Positive(t, found, name)
				if perItem {
					require.Equal(t, 1, found, name)
					require.Len(t, q.items(), before-1, name)
					require.False(t, r.matches(q), "%s: the node must not get the failed item", name)
				}
			}
		}
	}
}

func TestErrorsSkipRequestsThatCannotGetThem(t *testing.T) {
	for name, want := range map[string]bool{
		"NOT_LEADER_OR_FOLLOWER": true, "NOT_ENOUGH_REPLICAS": false, "OUT_OF_ORDER_SEQUENCE_NUMBER": false, "INVALID_PRODUCER_EPOCH": false,
		"UNKNOWN_TOPIC_ID": false,
	} {
		r, err := compile(Spec{Action: actionError, API: "Produce", Error: name}, testAPIs)
		require.NoError(t, err)
		plain := &kmsg.ProduceRequest{Version: 9, Acks: 1, Topics: []kmsg.ProduceRequestTopic{{Topic: "a"}}}
		require.Equal(t, want, r.matches(&request{body: plain}), name)
	}
}

func TestErrorsDependOnTheVersionAndTheEpochs(t *testing.T) {
	fetch := func(version int16, leaderEpoch int32) kmsg.Request {
		partitions := []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: leaderEpoch}}
		return &kmsg.FetchRequest{Version: version, Topics: []kmsg.FetchRequestTopic{{Topic: "a", Partitions: partitions}}}
	}
	for i, tc := range []struct {
		body kmsg.Request
		err  *kerr.Error
		want bool
	}{
		{fetch(11, 0), kerr.FencedLeaderEpoch, true},
		{fetch(11, -1), kerr.FencedLeaderEpoch, false},
		{fetch(8, 0), kerr.UnknownLeaderEpoch, false},
		{&kmsg.EndTxnRequest{Version: 1}, kerr.InvalidProducerEpoch, true},
		{&kmsg.EndTxnRequest{Version: 1}, kerr.ProducerFenced, false},
		{&kmsg.EndTxnRequest{Version: 2}, kerr.InvalidProducerEpoch, false},
		{&kmsg.TxnOffsetCommitRequest{Version: 3}, kerr.InvalidProducerEpoch, true},
		{&kmsg.TxnOffsetCommitRequest{Version: 1}, kerr.CoordinatorLoadInProgress, false},
		{sampleRequest(kmsg.ListOffsets, 4).body, kerr.LeaderNotAvailable, true},
		{sampleRequest(kmsg.ListOffsets, 5).body, kerr.LeaderNotAvailable, false},
		{sampleRequest(kmsg.OffsetFetch, 8).body, kerr.UnstableOffsetCommit, false},
		{&kmsg.ConsumerGroupHeartbeatRequest{MemberID: "m"}, kerr.FencedMemberEpoch, false},
		{&kmsg.ConsumerGroupHeartbeatRequest{MemberID: "m", MemberEpoch: 1}, kerr.FencedMemberEpoch, true},
	} {
		q, err := decodeRequest((&request{body: tc.body}).encode()[frame.SizeBytes:], nameByID)
		require.NoError(t, err)
		r, err := compile(Spec{Action: actionError, API: q.key().Name(), Error: tc.err.Message}, testAPIs)
		require.NoError(t, err)
		require.Equal(t, tc.want, r.matches(q), "case %d", i)
	}
}

func TestAddPartitionsToTxnBlamesOnlyTheSelectedTopic(t *testing.T) {
	r, err := parse(`{"action":"error","api":"AddPartitionsToTxn","error":"TOPIC_AUTHORIZATION_FAILED","topic":"b"}`)
	require.NoError(t, err)
	edit, forward := injectError(sampleRequest(kmsg.AddPartitionsToTxn, 3), r)
	require.False(t, forward)
	var resp kmsg.AddPartitionsToTxnResponse
	edit(&resp)
	got := map[string][]error{}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			got[topic.Topic] = append(got[topic.Topic], kerr.ErrorForCode(p.ErrorCode))
		}
	}
	require.Equal(t, map[string][]error{
		"a": {kerr.OperationNotAttempted, kerr.OperationNotAttempted}, "b": {kerr.TopicAuthorizationFailed, kerr.TopicAuthorizationFailed},
	}, got)
}

func TestUnstableOffsetCommitHidesOnlyTheSelectedOffset(t *testing.T) {
	r, err := parse(`{"action":"error","api":"OffsetFetch","error":"UNSTABLE_OFFSET_COMMIT","group":"b","topic":"a","partition":1}`)
	require.NoError(t, err)
	q := sampleRequest(kmsg.OffsetFetch, 8)
	q.body.(*kmsg.OffsetFetchRequest).RequireStable = true
	require.True(t, r.matches(q))
	edit, forward := injectError(q, r)
	require.True(t, forward)
	var got, want kmsg.OffsetFetchResponse
	for _, resp := range []*kmsg.OffsetFetchResponse{&got, &want} {
		fill(reflect.ValueOf(resp).Elem(), 0)
		resp.Topics = nil // only before version 8
	}
	hidden := &want.Groups[1].Topics[0].Partitions[1]
	hidden.ErrorCode, hidden.Offset = kerr.UnstableOffsetCommit.Code, -1
	edit(&got)
	require.Equal(t, want, got)
}

func TestChaosSparesOnlyTheFirstBatchOfAProducer(t *testing.T) {
	for _, tc := range []struct {
		batch kmsg.RecordBatch
		want  bool
	}{
		{kmsg.RecordBatch{ProducerID: 7}, true},
		{kmsg.RecordBatch{ProducerID: 7, FirstSequence: 1}, false},
		{kmsg.RecordBatch{ProducerID: -1}, false},
	} {
		tc.batch.Length = 49 // of the header after this field
		partitions := []kmsg.ProduceRequestTopicPartition{{Records: tc.batch.AppendTo(nil)}}
		q := &request{body: &kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Partitions: partitions}}}}
		require.Equal(t, tc.want, beginsSequence(q), "%+v", tc.batch)
	}
}

// A fault without an API inspects requests of every kind.
func FuzzRequest(f *testing.F) {
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		if req := key.Request(); req != nil {
			matchFields(key)
			f.Add(sampleRequest(key, 0).encode()[frame.SizeBytes:])
			f.Add(sampleRequest(key, req.MaxVersion()).encode()[frame.SizeBytes:])
		}
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		q, err := decodeRequest(raw, nameByID)
		if err != nil {
			return
		}
		_, _, _, _ = q.groups(), q.transactionalIDs(), q.items(), q.memberID()
		codes := errorCodes[q.key()]
		for _, e := range slices.Concat(codes.item, codes.request) {
			if q, _ = decodeRequest(raw, nameByID); canReturn(q, e) {
				edit, _ := injectError(q, &rule{err: e})
				edit(q.body.ResponseKind())
				_, err := decodeRequest(q.encode()[frame.SizeBytes:], nameByID)
				require.NoError(t, err)
			}
		}
	})
}
