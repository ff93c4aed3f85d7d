package metadata

import (
	"encoding/hex"
	"fmt"

	"github.com/tidwall/btree"
)

// RememberedRequests is the capacity of the result cache. The oldest results are evicted first.
const RememberedRequests = 1024

// resultCache holds the results of the latest requests that carried an id. It is part of the replicated state.
type resultCache struct {
	results *btree.Map[string, Result] // by the bytes of the request id
	order   *btree.Map[uint64, string] // request ids by the order they came in
	next    uint64
}

func newResultCache() resultCache {
	return resultCache{results: new(btree.Map[string, Result]), order: new(btree.Map[uint64, string])}
}

func (m *resultCache) copy() resultCache {
	return resultCache{results: m.results.Copy(), order: m.order.Copy(), next: m.next}
}

func (m *resultCache) find(id RequestID) (Result, bool) {
	if id.IsZero() {
		return Result{}, false
	}
	return m.results.Get(string(id[:]))
}

func (m *resultCache) put(id RequestID, r Result) {
	if id.IsZero() {
		return
	}
	m.restore(id, m.next, r)
	m.next++
	for m.order.Len() > RememberedRequests {
		_, oldest, _ := m.order.PopMin()
		m.results.Delete(oldest)
	}
}

// oldest returns the raft index of the oldest cached result, or 0 if none was evicted.
func (m *resultCache) oldest() uint64 {
	if m.order.Len() < RememberedRequests {
		return 0
	}
	_, id, _ := m.order.Min()
	r, _ := m.results.Get(id)
	return r.Index
}

// IsZero reports whether the request has no id, so that its result is not cached.
func (id RequestID) IsZero() bool { return id == RequestID{} }

// Further derives the id of the nth follow-up command of the same request. The zero id stays zero.
func (id RequestID) Further(n int) RequestID {
	if !id.IsZero() {
		id[n-1] ^= 0xff
	}
	return id
}

// MarshalText writes 32 hexadecimal digits, or nothing for the zero value.
func (id RequestID) MarshalText() ([]byte, error) {
	if id.IsZero() {
		return nil, nil
	}
	return hex.AppendEncode(nil, id[:]), nil
}

// UnmarshalText reads what MarshalText wrote.
func (id *RequestID) UnmarshalText(b []byte) error {
	if len(b) == 0 {
		*id = RequestID{}
		return nil
	}
	if len(b) != hex.EncodedLen(len(id)) {
		return fmt.Errorf("request id has %d digits, not %d", len(b), hex.EncodedLen(len(id)))
	}
	_, err := hex.Decode(id[:], b)
	return err
}

// requestID returns the id that a command carries; most commands carry none.
func requestID(cmd Command) RequestID {
	switch c := cmd.(type) {
	case *UnregisterBroker:
		return c.Request
	case *CreateTopics:
		return c.Request
	case *DeleteTopics:
		return c.Request
	case *CreatePartitions:
		return c.Request
	case *AlterTopicConfigs:
		return c.Request
	case *AlterBrokerConfigs:
		return c.Request
	case *AlterGroupConfigs:
		return c.Request
	case *AlterUsers:
		return c.Request
	case *AlterAccessRules:
		return c.Request
	case *AlterQuotas:
		return c.Request
	case *SetLevel:
		return c.Request
	case *ClaimImports:
		return c.Request
	case *PromoteImports:
		return c.Request
	case *CreateMirror:
		return c.Request
	case *DeleteMirror:
		return c.Request
	case *ClaimMirror:
		return c.Request
	case *PauseTierDeletion:
		return c.Request
	case *HoldMirror:
		return c.Request
	case *ResumeMirror:
		return c.Request
	case *Reassign:
		return c.Request
	case *BeginOperation:
		return c.Request
	case *AlterOperation:
		return c.Request
	case *SetContinuousBalancing:
		return c.Request
	}
	return RequestID{}
}

// restore inserts a result with a given sequence number.
func (m *resultCache) restore(id RequestID, seq uint64, r Result) {
	m.results.Set(string(id[:]), r)
	m.order.Set(seq, string(id[:]))
}
