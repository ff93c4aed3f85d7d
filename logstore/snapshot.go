package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sort"

	"cordwood/logstore/record"
)

// A producer snapshot (`<offset>.snapshot`) is the producer state of all batches below its offset: version int16 1, CRC-32C of all
// that follows, a count, 46 bytes per producer. Only the newest batch of each producer is kept. After Kafka's format comes each
// producer's local append time, in the same order: int64, milliseconds.
//
// Logs write version 2, which adds each producer's earlier batches. A log that loads a snapshot has nothing else by which to recognize
// their retries, and a client whose retry is rejected sends the records again under a new epoch.
const (
	snapshotVersion        = 1
	fullSnapshotVersion    = 2
	snapshotBatchSize      = 24
	snapshotMaxEarlierSize = 1 + (batchesKept-1)*snapshotBatchSize
	snapshotHeader         = 10
	snapshotEntrySize      = 46
	snapshotAppendTimeSize = 8
	snapshotCRCStart       = 6
	snapshotMaxProducers   = 1 << 24 // a larger count is corrupt
	snapshotMaxBytes       = snapshotHeader + snapshotMaxProducers*(snapshotEntrySize+snapshotAppendTimeSize+snapshotMaxEarlierSize)
	snapshotNoLastSeen     = -1
)

var errSnapshot = errors.New("malformed producer snapshot")

func encodeSnapshot(s *producers) []byte {
	b := make([]byte, snapshotHeader, snapshotHeader+len(s.byID)*(snapshotEntrySize+snapshotAppendTimeSize))
	binary.BigEndian.PutUint16(b, snapshotVersion)
	binary.BigEndian.PutUint32(b[6:], uint32(len(s.byID)))
	ids := slices.Sorted(maps.Keys(s.byID))
	for _, id := range ids {
		p := s.byID[id]
		last := producedBatch{lastSeq: record.NoSequence, lastOffset: snapshotNoLastSeen}
		if n := len(p.batches); n > 0 {
			last = p.batches[n-1]
		}
		b = binary.BigEndian.AppendUint64(b, uint64(id))
		b = binary.BigEndian.AppendUint16(b, uint16(p.epoch))
		b = binary.BigEndian.AppendUint32(b, uint32(last.lastSeq))
		b = binary.BigEndian.AppendUint64(b, uint64(last.lastOffset))
		b = binary.BigEndian.AppendUint32(b, uint32(last.delta))
		b = binary.BigEndian.AppendUint64(b, uint64(p.timestamp))
		b = binary.BigEndian.AppendUint32(b, uint32(p.coordinatorEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(p.txnFirst))
	}
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, uint64(s.byID[id].appendedAt))
	}
	binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[snapshotCRCStart:], record.Castagnoli))
	return b
}

// encodeFullSnapshot writes version 2.
func encodeFullSnapshot(s *producers) []byte {
	b := encodeSnapshot(s)
	binary.BigEndian.PutUint16(b, fullSnapshotVersion)
	for _, id := range slices.Sorted(maps.Keys(s.byID)) {
		batches := s.byID[id].batches
		earlier := batches[:max(0, len(batches)-1)]
		b = append(b, byte(len(earlier)))
		for _, batch := range earlier {
			b = binary.BigEndian.AppendUint32(b, uint32(batch.lastSeq))
			b = binary.BigEndian.AppendUint64(b, uint64(batch.lastOffset))
			b = binary.BigEndian.AppendUint32(b, uint32(batch.delta))
			b = binary.BigEndian.AppendUint64(b, uint64(batch.timestamp))
		}
	}
	binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[snapshotCRCStart:], record.Castagnoli))
	return b
}

// decodeSnapshot parses a snapshot taken at offset. Kafka's have no append times; those default to now, in milliseconds.
func decodeSnapshot(b []byte, offset, now int64) (*producers, error) {
	if len(b) < snapshotHeader {
		return nil, fmt.Errorf("%w: %d bytes", errSnapshot, len(b))
	}
	version, n := binary.BigEndian.Uint16(b), int64(binary.BigEndian.Uint32(b[6:]))
	switch {
	case version != snapshotVersion && version != fullSnapshotVersion:
		return nil, fmt.Errorf("%w: version %d", errSnapshot, version)
	case crc32.Checksum(b[snapshotCRCStart:], record.Castagnoli) != binary.BigEndian.Uint32(b[2:]):
		return nil, fmt.Errorf("%w: checksum", errSnapshot)
	case version == snapshotVersion:
		return decodeProducers(b, n, offset, now)
	}
	end := min(int64(len(b)), snapshotHeader+n*(snapshotEntrySize+snapshotAppendTimeSize))
	s, err := decodeProducers(b[:end], n, offset, now)
	if err != nil {
		return nil, err
	}
	if err := decodeEarlierBatches(s, b[end:]); err != nil {
		return nil, err
	}
	return s, nil
}

// decodeEarlierBatches adds what follows the append times in version 2.
func decodeEarlierBatches(s *producers, b []byte) error {
	for _, id := range slices.Sorted(maps.Keys(s.byID)) {
		if len(b) == 0 || b[0] >= batchesKept || len(b) < 1+int(b[0])*snapshotBatchSize {
			return fmt.Errorf("%w: the batches of producer %d", errSnapshot, id)
		}
		p, earlier := s.byID[id], make([]producedBatch, b[0])
		b = b[1:]
		for i := range earlier {
			earlier[i] = producedBatch{
				lastSeq:    int32(binary.BigEndian.Uint32(b)),
				lastOffset: int64(binary.BigEndian.Uint64(b[4:])),
				delta:      int32(binary.BigEndian.Uint32(b[12:])),
				timestamp:  int64(binary.BigEndian.Uint64(b[16:])),
			}
			b = b[snapshotBatchSize:]
		}
		if len(p.batches) > 0 { // a batch without a sequence is never retried, and ends the producer's history
			p.batches = append(earlier, p.batches...)
		}
	}
	if len(b) > 0 {
		return fmt.Errorf("%w: %d bytes follow its end", errSnapshot, len(b))
	}
	return nil
}

// decodeProducers parses the part that both versions have, for n producers.
func decodeProducers(b []byte, n, offset, now int64) (*producers, error) {
	entries := snapshotHeader + n*snapshotEntrySize
	if n > snapshotMaxProducers || int64(len(b)) != entries && int64(len(b)) != entries+n*snapshotAppendTimeSize {
		return nil, fmt.Errorf("%w: %d producers in %d bytes", errSnapshot, n, len(b))
	}
	s := &producers{}
	if n > 0 {
		s.byID = make(map[int64]*producer, n)
	}
	appendTimes := b[entries:]
	for b = b[snapshotHeader:entries]; len(b) > 0; b = b[snapshotEntrySize:] {
		id := int64(binary.BigEndian.Uint64(b))
		p := &producer{
			epoch:            int16(binary.BigEndian.Uint16(b[8:])),
			timestamp:        int64(binary.BigEndian.Uint64(b[26:])),
			coordinatorEpoch: int32(binary.BigEndian.Uint32(b[34:])),
			txnFirst:         int64(binary.BigEndian.Uint64(b[38:])),
			appendedAt:       now,
			end:              offset,
		}
		if len(appendTimes) > 0 {
			p.appendedAt = int64(binary.BigEndian.Uint64(appendTimes))
			appendTimes = appendTimes[snapshotAppendTimeSize:]
		}
		last := producedBatch{
			lastSeq:    int32(binary.BigEndian.Uint32(b[10:])),
			lastOffset: int64(binary.BigEndian.Uint64(b[14:])),
			delta:      int32(binary.BigEndian.Uint32(b[22:])),
			timestamp:  p.timestamp,
		}
		if last.lastOffset >= offset || p.txnFirst >= offset || last.delta < 0 || s.byID[id] != nil {
			return nil, fmt.Errorf("%w: producer %d", errSnapshot, id)
		}
		if last.lastOffset >= 0 && last.lastSeq >= 0 {
			p.batches = []producedBatch{last}
		}
		if p.txnFirst >= 0 {
			p.txnSince = p.appendedAt
			s.open = append(s.open, openTxn{p.txnFirst, id})
		} else {
			p.txnFirst = -1
		}
		// A later marker matters only for what it fences. A coordinator's epoch would show here, and a new producer epoch has no batches.
		endsWithBatch := p.coordinatorEpoch == -1 && p.txnFirst < 0 && len(p.batches) > 0
		if endsWithBatch {
			p.end, p.endIsExact = last.lastOffset+1, true
		}
		s.byID[id] = p
	}
	sort.Slice(s.open, func(i, j int) bool { return s.open[i].first < s.open[j].first })
	return s, nil
}
