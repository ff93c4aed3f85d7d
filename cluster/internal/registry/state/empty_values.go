package state

import "fmt"

// Karapace deletes a key with an empty value, not with a tombstone. Release 0.6.0 skips such a record, and keeps what it deletes. Nodes of
// both releases may serve one topic, so replay does the same, and the deletions take effect in two other ways:
//
//   - Served leaves out what was deleted since the last checkpoint, that is, since a node last took over or wrote.
//   - A node writes real tombstones for those keys before it writes anything else, so before its next checkpoint.
//
// An empty value that precedes a checkpoint without its tombstone was therefore taken over by 0.6.0. Clients may have seen what it deletes
// ever since, so that stays and is reported.

// maxCorrectionBytes keeps a batch of corrections well below max.message.bytes.
const maxCorrectionBytes = 256 << 10

// Served returns a snapshot in which the records since the last checkpoint mean what they did to the registry that wrote them. Empty values
// count as tombstones, and Redpanda's rules apply.
func (s *State) Served() *State {
	served := s.Snapshot()
	if s.redpanda != nil {
		served = s.servedAsRedpanda()
	}
	for _, f := range served.Findings() {
		if f.empty && f.Offset > s.checkpointOffset {
			served.apply(f.Offset, Record{Key: f.key.bytes()})
			served.unwritten = append(served.unwritten, f.key)
		}
	}
	return served
}

// Corrections returns the next batch of the records that make a replay by any release give what Served has returned. A key's tombstones
// share a batch with its value, so that no reader finds it missing.
func (s *State) Corrections() (records []Record) {
	bytes, seen := 0, map[key]bool{}
	for _, k := range s.unwritten {
		if seen[k] {
			continue
		}
		seen[k] = true
		rewritten := append(s.tombstones(k), s.current(k)...)
		for _, r := range rewritten {
			bytes += len(r.Key) + len(r.Value)
		}
		if bytes > maxCorrectionBytes && len(records) > 0 {
			break
		}
		records = append(records, rewritten...)
	}
	return records
}

// current returns the record that stores the value of a key, if it has one.
func (s *State) current(k key) []Record {
	if v := s.Version(k.Subject, k.Version); k.Type == typeSchema && v != nil {
		return []Record{PutVersion(*v)}
	}
	if config, set := s.Config(k.Subject); k.Type == typeConfig && set {
		return []Record{PutConfig(k.Subject, config)}
	}
	if mode, set := s.Mode(k.Subject); k.Type == typeMode && set {
		return []Record{PutMode(k.Subject, mode)}
	}
	return nil
}

// notePurgedConfig treats the config of a subject as deleted with an empty value if all its versions are. Karapace forgets the config
// with the last version, and writes no record for that.
func (s *State) notePurgedConfig(offset int64, subject string) {
	if _, set := s.Config(subject); !set {
		return
	}
	for _, v := range s.Versions(subject) {
		if f, _ := s.findings.Get(string(schemaKey(subject, v.Number).bytes())); !f.empty {
			return
		}
	}
	k := key{Type: typeConfig, Subject: subject}
	s.findings.Set(string(k.bytes()), Finding{Offset: offset, Detail: keptDetail(k), empty: true, key: k})
}

func describe(k key) string {
	if k.Type == typeSchema {
		return fmt.Sprintf("version %d of subject %q", k.Version, k.Subject)
	}
	return fmt.Sprintf("the %s of subject %q", k.Type, k.Subject)
}

func keptDetail(k key) string {
	return "the previous registry deleted " + describe(k) + " with an empty value, which an earlier takeover did not apply: " +
		"check it, and delete it again if it is still served"
}
