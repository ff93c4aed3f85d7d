package api

import (
	"golang.org/x/sync/errgroup"
)

const maxRemoteLookups = 32 // of one request at the same time

// remoteLookups are the lookups of a request that may wait for the object store. One after another, its latencies would add up beyond the
// client's timeout.
type remoteLookups []func()

// run returns when all have ended.
func (l remoteLookups) run() {
	if len(l) == 0 {
		return
	}
	var workers errgroup.Group
	workers.SetLimit(maxRemoteLookups)
	for _, lookup := range l {
		workers.Go(func() error {
			lookup()
			return nil
		})
	}
	_ = workers.Wait() // each has stored its own error
}
