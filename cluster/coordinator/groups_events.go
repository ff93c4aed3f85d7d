package coordinator

import "cordwood/fsm/group"

// report logs and counts a group event.
func (m *groupMachine) report(e group.Event) {
	m.observe(e)
	attrs := []any{"group", e.Group, "generation", e.Generation, "members", e.Members}
	cause := []any{"member", e.Cause.By.Member, "clientId", e.Cause.By.Client, "reason", e.Cause.Reason}
	switch e.Kind {
	case group.Rebalancing:
		m.logger.Debug("group rebalance started", append(attrs, cause...)...)
	case group.Balanced:
		m.logger.Debug("group rebalance completed", attrs...)
	case group.Emptied:
		if e.Share {
			m.logger.Info("share group is empty", attrs...)
			break
		}
		m.logger.Info("group is empty; its offsets will expire", append(attrs, "after", m.opt.Group.Retention)...)
	case group.Removed:
		m.logger.Info("member removed from its group", append(attrs, cause...)...)
	case group.Forgotten:
		m.logger.Info("group and its offsets deleted", "group", e.Group, "reason", e.Cause.Reason)
	case group.Full:
		if suppressed, ok := m.limiter.Pass(e.Group, m.opt.Now()); ok {
			m.logger.Warn("rejected a member because its group is full", "group", e.Group, "reason", e.Cause.Reason, "suppressed", suppressed)
		}
	case group.Oversized:
		if suppressed, ok := m.limiter.Pass(e.Group, m.opt.Now()); ok {
			m.logger.Warn("group write rejected as too large; shrink its subscriptions, assignments or commits, or raise the topic's segment.bytes",
				"group", e.Group, "limitBytes", m.opt.segmentBytes(), "suppressed", suppressed)
		}
	}
}
