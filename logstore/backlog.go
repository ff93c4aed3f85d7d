package logstore

// Backlog describes the part of a log above the remote end. A closed segment is ready for upload once it ends at or below the last
// stable offset and LogConfig's copy lag has passed.
type Backlog struct {
	ClosedBytes int64 // of the closed segments; one that holds the remote end counts whole
	ReadyBytes  int64 // of those that are ready
	LocalBytes  int64 // of all segments, the active one too; one that holds the remote end does not count
	// Why the oldest closed segment is not ready, if it is not.
	Uncommitted, InTransaction, Delayed bool

	readyEnd int64
}

// Backlog returns what remains to be uploaded if the remote log ends at remoteEnd. It does no I/O and takes no lock.
func (l *Log) Backlog(remoteEnd int64) (b Backlog) {
	hw, stable := l.hw.Load(), l.UploadBound() // before the view, which then has the marker of every transaction below stable
	v, cfg := l.view.Load(), l.config.Load()
	first := v.find(remoteEnd)
	var newer int64
	for i := first; i < len(v.segs); i++ {
		size, _ := v.extent(i)
		newer += size
		if v.segs[i].base >= remoteEnd {
			b.LocalBytes += size
		}
	}
	waiting := false
	for i := first; i < len(v.segs)-1; i++ {
		s, end := v.segs[i], v.segs[i+1].base
		newer -= s.size
		if s.end <= remoteEnd {
			continue
		}
		b.ClosedBytes += s.size
		waiting = waiting || end > stable || l.copyDelayed(cfg, s, newer)
		switch {
		case !waiting:
			b.ReadyBytes += s.size
			b.readyEnd = end
		case b.ClosedBytes > s.size: // not the oldest
		case end > hw || hw < l.txnUnknownBelow.Load():
			b.Uncommitted = true
		case end > stable:
			b.InTransaction = true
		default:
			b.Delayed = true
		}
	}
	return b
}

// copyDelayed applies remote.copy.lag.ms and remote.copy.lag.bytes to a segment that newer bytes follow. Reaching either suffices. A
// timestamp in the future does not delay the upload.
func (l *Log) copyDelayed(cfg *LogConfig, s *segment, newer int64) bool {
	if cfg.CopyLagMS == 0 || cfg.CopyLagBytes >= 0 && newer >= cfg.CopyLagBytes {
		return false
	}
	age := l.dir.wall().UnixMilli() - s.maxTS
	return cfg.CopyLagMS < 0 || age >= 0 && age < cfg.CopyLagMS
}
