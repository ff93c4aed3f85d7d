package client

import (
	"testing"

	"cordwood/transport/dialect"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func FuzzSettledRanges(f *testing.F) {
	f.Add(make([]byte, 32))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, field []byte) {
		var p kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
		p.UnknownTags.Set(dialect.TagShareSettled, field)
		ranges, known := SettledRanges(&p)
		require.Equal(t, len(field) == 16*len(ranges), known)
	})
}
