package transport

import "time"

// AllResponsesDelivered reports whether every connection has sent its last response at least responseDelivery ago.
func (s *Server) AllResponsesDelivered() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		served := c.lastServed.Load()
		if served == 0 || time.Since(time.Unix(0, served)) < responseDelivery {
			return false
		}
	}
	return true
}
