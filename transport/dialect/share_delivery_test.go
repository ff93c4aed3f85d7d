package dialect

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzDecodeShareDelivery(f *testing.F) {
	f.Add((&ShareDelivery{StartOffset: 3, Acquired: 2, Locks: map[string]int64{"m": 2}}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		d, err := DecodeShareDelivery(b)
		if err != nil {
			require.ErrorIs(t, err, ErrMalformed)
			return
		}
		again, err := DecodeShareDelivery(d.Encode())
		require.NoError(t, err)
		require.Equal(t, d.Encode(), again.Encode())
	})
}
