package group

import (
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// Per-request limits. A shard handles requests serially, and a small request can expand into large records or a large response.
const (
	// maxNameBytes is the longest string that a record can encode. Kafka cannot parse a request with a longer one.
	maxNameBytes = math.MaxInt16
	// maxProtocols applies per member. Clients send one protocol per assignor.
	maxProtocols = 100
	// These apply per member.
	maxSubscribedTopics, maxOwnedPartitions = 100_000, 1_000_000
	// nameCost is the minimum size charged for a topic name, to bound many short ones.
	nameCost = 20
	// maxRequestBytes bounds the records that a request writes, and the metadata returned for explicitly requested offsets.
	maxRequestBytes = 64 << 20
	// offsetCost estimates the memory needed to write an offset, excluding its names and metadata.
	offsetCost = 500
)

// check validates a request independently of the group's state.
func (s *Shard) check(req kmsg.Request) *kerr.Error {
	switch r := req.(type) {
	case *kmsg.JoinGroupRequest:
		return checkJoin(r)
	case *kmsg.LeaveGroupRequest:
		if len(r.Members) > max(s.opt.MaxSize, maxPendingMembers) {
			return kerr.InvalidRequest
		}
	case *kmsg.OffsetCommitRequest:
		if len(r.Group) > maxNameBytes {
			return kerr.InvalidGroupID
		}
		bytes := 0
		for i := range r.Topics {
			t := &r.Topics[i]
			bytes += len(t.Partitions) * (offsetCost + len(r.Group) + len(t.Topic))
			for j := range t.Partitions {
				if m := t.Partitions[j].Metadata; m != nil {
					bytes += len(*m)
				}
			}
		}
		if bytes > maxRequestBytes {
			return kerr.InvalidCommitOffsetSize
		}
	case *kmsg.OffsetDeleteRequest:
		bytes := 0
		for i := range r.Topics {
			bytes += len(r.Topics[i].Partitions) * (offsetCost + len(r.Group) + len(r.Topics[i].Topic))
		}
		if bytes > maxRequestBytes {
			return kerr.InvalidRequest
		}
	case *kmsg.AlterShareGroupOffsetsRequest:
		bytes := 0
		for i := range r.Topics {
			bytes += len(r.Topics[i].Partitions) * (offsetCost + len(r.GroupID))
		}
		if bytes > maxRequestBytes {
			return kerr.InvalidRequest
		}
	}
	return nil
}

func checkJoin(r *kmsg.JoinGroupRequest) *kerr.Error {
	if len(r.Group) > maxNameBytes {
		return kerr.InvalidGroupID
	}
	if max(len(r.MemberID), len(r.ProtocolType), len(deref(r.InstanceID))) > maxNameBytes || len(r.Protocols) > maxProtocols {
		return kerr.InvalidRequest
	}
	for i := range r.Protocols {
		if len(r.Protocols[i].Name) > maxNameBytes {
			return kerr.InvalidRequest
		}
	}
	return nil
}

// memberID builds a member id from the client id and a random suffix.
func memberID(client, random string) string {
	if most := maxNameBytes - len(random) - 1; len(client) > most {
		client = strings.ToValidUTF8(client[:most], "")
	}
	return client + "-" + random
}

// Usage is how much of the per-group limits a shard's largest groups use.
type Usage struct {
	MostMembers, MostMetadata GroupUsage
	MostShareMembers          GroupUsage // zero without share groups, which have their own limit
}

// GroupUsage is one group's use of a limit.
type GroupUsage struct {
	Group     string
	Used, Max int
}

// Usage visits every group.
func (s *Shard) Usage() Usage {
	u := Usage{MostMembers: GroupUsage{Max: s.opt.MaxSize}, MostMetadata: GroupUsage{Max: maxMetadataBytes}}
	for name, g := range s.groups {
		bytes := g.metadataBytes
		if g.consumers != nil {
			bytes = g.consumers.metadataBytes
		}
		if g.isShare() {
			u.MostShareMembers.Max = s.maxSize(g)
			u.MostShareMembers.keepLarger(name, g.size())
		} else {
			u.MostMembers.keepLarger(name, g.size())
		}
		u.MostMetadata.keepLarger(name, bytes)
	}
	return u
}

// keepLarger prefers the first name among equals, so that the result does not depend on map order.
func (u *GroupUsage) keepLarger(group string, used int) {
	if used > u.Used || used == u.Used && group < u.Group {
		u.Group, u.Used = group, used
	}
}

// maxSize returns the limit of a group's members.
func (s *Shard) maxSize(g *Group) int {
	if g.isShare() {
		return s.now.Image.MaxShareGroupSize()
	}
	return s.opt.MaxSize
}

// reportFull records that a group has no capacity for a member, and returns the message for protocols that can carry one.
func (s *Shard) reportFull(g *Group) string {
	reason := "its members' subscriptions and metadata would exceed 64 MiB, or one subscription 100,000 topics: use a pattern"
	limit := "groups.max_size"
	if g.isShare() {
		limit, reason = metadata.SettingShareMaxSize, "its members' subscriptions would exceed 64 MiB"
	}
	if g.size() >= s.maxSize(g) {
		reason = fmt.Sprintf("it has %d members and %s is %d", g.size(), limit, s.maxSize(g))
	}
	s.event(g, Full, Cause{Reason: reason})
	return "the group is full: " + reason
}
