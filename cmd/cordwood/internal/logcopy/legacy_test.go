package logcopy

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// sealed fills in the size and checksum of a message.
func sealed(b []byte) []byte {
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-record.LogOverhead))
	binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[magicOffset:]))
	return b
}

func v0(offset int64, attributes int8, value []byte) []byte {
	return sealed((&kmsg.MessageV0{Offset: offset, Attributes: attributes, Value: value}).AppendTo(nil))
}

func v1(offset int64, attributes int8, timestamp int64, value []byte) []byte {
	m := kmsg.MessageV1{Offset: offset, Magic: 1, Attributes: attributes, Timestamp: timestamp, Key: []byte("k"), Value: value}
	return sealed(m.AppendTo(nil))
}

func compressed(t testing.TB, codec int8, messages ...[]byte) []byte {
	b, err := record.Compress(nil, codec, slices.Concat(messages...))
	require.NoError(t, err)
	return b
}

// recordsOf describes the records of a chunk, which the target must accept.
func recordsOf(t *testing.T, c *Chunk) (all []string) {
	require.NoError(t, record.ValidateImport(c.Batches, nil))
	for h, batch := range c.All() {
		var r record.RecordReader
		require.NoError(t, r.Reset(&h, batch))
		for r.Next() {
			x := &r.Record
			text := fmt.Sprintf("%d %s at %d: %s=%s", x.Offset, record.CodecName(h.Codec()), x.Timestamp, x.Key, x.Value)
			if x.Value == nil {
				text += "null"
			}
			all = append(all, text)
		}
	}
	return all
}

func TestLegacyMessagesKeepTheirOffsets(t *testing.T) {
	a, b := []byte("a"), []byte("b")
	wrongChecksum := compressed(t, record.CodecLZ4, v0(3, 0, a), v0(4, 0, b))
	wrongChecksum[6]++
	log := slices.Concat(
		v0(0, 0, a),
		v0(2, record.CodecGzip, compressed(t, record.CodecGzip, v0(1, 0, []byte{}), v0(2, 0, nil))),
		v0(4, record.CodecLZ4, wrongChecksum),
		v1(5, 0, 50, nil),
		v1(9, record.CodecSnappy, 70, compressed(t, record.CodecSnappy, v1(1, 0, 70, a), v1(3, 0, 60, b))),
		v1(11, record.CodecLZ4|legacyLogAppendTime, 99, compressed(t, record.CodecLZ4, v1(0, 0, 1, a), v1(1, 0, 2, b))),
		at(12, record.NewBatch(0, record.NewRecord{Value: a, Timestamp: 120})),
		v1(13, 0, 130, a)[:20],
	)
	p := Position{0, record.NoEpoch}
	chunk, err := p.advance(log)
	require.NoError(t, err)
	require.Equal(t, []string{
		"0 none at -1: =a", "1 gzip at -1: =", "2 gzip at -1: =null", "3 lz4 at -1: =a", "4 lz4 at -1: =b", "5 none at 50: k=null",
		"7 snappy at 70: k=a", "9 snappy at 60: k=b", "10 lz4 at 99: k=a", "11 lz4 at 99: k=b", "12 none at 120: =a",
	}, recordsOf(t, &chunk))
	require.True(t, chunk.Converted && chunk.Sparse)
	require.Equal(t, Position{13, 3}, p)
}

func TestCorruptLegacyMessagesAreErrors(t *testing.T) {
	gzipped := func(messages ...[]byte) []byte { return compressed(t, record.CodecGzip, messages...) }
	flipped, tiny := v0(5, 0, []byte("a")), v0(5, 0, nil)
	flipped[len(flipped)-1] ^= 1
	binary.BigEndian.PutUint32(tiny[8:], 2)
	for want, log := range map[string][]byte{
		"offset 5, in format v0: its checksum does not match": flipped,

		"its size is 2":                  tiny,
		"an inner message: its checksum": v0(5, record.CodecGzip, gzipped(flipped)),
		"it ends inside a message":       v0(5, record.CodecGzip, gzipped(v0(5, 0, nil)[:20])),
		"is compressed":                  v0(5, record.CodecGzip, gzipped(v0(5, record.CodecGzip, nil))),
		"do not increase":                v1(5, record.CodecGzip, 0, gzipped(v1(0, 0, 0, nil), v1(0, 0, 0, nil))),
		"wraps no message":               v0(5, record.CodecGzip, gzipped()),
		"cannot wrap the offsets 4 to 4": v0(5, record.CodecGzip, gzipped(v0(4, 0, nil))),
		"cannot wrap the offsets 6 to 6": v1(5, record.CodecGzip, 0, gzipped(v1(6, 0, 0, nil))),
	} {
		p := Position{5, record.NoEpoch}
		_, err := p.advance(log)
		require.ErrorIs(t, err, record.ErrCorruptBatch, want)
		require.ErrorContains(t, err, want)
	}
}

// The checksums are correct, so that mutations reach the decoder.
func FuzzConvertLegacy(f *testing.F) {
	f.Add(v0(0, 0, []byte("a")), false)
	f.Add(v1(1, 0, 5, nil), true)
	f.Fuzz(func(t *testing.T, message []byte, wrapped bool) {
		if len(message) <= magicOffset || !isLegacy(message) {
			return
		}
		log := sealed(slices.Clone(message))
		if wrapped {
			log = v1(1<<40, record.CodecSnappy, 0, compressed(t, record.CodecSnappy, log))
		}
		if batches, err := convertLegacy(log); err == nil {
			require.NoError(t, record.ValidateImport(batches, nil))
		}
	})
}
