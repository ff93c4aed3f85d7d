package dialect

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
)

func FuzzReadImportFields(f *testing.F) {
	f.Add(encodeField(importWriter{Epoch: 2, End: 1 << 40}))
	f.Add(encodeField(importWriter{}))
	f.Add(encodeField(ImportChange{Promote: true}))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		var tags kmsg.Tags
		for _, tag := range []uint32{TagImport, TagImportChange, TagImportWriter} {
			tags.Set(tag, b)
		}
		// A field that is present is never taken for an ordinary client's request.
		i, err := ReadNewImport(&tags)
		require.NotEqual(t, i == nil, err == nil)
		c, err := ReadImportChange(&tags)
		require.NotEqual(t, c == nil, err == nil)
		w, err := ReadImportWriter(&tags)
		require.NotEqual(t, w == nil, err == nil)
		if w != nil {
			require.Positive(t, w.Epoch)
		}
	})
}

func TestImportWriterBytes(t *testing.T) {
	var tags kmsg.Tags
	SetImportWriter(&tags, partition.Import{Epoch: 2, End: 1 << 60})
	b, _ := Field(&tags, TagImportWriter)
	require.Equal(t, "\x01"+`{"epoch":2,"end":1152921504606846976}`, string(b))
	w, err := ReadImportWriter(&tags)
	require.NoError(t, err)
	require.Equal(t, &partition.Import{Epoch: 2, End: 1 << 60}, w)
}
