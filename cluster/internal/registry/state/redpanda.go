package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
)

// Redpanda's registry reads its topic by two rules of its own:
//
//   - A key has the offset at which its writer expected the record, as "seq". A value at any other offset has lost a race, and is ignored.
//   - DELETE_SUBJECT has no version, and soft-deletes all.
//
// Releases up to 0.7.0 know neither, and nodes of both releases may serve one topic. So, as with empty values (empty_values.go), replay
// stays as it was. From the first key with a seq until the next checkpoint, a second state replays the same records by Redpanda's rules.
// From metadata.RedpandaRegistryLevel on it is served, and before a node writes its checkpoint it rewrites
// every key in which the two could differ. Both then agree.
// What an earlier release has taken over precedes a checkpoint, and so stays as that release has served it.

// sequenceOf returns the key of a record that Redpanda's registry has written, and its seq.
func sequenceOf(r Record) (k key, seq int64, ok bool) {
	var stored struct {
		key
		Seq *int64 `json:"seq"`
	}
	if !bytes.Contains(r.Key, []byte(`"seq"`)) || json.Unmarshal(r.Key, &stored) != nil || stored.Seq == nil {
		return key{}, 0, false
	}
	return stored.key, *stored.Seq, true
}

// HasRedpandaRecords reports whether Redpanda's registry has written to the topic since the last checkpoint.
func (s *State) HasRedpandaRecords() bool { return s.redpanda != nil }

// WithoutRedpandaRules returns a snapshot that Served treats as releases up to 0.7.0 do.
func (s *State) WithoutRedpandaRules() *State {
	released := s.Snapshot()
	released.redpanda = nil
	return released
}

// applyAsRedpanda replays a record in the second state. It must precede the replay in s, of which that state begins as a copy.
func (s *State) applyAsRedpanda(offset int64, r Record) {
	k, seq, sequenced := sequenceOf(r)
	if sequenced && s.redpanda == nil {
		s.redpanda = s.Snapshot()
	}
	switch second := s.redpanda; {
	case second == nil:
	case !sequenced:
		second.apply(offset, r)
	case len(r.Value) == 0:
		second.ignored.Delete(string(r.Key))
		second.apply(offset, r)
	case seq != offset:
		second.ignored.Set(string(r.Key), Finding{Offset: offset, key: k, Detail: fmt.Sprintf(
			"%s is skipped, as it was by Redpanda, whose registry meant to write it at offset %d", describe(k), seq)})
	case k.Type == typeDeleteSubject:
		second.apply(offset, Record{Key: r.Key, Value: encode(deleteSubjectValue{k.Subject, math.MaxInt})})
	default:
		second.apply(offset, r)
	}
}

// servedAsRedpanda returns a snapshot of the second state, with the records that it has ignored as findings.
func (s *State) servedAsRedpanda() *State {
	served := s.redpanda.Snapshot()
	served.spellings, served.highestID = s.spellings.Copy(), max(served.highestID, s.highestID)
	for spelling, f := range served.ignored.Scan {
		served.findings.Set("ignored "+spelling, f)
		// An ignored record is removed even if a later one has replaced it, because compaction could remove only the later one. These come
		// first: in s they may hold the id of another version.
		if f.key.holdsValue() {
			served.unwritten = append(served.unwritten, f.key)
		}
	}
	for v := range s.WithPrefix("") {
		if served.Version(v.Subject, v.Number) == nil {
			served.unwritten = append(served.unwritten, schemaKey(v.Subject, v.Number))
		}
	}
	for want := range served.WithPrefix("") {
		have := s.Version(want.Subject, want.Number)
		if have == nil || have.ID != want.ID || have.Deleted != want.Deleted || !have.SameDefinition(want.Schema) {
			served.unwritten = append(served.unwritten, schemaKey(want.Subject, want.Number))
		}
	}
	return served
}

// holdsValue reports whether replay stores something under the key.
func (k key) holdsValue() bool {
	return !InContext(k.Subject) && (k.Type == typeSchema || k.Type == typeConfig || k.Type == typeMode)
}
