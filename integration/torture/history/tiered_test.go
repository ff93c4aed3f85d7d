package history

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// tieredLog is an expiringLog whose replica begins at offset 6, and whose final read returns the offsets from first on.
func tieredLog(retains, first int64) *History {
	var seen []at
	for offset := first; offset < 10; offset++ {
		seen = append(seen, at{0, offset + 1, offset})
	}
	final := op(3, 200, 201, poll(seen...))
	final.Final = true
	h := expiringLog(6, nil, final)
	h.Header.Topics[0].Retains, h.Header.Topics[0].Tiered = retains, true
	return h
}

func TestOnlyTheFinalReadShowsWhatTheStoreHolds(t *testing.T) {
	for name, c := range map[string]struct {
		h    *History
		want string
	}{
		"the store has everything":             {tieredLog(0, 0), ""},
		"it has lost a record that was polled": {tieredLog(0, 1), "lost-on-node"},
		"all that may expire has":              {tieredLog(7, 3), ""},
		"one offset too many has expired":      {tieredLog(7, 4), "lost-on-node"},
	} {
		require.NoError(t, c.h.Validate(), name)
		got := Check(c.h)
		require.Equal(t, c.want, kinds(got), "%s:\n%s", name, said(got))
	}
}

func TestOnlyTieredHistoriesNeedTheNewFormat(t *testing.T) {
	for want, h := range map[int]*History{4: expiringLog(0, nil), 5: tieredLog(0, 0)} {
		var file bytes.Buffer
		w, err := NewWriter(&file, h.Header)
		require.NoError(t, err)
		require.NoError(t, w.Close())
		read, err := Read(&file)
		require.NoError(t, err)
		require.Equal(t, want, read.Header.Version)
	}
}
