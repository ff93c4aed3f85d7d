package transport

import "time"

// Usage is how much of its limits a Server uses.
type Usage struct {
	Connections, ConnectionsMax int   // without those in the admin reserve
	Bytes, BytesMax             int64 // the clients' share of Options.InflightBytes
	// MemoryWait is how long the oldest client request that waits for memory has waited; 0 if none does.
	MemoryWait time.Duration
	// Oversized is the size of the latest Produce request of the last minute that exceeded RequestMax; 0 if none did.
	Oversized, RequestMax int64
}

type oversizedRequest struct {
	bytes int64
	at    time.Time
}

func (s *Server) noteOversized(bytes int64) { s.oversized.Store(&oversizedRequest{bytes, time.Now()}) }

// Usage returns the current usage.
func (s *Server) Usage() Usage {
	s.mu.Lock()
	u := Usage{Connections: s.regularConns(), ConnectionsMax: int(s.connsMax.Load())}
	s.mu.Unlock()
	u.RequestMax = s.opt.RequestMaxBytes
	if last := s.oversized.Load(); last != nil && time.Since(last.at) < time.Minute {
		u.Oversized = last.bytes
	}

	b := s.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	u.Bytes, u.BytesMax = b.used, b.limit[stageSmallResponse]
	for _, w := range b.waiters {
		u.MemoryWait = max(u.MemoryWait, time.Since(w.since))
	}
	return u
}
