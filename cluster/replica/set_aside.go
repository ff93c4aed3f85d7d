package replica

import (
	"errors"

	"cordwood/fsm/metadata"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// deleteSetAside deletes the segment files that repairs have set aside, where they are no longer needed.
func (m *Manager) deleteSetAside() {
	for _, log := range m.opt.Dir.LogsWithSetAside() {
		err := errors.Join(m.deleteSetAsideOf(log), log.ExpireSetAside())
		if err != nil && !errors.Is(err, record.ErrClosed) {
			m.opt.Logger.Warn("failed to delete set-aside segments: retrying", "partition", log.ID().String(), "err", err)
		}
	}
}

func (m *Manager) deleteSetAsideOf(log *logstore.Log) error {
	// Every change of the image takes reconcileMu, so the certification and the list of directories belong together.
	if !m.reconcileMu.TryLock() {
		return nil
	}
	var replaced []string
	if m.completeAgain(log) {
		replaced = log.SetAsideIn(m.record(log.ID()).LossEpoch)
	}
	m.reconcileMu.Unlock()
	return log.DeleteSetAside(replaced)
}

// completeAgain reports whether a replica that was damaged has every committed record. Files are set aside only after the metadata has
// withdrawn the replica's certification, so one that it has now was granted for the log that replaced them.
func (m *Manager) completeAgain(log *logstore.Log) bool {
	rec := m.record(log.ID())
	_, damaged := log.Damaged()
	return rec != nil && rec.IsReplica(m.opt.NodeID) && !damaged && metadata.Trusted(rec, m.opt.NodeID, m.image().Broker)
}
