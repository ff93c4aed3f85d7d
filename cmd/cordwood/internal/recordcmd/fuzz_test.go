package recordcmd

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
)

func FuzzFormat(f *testing.F) {
	f.Add(`%p:%o %T %k %v\n`)
	f.Add(`\x4`)
	f.Add(`%`)
	f.Fuzz(func(t *testing.T, s string) {
		parts, err := ParseFormat(s)
		if err == nil && len(parts) > len(s) {
			t.Fatalf("%d parts of %d bytes", len(parts), len(s))
		}
	})
}

// FuzzDecodeRecord checks that whatever is accepted survives consume -o json and a second decoding.
func FuzzDecodeRecord(f *testing.F) {
	f.Add([]byte(`{"key":null,"value":"base64:/w==","valueEncoding":"base64","headers":[["a",null],["a",""]],"partition":1,"timestamp":5}`))
	f.Add([]byte(`{"value":{"a":[1]},"headers":[["k","/w=="]],"headerEncodings":[["utf8","base64"]]}`))
	f.Add([]byte(`{"value":"\ud83d"}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		r, err := decodeRecord(line)
		if err != nil {
			return
		}
		r.Partition = max(0, r.Partition)
		if r.Timestamp.IsZero() {
			r.Timestamp = time.UnixMilli(1)
		}
		require.Equal(t, r, reencoded(t, r))
	})
}

// FuzzRecordRoundTrip starts from the bytes instead.
func FuzzRecordRoundTrip(f *testing.F) {
	f.Add([]byte("base64:/w=="), []byte{0xff})
	f.Add([]byte("\ufffd\u2028\\ufffd"), []byte{})
	f.Fuzz(func(t *testing.T, a, b []byte) {
		r := &kgo.Record{Key: a, Value: b, Headers: []kgo.RecordHeader{{Key: string(b), Value: a}}, Timestamp: time.UnixMilli(1)}
		require.Equal(t, r, reencoded(t, r))
	})
}

func reencoded(t *testing.T, r *kgo.Record) *kgo.Record {
	var line bytes.Buffer
	require.NoError(t, cli.WriteJSON(&line, viewRecord(r), true))
	decoded, err := decodeRecord(line.Bytes())
	require.NoError(t, err, line.String())
	return decoded
}
