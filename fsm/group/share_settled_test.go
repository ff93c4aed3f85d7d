package group

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func FuzzSettledRanges(f *testing.F) {
	f.Add(encodeSettled([]ShareRange{{First: 1, Last: 2, State: ShareAcknowledged}}))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, field []byte) {
		var p kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
		p.UnknownTags.Set(TagShareSettled, field)
		ranges, known := SettledRanges(&p)
		require.Equal(t, len(field) == 16*len(ranges), known)
	})
}
