package controller

import (
	"runtime"

	"github.com/hashicorp/raft"
)

// termKey is the key under which raft stores its term.
const termKey = "CurrentTerm"

// termStore is raft's stable store. It ends a goroutine that fails to store the term, because raft answers that error with a panic.
//
// The call must not report success either: raft would act in a term that a restart forgets. Ending the goroutine is safe because the
// wrapped store has already reported the failure as fatal, and refuses every later write. Raft's deferred calls still run, so the request
// that raised the term is rejected, and raft's shutdown does not wait for the goroutine. The node then stops as after any failed write.
type termStore struct{ raft.StableStore }

// SetUint64 implements raft.StableStore.
func (s termStore) SetUint64(key []byte, value uint64) error {
	err := s.StableStore.SetUint64(key, value)
	if err != nil && string(key) == termKey {
		runtime.Goexit()
	}
	return err
}
