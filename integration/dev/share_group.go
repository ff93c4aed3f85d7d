package dev

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/client"
)

// shareMembers returns the members of a share group; none if there is no such group.
func shareMembers(ctx context.Context, admin *client.Client, group string) (members []groupMember, err error) {
	resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}}).RequestWith(ctx, admin)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		for _, m := range g.Members {
			members = append(members, groupMember{m.MemberID, m.ClientID})
		}
	}
	return members, nil
}

// removeShareMember leaves the group in a member's name. As after a session timeout, the member keeps its locks until they expire.
func removeShareMember(ctx context.Context, admin *client.Client, group, memberID string) error {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.MemberEpoch = group, memberID, -1
	resp, err := req.RequestWith(ctx, admin)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// shareSessionCanReturn is canReturn for ShareFetch and ShareAcknowledge. Epoch 0 opens a session.
func shareSessionCanReturn(epoch int32, e *kerr.Error) bool {
	switch e {
	case kerr.ShareSessionLimitReached:
		return epoch == 0
	case kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch:
		return epoch > 0
	}
	return true
}
