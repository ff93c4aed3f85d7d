package group

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// tagImportEpoch is the private field of an offset record that holds the import epoch under which it was committed.
const tagImportEpoch = 10000

// checkImported rejects an importer's commit that would replace the offset of a client or of a later importer. The metadata cannot decide
// that, because this node's may be stale.
func (s *Shard) checkImported(group, topic string, c *committed) *kerr.Error {
	if c.importEpoch == metadata.NoImport {
		return nil
	}
	if s.txns.has(offsetID{group, topic, c.partition}) {
		return kerr.PolicyViolation
	}
	var old *committed
	if g := s.groups[group]; g != nil {
		old = g.offsets.get(topic, c.partition)
	}
	switch {
	case old == nil, !old.topic.IsZero() && old.topic != c.topic: // that of a deleted topic
		return nil
	case old.importEpoch == metadata.NoImport:
		return kerr.PolicyViolation
	case old.importEpoch > c.importEpoch:
		return kerr.ProducerFenced
	}
	return nil
}

// markImported turns c into an importer's commit. Its leader epoch is unknown: a consumer would compare the source's with ours, and
// stall or rewind.
func (c *committed) markImported(importEpoch int32) {
	if importEpoch != metadata.NoImport {
		c.importEpoch, c.epoch, c.expires = importEpoch, record.NoEpoch, noExpiry
	}
}

// retainedSince returns when the retention of an offset began, in Unix milliseconds. That of an imported offset begins at promotion.
func (s *Shard) retainedSince(c *committed) int64 {
	if c.importEpoch == metadata.NoImport {
		return c.at
	}
	switch t := s.now.Image.TopicByID(c.topic); {
	case t == nil || t.Import == nil:
		return c.at
	case t.Importing():
		return s.now.Wall
	default:
		return max(c.at, t.Import.PromotedAt)
	}
}

func writeImportEpoch(v *kmsg.OffsetCommitValue, importEpoch int32) {
	if importEpoch != metadata.NoImport {
		v.UnknownTags.Set(tagImportEpoch, binary.BigEndian.AppendUint32(nil, uint32(importEpoch)))
	}
}

func readImportEpoch(v *kmsg.OffsetCommitValue) (importEpoch int32) {
	v.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == tagImportEpoch && len(b) == 4 {
			importEpoch = int32(binary.BigEndian.Uint32(b))
		}
	})
	return importEpoch
}

// maxMetadata returns the limit of an offset's metadata. The source of an import may have had any limit, so only the protocol's applies.
func (s *Shard) maxMetadata(importEpoch int32) int {
	if importEpoch == metadata.NoImport {
		return s.opt.MaxMetadata
	}
	return math.MaxInt16
}
