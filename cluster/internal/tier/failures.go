package tier

import (
	"maps"
	"sync"
	"time"

	"cordwood/logstore/record"
)

const (
	lastingFailure   = 10 * time.Second // for which an operation must have failed before health reports it
	forgottenFailure = 2 * time.Minute  // without another attempt
)

// failures tracks operations that keep failing although the store's identity is readable, as under a policy that denies them.
type failures struct {
	mu      sync.Mutex
	current map[operation]failure
}

type operation struct {
	name      string
	partition record.PartitionID
}

type failure struct {
	err         error
	first, last time.Time
}

// note takes the outcome of an attempt. Damage is reported for its partition instead.
func (f *failures) note(op operation, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !isStoreError(err) || isDamage(err) {
		delete(f.current, op)
		return
	}
	known := f.current[op]
	if time.Since(known.last) > forgottenFailure {
		known.first = time.Now()
	}
	f.current[op] = failure{err, known.first, time.Now()}
}

// forget drops the failures that an outage of the whole store explains.
func (f *failures) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.current)
}

// oldest returns the failure that has lasted longest, or the zero value.
func (f *failures) oldest() (oldest failure) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.current, func(_ operation, x failure) bool { return time.Since(x.last) > forgottenFailure })
	for _, x := range f.current {
		if x.last.Sub(x.first) >= lastingFailure && (oldest.err == nil || x.first.Before(oldest.first)) {
			oldest = x
		}
	}
	return oldest
}
