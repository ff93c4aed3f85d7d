package frame

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

func TestReadAllocatesOnlyForBytesThatHaveArrived(t *testing.T) {
	got, err := Read(strings.NewReader("\xff\xff\xff\xffabc"), math.MaxUint32)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	require.Less(t, cap(got), 4096)
}

func TestReadIntoReusesTheBuffer(t *testing.T) {
	buf := make([]byte, 10, 4096)
	got, err := ReadInto(buf, strings.NewReader("\x00\x00\x00\x02ab"), 2)
	require.NoError(t, err)
	require.Equal(t, "\x00\x00\x00\x02ab", string(got))
	require.Same(t, &buf[0], &got[0])
}

func FuzzRead(f *testing.F) {
	const sizeTwo = "\x00\x00\x00\x02"
	for _, seed := range []string{"", "\x00\x00", "\x00\x00\x00\x00", sizeTwo, sizeTwo + "a", sizeTwo + "abc", "GET /"} {
		f.Add([]byte(seed), uint32(1))
		f.Add([]byte(seed), uint32(2))
	}
	f.Fuzz(func(t *testing.T, in []byte, limit uint32) {
		r := bytes.NewReader(in)
		got, err := Read(iotest.OneByteReader(r), limit)
		require.Equal(t, string(in[:len(in)-r.Len()]), string(got), "it returns exactly what it has consumed")
		switch {
		case len(in) == 0:
			require.Equal(t, io.EOF, err)
		case len(in) < SizeBytes:
			require.Equal(t, io.ErrUnexpectedEOF, err)
		case binary.BigEndian.Uint32(in) > limit:
			require.ErrorContains(t, err, "exceeds the limit")
			require.Len(t, got, SizeBytes)
		case int64(binary.BigEndian.Uint32(in)) > int64(len(in)-SizeBytes):
			require.Equal(t, io.ErrUnexpectedEOF, err)
		default:
			require.NoError(t, err)
			require.Len(t, got, SizeBytes+int(binary.BigEndian.Uint32(in)))
		}
	})
}
