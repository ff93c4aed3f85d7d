package logstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

func TestMaxTimeIgnoresTheDeletedPartOfABatch(t *testing.T) {
	l := newTestDir(t).create(0, testConfig())
	for _, timestamps := range [][]int64{{9, 7, 2}, {3, 5}} {
		var records []record.NewRecord
		for _, ts := range timestamps {
			records = append(records, record.NewRecord{Timestamp: ts})
		}
		b := record.NewBatch(0, records...)
		h, err := record.ParseHeader(b)
		require.NoError(t, err)
		_, err = l.Append(b, &h, 0, false)
		require.NoError(t, err)
	}
	l.SetHighWatermark(5)
	for start, want := range [][]int64{{0, 9}, {1, 7}, {4, 5}} {
		require.NoError(t, l.RaiseStart(int64(start)))
		offset, timestamp, _, found, err := l.MaxTime(5)
		require.NoError(t, err)
		require.True(t, found)
		require.Equal(t, want, []int64{offset, timestamp}, "from offset %d", start)
	}
}
