package mirror

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"

	"cordwood/transport/client"
)

// Each cluster compacts on its own, also while it is being read, so a record that only one has is no difference yet: it makes its key a
// suspect, until both have a later record of that key. Further passes find the latest record of the remaining suspects in each log. Memory
// is needed only for suspects.

const (
	// keyPasses is how often a key must differ. One pass can read a value whose tombstone expires before the pass reaches it.
	keyPasses = 2
	// maxTailScans bounds the pursuit of a log that is compacted faster than it is read.
	maxTailScans = 100
	shownKeySize = 64
)

type digest [16]byte

func digestOf(b []byte) digest {
	sum := sha256.Sum256(b)
	return digest(sum[:])
}

// keyState is the latest committed record of a key in one log. The zero value means that there is none.
type keyState struct {
	end     int64  // offset + 1
	content digest // zero for a tombstone
	key     string // its first shownKeySize bytes
}

func (s keyState) live() bool { return s.content != digest{} }

func (s keyState) String() string {
	switch {
	case s.end == 0:
		return "no record"
	case s.live():
		return fmt.Sprintf("a value at offset %d", s.end-1)
	}
	return fmt.Sprintf("a tombstone at offset %d", s.end-1)
}

func (c *comparison) compareKeys(ctx context.Context) error {
	suspects := map[digest]struct{}{}
	err := c.merge(ctx, func(e *entry, only *comparedLog) error {
		switch {
		case e.key == nil: // compaction removes it
		case only != nil:
			suspects[digestOf(e.key)] = struct{}{}
		case len(suspects) > 0:
			delete(suspects, digestOf(e.key))
		}
		return nil
	})
	var source, target keyStates
	for pass := 0; err == nil && pass < keyPasses && len(suspects) > 0; pass++ {
		if source, err = c.latestRecords(ctx, c.source, suspects); err == nil {
			target, err = c.latestRecords(ctx, c.target, suspects)
		}
		maps.DeleteFunc(suspects, func(key digest, _ struct{}) bool { return err == nil && !c.keyDiffers(key, source, target) })
	}
	if err != nil || len(suspects) == 0 {
		return err
	}
	var s, t keyState
	for key := range suspects {
		if x, y := source.at(key, c.From), target.at(key, c.From); s == t || max(x.end, y.end) < max(s.end, t.end) {
			s, t = x, y
		}
	}
	return differs("key %q has %s in the source and %s in the target; differing keys: %d", max(s.key, t.key), s, t, len(suspects))
}

// keyStates holds the latest records of some keys in one log.
type keyStates struct {
	latest map[digest]keyState
	// tailCompacted is set if records from End on may have been removed.
	tailCompacted bool
}

// at returns the state of a key, ignoring records below an offset.
func (k keyStates) at(key digest, from int64) keyState {
	if s := k.latest[key]; s.end > from {
		return s
	}
	return keyState{}
}

// keyDiffers compares the latest records of a key, or counts it as skipped.
func (c *comparison) keyDiffers(key digest, source, target keyStates) bool {
	s, t := source.at(key, c.From), target.at(key, c.From)
	switch {
	case s == t && s.end <= c.End, !s.live() && !t.live():
		return false
	case max(s.end, t.end) > c.End,
		// A client may have deleted the key after promotion, with a tombstone that has expired.
		c.promoted && (s.end == 0 && source.tailCompacted || t.end == 0 && target.tailCompacted):
		c.SkippedKeys++
		return false
	}
	return true
}

// latestRecords finds the latest committed record of some keys. It reads beyond End, because a record there may have caused the removal of
// one below, and may be removed in turn before it is read. It therefore follows the log until a scan meets no gap.
func (c *comparison) latestRecords(ctx context.Context, log *comparedLog, keys map[digest]struct{}) (keyStates, error) {
	found := keyStates{latest: map[digest]keyState{}}
	from, end := c.From, c.End
	for scans := range maxTailScans {
		for e, err := range c.scan(ctx, log, from, end) {
			if err != nil {
				return found, err
			}
			key := digestOf(e.key)
			if _, wanted := keys[key]; !wanted || e.key == nil {
				continue
			}
			s := keyState{end: e.end, key: string(e.key[:min(len(e.key), shownKeySize)])}
			if !e.tombstone {
				s.content = digestOf(e.content)
			}
			found.latest[key] = s
		}
		if scans > 0 && !log.sparse {
			return found, nil
		}
		stable, err := log.conn.WithStableOffsets().AllOffsets(ctx, log.partition.Topic, []int32{log.partition.Number}, client.End)
		if err != nil {
			return found, fmt.Errorf("%s: %w", log.side, err)
		}
		from, end, found.tailCompacted = end, max(end, stable[log.partition.Number]), scans > 0
	}
	return found, fmt.Errorf("%s compacts new records before they can be read: try a higher rate", log.side)
}
