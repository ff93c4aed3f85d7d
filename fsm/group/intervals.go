package group

import (
	"cmp"
	"time"

	"cordwood/fsm/metadata"
)

// The heartbeat and assignment intervals scale with the number of members, so that small groups converge quickly and large ones do not
// overload the coordinator. Kafka uses a fixed 5 s and 1 s.
const (
	heartbeatMin       = 500 * time.Millisecond
	heartbeatMax       = 5 * time.Second
	heartbeatPerMember = 10 * time.Millisecond // per member of the shard, for 100 heartbeats per second
	assignMax          = time.Second
	assignPerMember    = 200 * time.Microsecond // per member of the group
)

func (s *Shard) heartbeatInterval(g *Group) time.Duration {
	if set := s.settings(g).Heartbeat; set > 0 {
		return set
	}
	if set := s.opt.ConsumerHeartbeat; set > 0 && !g.isShare() {
		return set
	}
	session := cmp.Or(s.settings(g).Session, s.opt.ConsumerSession)
	most := min(heartbeatMax, session/3) // tolerates two lost heartbeats
	return min(max(time.Duration(s.consumers)*heartbeatPerMember, heartbeatMin), most)
}

// assignmentInterval returns the minimum time between two target assignments.
func (s *Shard) assignmentInterval(g *Group) time.Duration {
	if set := s.settings(g).AssignmentInterval; set > 0 {
		return set
	}
	return min(time.Duration(len(g.consumers.members))*assignPerMember, assignMax)
}

func (s *Shard) sessionTimeout(g *Group, m *consumer) time.Duration {
	if m.classic != nil {
		return m.classic.session
	}
	if set := s.settings(g).Session; set > 0 {
		return set
	}
	return s.opt.ConsumerSession
}

func (s *Shard) settings(g *Group) metadata.GroupSettings {
	if !g.isShare() {
		return s.now.Image.GroupSettings(g.name)
	}
	set := s.now.Image.ShareSettings(g.name)
	heartbeat := min(set.Heartbeat, set.Session/3) // the cluster's defaults may have changed since the group's configs were checked
	return metadata.GroupSettings{Session: set.Session, Heartbeat: heartbeat, AssignmentInterval: set.AssignmentInterval}
}
