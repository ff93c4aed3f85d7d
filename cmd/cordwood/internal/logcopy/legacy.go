package logcopy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kbin"

	"cordwood/logstore/record"
)

// Kafka before 4.0 may hold messages in the formats v0 and v1. Each becomes one v2 batch with the same offsets, timestamps, keys, values
// and codec. A batch never combines messages, so a log converts to the same bytes wherever its fetches begin and end.

const (
	magicOffset = 16 // the same in every message format

	legacyCodecMask     = 0x07
	legacyLogAppendTime = 0x08
)

// legacyMessage is a message of format v0 or v1. If it has a codec, it is a wrapper whose value holds further messages.
type legacyMessage struct {
	record.NewRecord
	offset     int64
	magic      int8
	attributes int8
}

func (m *legacyMessage) codec() int8 { return m.attributes & legacyCodecMask }

// cutEntry splits off the first batch or message of a log. ok is false if that is incomplete, or its size is impossible.
func cutEntry(log []byte) (entry, rest []byte, ok bool) {
	if len(log) <= magicOffset {
		return nil, log, false
	}
	size := record.LogOverhead + int64(binary.BigEndian.Uint32(log[8:]))
	if size <= magicOffset || size > int64(len(log)) {
		return nil, log, false
	}
	return log[:size], log[size:], true
}

func isLegacy(entry []byte) bool { return entry[magicOffset] < record.CurrentMagic }

// hasLegacy reports whether a fetch response has a message of format v0 or v1, or the beginning of one.
func hasLegacy(log []byte) bool {
	for ok := true; ok && len(log) > magicOffset; _, log, ok = cutEntry(log) {
		if isLegacy(log) {
			return true
		}
	}
	return false
}

// convertLegacy returns a fetch response in format v2. It drops a message that the response ends in.
func convertLegacy(log []byte) (converted []byte, err error) {
	for {
		entry, rest, ok := cutEntry(log)
		switch {
		case !ok && len(log) > magicOffset && isLegacy(log):
			return converted, checkLegacySize(log)
		case !ok:
			return append(converted, log...), nil
		case !isLegacy(entry):
			converted = append(converted, entry...)
		default:
			converted, err = appendConverted(converted, entry)
			if err != nil {
				return nil, legacyError(entry, err)
			}
		}
		log = rest
	}
}

// checkLegacySize tells a corrupt size from that of an incomplete message.
func checkLegacySize(log []byte) error {
	if size := int32(binary.BigEndian.Uint32(log[8:])); size <= magicOffset-record.LogOverhead {
		return legacyError(log, fmt.Errorf("its size is %d", size))
	}
	return nil
}

func legacyError(entry []byte, cause error) error {
	return fmt.Errorf("%w: the message at offset %d, in format v%d: %w", record.ErrCorruptBatch, int64(binary.BigEndian.Uint64(entry)),
		entry[magicOffset], cause)
}

func parseLegacy(entry []byte) (m legacyMessage, err error) {
	r := kbin.Reader{Src: entry}
	m.offset = r.Int64()
	r.Int32() // the size
	if r.Uint32() != crc32.ChecksumIEEE(entry[magicOffset:]) {
		return m, errors.New("its checksum does not match")
	}
	m.magic = r.Int8()
	m.attributes = r.Int8()
	m.Timestamp = record.NoTimestamp
	if m.magic == 1 {
		m.Timestamp = r.Int64()
	}
	m.Key = r.NullableBytes()
	m.Value = r.NullableBytes()
	if !r.Ok() || len(r.Src) > 0 || m.offset < 0 || m.offset == math.MaxInt64 {
		return m, errors.New("it is malformed")
	}
	return m, nil
}

// appendConverted appends the batch of one message.
func appendConverted(dst, entry []byte) ([]byte, error) {
	outer, err := parseLegacy(entry)
	messages := []legacyMessage{outer}
	if err == nil && outer.codec() != record.CodecNone {
		messages, err = outer.unwrap()
	}
	if err != nil {
		return nil, err
	}
	first, last := &messages[0], &messages[len(messages)-1]
	h := record.NewHeader(first.offset, nil)
	h.Count, h.LastOffsetDelta = int32(len(messages)), int32(last.offset-first.offset)
	h.Attributes, h.BaseTimestamp = int16(outer.codec()), first.Timestamp
	var records []byte
	for i := range messages {
		m := &messages[i]
		records = record.AppendRecord(records, &m.NewRecord, int32(m.offset-first.offset), h.BaseTimestamp)
		h.MaxTimestamp = max(h.MaxTimestamp, m.Timestamp)
	}
	if outer.magic == 1 && outer.attributes&legacyLogAppendTime != 0 {
		h.Attributes |= record.AttrLogAppendTime
		h.MaxTimestamp = outer.Timestamp
	}
	if outer.codec() != record.CodecNone {
		records, err = record.Compress(nil, outer.codec(), records)
	}
	return record.AppendBatch(dst, h, records), err
}

// unwrap returns the messages of a wrapper with their absolute offsets, which span at most one batch. The wrapper has the offset of the
// last one. In format v1 the inner offsets are relative, with gaps where compaction has removed messages.
func (m *legacyMessage) unwrap() (inner []legacyMessage, err error) {
	log, err := m.decompress()
	if err != nil {
		return nil, err
	}
	for len(log) > 0 {
		entry, rest, ok := cutEntry(log)
		if !ok {
			return nil, errors.New("it ends inside a message")
		}
		next, err := parseLegacy(entry)
		switch {
		case err != nil:
			return nil, fmt.Errorf("an inner message: %w", err)
		case next.codec() != record.CodecNone || !isLegacy(entry):
			return nil, errors.New("an inner message is compressed, or in another format")
		case len(inner) > 0 && next.offset <= inner[len(inner)-1].offset:
			return nil, errors.New("its inner offsets do not increase")
		}
		inner = append(inner, next)
		log = rest
	}
	if len(inner) == 0 {
		return nil, errors.New("it wraps no message")
	}
	first, last := inner[0].offset, inner[len(inner)-1].offset
	shift := m.offset - last
	if shift < 0 || shift > 0 && m.magic == 0 || last-first > math.MaxInt32 {
		return nil, fmt.Errorf("it cannot wrap the offsets %d to %d", first, last)
	}
	for i := range inner {
		inner[i].offset += shift
	}
	return inner, nil
}

func (m *legacyMessage) decompress() ([]byte, error) {
	compressed := m.Value
	if m.magic == 0 && m.codec() == record.CodecLZ4 {
		compressed = repairLZ4Header(compressed)
	}
	h := record.Header{Attributes: int16(m.codec()), Length: int32(record.HeaderSize - record.LogOverhead + len(compressed))}
	return record.Decompress(nil, &h, record.AppendBatch(nil, h, compressed), record.MaxDecompressed)
}

// repairLZ4Header corrects the checksum of a frame's header, which format v0 computes over the wrong bytes (KIP-57). The message's own
// checksum has already covered it. The library exports no function for that one byte, so this tries each value.
func repairLZ4Header(frame []byte) []byte {
	const flagsAt, hasContentSize = 4, 0x08
	checksumAt := 6
	if len(frame) > flagsAt && frame[flagsAt]&hasContentSize != 0 {
		checksumAt += 8
	}
	if len(frame) <= checksumAt {
		return frame
	}
	header := bytes.Clone(frame[:checksumAt+1])
	for checksum := range 256 {
		header[checksumAt] = byte(checksum)
		if valid, _ := lz4.ValidFrameHeader(header); valid {
			return slices.Concat(header, frame[checksumAt+1:])
		}
	}
	return frame
}
