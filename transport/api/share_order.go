package api

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// A change of order asks the group's coordinator for membersTimeout at most, which outlasts its failover after a crash.
const membersTimeout, membersRetryDelay = 5 * time.Second, 100 * time.Millisecond

// checkOrderChange rejects a change of share.delivery.order while the group has members, which may rely on the present order. A member
// can still join before the change is applied: the partition leaders are safe without this check.
func (h *Handlers) checkOrderChange(ctx context.Context, img *metadata.Image, change *metadata.GroupConfigChange) error {
	present := img.GroupConfigs(change.Group)
	altered := metadata.Altered(present, change.Set, change.Remove)
	noGroupExists := h.partitionOfGroup(change.Group) < 0
	if noGroupExists || img.ShareSettingsOf(present).KeyOrder == img.ShareSettingsOf(altered).KeyOrder {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	members, err := h.countShareMembers(ctx, change.Group)
	for err != nil && sleep(ctx, membersRetryDelay) {
		members, err = h.countShareMembers(ctx, change.Group)
	}
	switch {
	case err != nil:
		return apiErrorf(kerr.CoordinatorNotAvailable, "%s changes only while the group has no members, and its coordinator does not say: %v",
			metadata.SettingShareOrder, err)
	case members > 0:
		return apiErrorf(kerr.NonEmptyGroup, "%s changes only while the group has no members, and it has %d: stop them first",
			metadata.SettingShareOrder, members)
	}
	return nil
}

// countShareMembers asks the coordinator once. A group that does not exist, or is no share group, has none.
func (h *Handlers) countShareMembers(ctx context.Context, name string) (int, error) {
	resp, err := h.CallShareCoordinator(ctx, name, &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{name}})
	if err != nil {
		return 0, err
	}
	groups := resp.(*kmsg.ShareGroupDescribeResponse).Groups
	if len(groups) != 1 {
		return 0, errors.New("the ShareGroupDescribe response lacks the group")
	}
	if groups[0].ErrorCode == kerr.GroupIDNotFound.Code {
		return 0, nil
	}
	return len(groups[0].Members), kerr.ErrorForCode(groups[0].ErrorCode)
}
