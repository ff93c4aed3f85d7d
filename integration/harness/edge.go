package harness

import (
	"sync"
	"time"
)

// edge controls and counts what one node sends to another.
type edge struct {
	latency time.Duration // of the link without faults

	mu       sync.Mutex // guards all below
	policy   Policy
	changed  chan struct{} // closed at the next change of the policy
	nextSend time.Time     // when the rate limit lets the next byte through
	counts   EdgeState     // its Policy is unused
}

func (x *edge) alter(f func(*Policy)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	f(&x.policy)
	x.nextSend = time.Time{}
	close(x.changed)
	x.changed = make(chan struct{})
}

func (x *edge) state() EdgeState {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.counts
	s.Policy = x.policy
	return s
}

func (x *edge) count(f func(*EdgeState)) {
	x.mu.Lock()
	f(&x.counts)
	x.mu.Unlock()
}

// due returns when n bytes that arrived now may be forwarded. It ignores cuts. chance is a random number from 0 to 1.
func (x *edge) due(n int, chance float64) time.Time {
	x.mu.Lock()
	defer x.mu.Unlock()
	now := time.Now()
	p := x.policy
	if p.Delay == 0 && p.Jitter == 0 && p.Rate == 0 {
		return now.Add(x.latency)
	}
	x.counts.Changed += int64(n)
	at := now.Add(p.Delay + time.Duration(chance*float64(p.Jitter)))
	if p.Rate > 0 {
		if x.nextSend.Before(now) {
			x.nextSend = now
		}
		x.nextSend = x.nextSend.Add(time.Duration(float64(n) / float64(p.Rate) * float64(time.Second)))
		if x.nextSend.After(at) {
			at = x.nextSend
		}
	}
	return at.Add(x.latency)
}

// pace returns how long n bytes occupy a connection under Policy.ConnRate.
func (x *edge) pace(n int64) time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.policy.ConnRate == 0 {
		return 0
	}
	x.counts.Changed += n
	return time.Duration(n * int64(time.Second) / x.policy.ConnRate)
}

// queueLimit returns how many bytes one direction of a connection may hold.
func (x *edge) queueLimit() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.policy.Rate > 0 || x.policy.ConnRate > 0 {
		return maxRateLimitedBytes
	}
	return maxQueuedBytes
}

// dropsDatagram reports whether a datagram that arrived now is dropped. chance is a random number from 0 to 1.
func (x *edge) dropsDatagram(chance float64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.counts.Datagrams++
	if x.policy.Loss > 0 {
		x.counts.Changed++
	}
	if x.policy.Cut || chance < x.policy.Loss {
		x.counts.Dropped++
		return true
	}
	return false
}

func (x *edge) isCut() (bool, chan struct{}) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.policy.Cut, x.changed
}

// waitConnected waits until the edge is not cut. It returns false if done or aborted is closed first.
func (x *edge) waitConnected(done, aborted <-chan struct{}) bool {
	for {
		cut, changed := x.isCut()
		if !cut {
			return true
		}
		select {
		case <-changed:
		case <-done:
			return false
		case <-aborted:
			return false
		}
	}
}
