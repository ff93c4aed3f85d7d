package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// Refuse builds the error response to a request. It sets the code at every level, because some clients check only the partitions
// (librdkafka#5586).
func Refuse(req kmsg.Request, err *kerr.Error) kmsg.Response {
	resp, err := req.ResponseKind(), retriableError(req, err)
	switch r := resp.(type) {
	case *kmsg.JoinGroupResponse:
		return joinError(req.(*kmsg.JoinGroupRequest), err)
	case *kmsg.ConsumerGroupHeartbeatResponse:
		return heartbeatError(req.(*kmsg.ConsumerGroupHeartbeatRequest), err, "")
	case *kmsg.ConsumerGroupDescribeResponse:
		for _, name := range req.(*kmsg.ConsumerGroupDescribeRequest).Groups {
			x := kmsg.NewConsumerGroupDescribeResponseGroup()
			x.Group, x.ErrorCode = name, err.Code
			r.Groups = append(r.Groups, x)
		}
	case *kmsg.SyncGroupResponse:
		r.ErrorCode = err.Code
	case *kmsg.HeartbeatResponse:
		r.ErrorCode = err.Code
	case *kmsg.LeaveGroupResponse:
		r.ErrorCode = err.Code
	case *kmsg.OffsetCommitResponse:
		for _, t := range req.(*kmsg.OffsetCommitRequest).Topics {
			x := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, p := range t.Partitions {
				x.Partitions = append(x.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: err.Code})
			}
			r.Topics = append(r.Topics, x)
		}
	case *kmsg.TxnOffsetCommitResponse:
		return txnCommitError(req.(*kmsg.TxnOffsetCommitRequest), err)
	case *kmsg.OffsetFetchResponse:
		for _, g := range req.(*kmsg.OffsetFetchRequest).Groups {
			r.Groups = append(r.Groups, fetchError(&g, err))
		}
	case *kmsg.OffsetDeleteResponse:
		r.ErrorCode = err.Code
	case *kmsg.DescribeGroupsResponse:
		for _, name := range req.(*kmsg.DescribeGroupsRequest).Groups {
			x := kmsg.NewDescribeGroupsResponseGroup()
			x.Group, x.ErrorCode = name, err.Code
			r.Groups = append(r.Groups, x)
		}
	case *kmsg.ListGroupsResponse:
		r.ErrorCode = err.Code
	case *kmsg.DeleteGroupsResponse:
		for _, name := range req.(*kmsg.DeleteGroupsRequest).Groups {
			r.Groups = append(r.Groups, kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: err.Code})
		}
	default:
		return refuseShare(req, err)
	}
	return resp
}

// refuseShare is Refuse for the requests of share groups.
func refuseShare(req kmsg.Request, err *kerr.Error) kmsg.Response {
	resp := req.ResponseKind()
	switch r := resp.(type) {
	case *kmsg.ShareGroupHeartbeatResponse:
		return shareHeartbeatError(req.(*kmsg.ShareGroupHeartbeatRequest), err, "")
	case *kmsg.ShareGroupDescribeResponse:
		for _, name := range req.(*kmsg.ShareGroupDescribeRequest).GroupIDs {
			x := kmsg.NewShareGroupDescribeResponseGroup()
			x.GroupID, x.ErrorCode = name, err.Code
			r.Groups = append(r.Groups, x)
		}
	case *kmsg.ReadShareGroupStateResponse:
		return shareReadResponse(req.(*kmsg.ReadShareGroupStateRequest), func(ShareRead) ShareReadResult { return ShareReadResult{Err: err} })
	case *kmsg.WriteShareGroupStateResponse:
		return shareWriteResponse(req.(*kmsg.WriteShareGroupStateRequest), func(*ShareWrite) *kerr.Error { return err })
	case *kmsg.DescribeShareGroupOffsetsResponse:
		for _, g := range req.(*kmsg.DescribeShareGroupOffsetsRequest).Groups {
			r.Groups = append(r.Groups, kmsg.DescribeShareGroupOffsetsResponseGroup{
				GroupID: g.GroupID, ErrorCode: err.Code, ErrorMessage: new(err.Description),
			})
		}
	case *kmsg.AlterShareGroupOffsetsResponse:
		r.ErrorCode, r.ErrorMessage = err.Code, new(err.Description)
	case *kmsg.DeleteShareGroupOffsetsResponse:
		r.ErrorCode, r.ErrorMessage = err.Code, new(err.Description)
	}
	return resp
}

// retriableError maps err to the code that clients retry for this request type. The Java client treats unexpected codes as fatal.
func retriableError(req kmsg.Request, err *kerr.Error) *kerr.Error {
	switch req.(type) {
	case *kmsg.OffsetFetchRequest:
		if err == kerr.CoordinatorNotAvailable {
			return kerr.NotCoordinator
		}
	case *kmsg.ConsumerGroupHeartbeatRequest, *kmsg.ShareGroupHeartbeatRequest:
		if err == kerr.CoordinatorNotAvailable {
			return kerr.CoordinatorLoadInProgress // the client would retry the original without backoff
		}
	case *kmsg.SyncGroupRequest:
		if err == kerr.CoordinatorLoadInProgress {
			return kerr.RebalanceInProgress // the pending generation is lost
		}
	case *kmsg.HeartbeatRequest:
		if err == kerr.CoordinatorLoadInProgress {
			return &kerr.Error{} // no error: sessions restart after loading
		}
	}
	return err
}

func fetchError(g *kmsg.OffsetFetchRequestGroup, err *kerr.Error) kmsg.OffsetFetchResponseGroup {
	out := kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: err.Code}
	for _, t := range g.Topics {
		x := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			none := ""
			x.Partitions = append(x.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{
				Partition: p, Offset: record.NoOffset, LeaderEpoch: record.NoEpoch, Metadata: &none, ErrorCode: err.Code,
			})
		}
		out.Topics = append(out.Topics, x)
	}
	return out
}
