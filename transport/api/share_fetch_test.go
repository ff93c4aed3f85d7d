package api_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/fsm/share"
	"cordwood/logstore/record"
)

// stubShares authorizes one topic, and otherwise returns a fixed response.
type stubShares struct {
	topic    string
	response share.Response
	request  *share.Request
}

type stubPending share.Response

func (p stubPending) Wait(context.Context) share.Response { return share.Response(p) }

func (s *stubShares) Begin(_ context.Context, req *share.Request) share.Pending {
	s.request = req
	if err := req.Authorize(s.topic); err != nil {
		return stubPending{Partitions: []share.ResponsePartition{{FetchErr: err, AcknowledgeErr: err}}}
	}
	return stubPending(s.response)
}

func shareFetchOf(group string) *kmsg.ShareFetchRequest {
	return &kmsg.ShareFetchRequest{GroupID: &group, MemberID: new("m"), MaxBytes: 1 << 20, MaxRecords: 10}
}

func shareAcknowledgeOf(group string) *kmsg.ShareAcknowledgeRequest {
	return &kmsg.ShareAcknowledgeRequest{GroupID: &group, MemberID: new("m"), ShareSessionEpoch: 1}
}

func textSpan(s string) record.Span {
	return record.Span{Src: strings.NewReader(s), Len: int64(len(s))}
}

func TestShareFetchResponseDecodes(t *testing.T) {
	w, _ := withGroups(t)
	a, b := record.TopicID{1}, record.TopicID{2}
	w.Handlers.Shares = &stubShares{response: share.Response{LockDuration: time.Second, Partitions: []share.ResponsePartition{
		{ID: record.PartitionID{Topic: a}, Spans: []record.Span{textSpan("one"), textSpan("two")},
			Acquired: []share.Acquired{{First: 3, End: 5, Deliveries: 2}}},
		{ID: record.PartitionID{Topic: a, Partition: 1}, AcknowledgeErr: share.ErrRecordState},
		{ID: record.PartitionID{Topic: b}, FetchErr: metadata.ErrUnknownTopicID},
	}}}
	type part = kmsg.ShareFetchResponseTopicPartition
	for _, version := range []int16{1, 2} {
		require.Equal(t, &kmsg.ShareFetchResponse{Version: version, AcquisitionLockTimeoutMillis: 1000, Topics: []kmsg.ShareFetchResponseTopic{
			{TopicID: a, Partitions: []part{
				{Records: []byte("onetwo"),
					AcquiredRecords: []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{{FirstOffset: 3, LastOffset: 4, DeliveryCount: 2}}},
				{Partition: 1, Records: []byte{}, AcknowledgeErrorCode: kerr.InvalidRecordState.Code,
					AcknowledgeErrorMessage: new("invalid record state")},
			}},
			{TopicID: b, Partitions: []part{{Records: []byte{}, ErrorCode: kerr.UnknownTopicID.Code}}},
		}}, w.Call(version, shareFetchOf("workers")))
	}
}

func TestInvalidShareFetchReachesNoSession(t *testing.T) {
	w, _ := withGroups(t)
	shares := &stubShares{}
	w.Handlers.Shares = shares
	for name, spoil := range map[string]func(*kmsg.ShareFetchRequest){
		"no group":             func(r *kmsg.ShareFetchRequest) { r.GroupID = nil },
		"no member":            func(r *kmsg.ShareFetchRequest) { r.MemberID = nil },
		"long member id":       func(r *kmsg.ShareFetchRequest) { r.MemberID = new(strings.Repeat("m", 256)) },
		"unknown mode":         func(r *kmsg.ShareFetchRequest) { r.ShareAcquireMode = 9 },
		"renewal that fetches": func(r *kmsg.ShareFetchRequest) { r.IsRenewAck = true },
	} {
		req := shareFetchOf("workers")
		spoil(req)
		require.Equal(t, kerr.InvalidRequest.Code, w.Call(2, req).(*kmsg.ShareFetchResponse).ErrorCode, name)
		require.Nil(t, shares.request, name)
	}
}

func TestShareFetchOverQuotaKeepsItsRecordsAndThrottles(t *testing.T) {
	g := newGuarded(t)
	g.grant(t, access.Rule{Principal: "User:treasurer", Operation: kmsg.ACLOperationRead, Kind: kmsg.ACLResourceTypeGroup, Name: "workers"})
	_, err := g.Propose(t.Context(), &metadata.AlterQuotas{Quotas: []access.QuotaChange{
		{Entity: access.Entity{User: "treasurer"}, Set: map[string]float64{access.FetchRate: 1000}},
	}})
	require.NoError(t, err)
	records := strings.Repeat("x", 100_000)
	shares := &stubShares{topic: "orders-1"}
	shares.response.Partitions = []share.ResponsePartition{{Spans: []record.Span{textSpan(records)}}}
	g.Handlers.Shares = shares

	req := shareFetchOf("workers")
	req.Version = 2
	resp := g.ask("treasurer", req).(*kmsg.ShareFetchResponse)
	require.Equal(t, int32(1000), shares.request.Fetch.MaxBytes)
	require.Equal(t, records, string(resp.Topics[0].Partitions[0].Records))
	require.Positive(t, resp.ThrottleMillis)
}
