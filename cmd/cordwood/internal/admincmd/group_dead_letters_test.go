package admincmd

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func FuzzParseDeadLetter(f *testing.F) {
	f.Add("jobs", "1", "7")
	f.Add("", "-1", "9223372036854775807")
	f.Add("jobs", "4294967296", "x")
	f.Fuzz(func(t *testing.T, topic, partition, offset string) {
		r := &kgo.Record{}
		for name, value := range map[string]string{"topic": topic, "partition": partition, "offset": offset} {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: deadLetterHeader + name, Value: []byte(value)})
		}
		wantPartition, partitionErr := strconv.ParseInt(partition, 10, 32)
		wantOffset, offsetErr := strconv.ParseInt(offset, 10, 63)
		letter, ok := parseDeadLetter(r)
		require.Equal(t, topic != "" && partitionErr == nil && offsetErr == nil && wantPartition >= 0 && wantOffset >= 0, ok)
		if ok {
			require.Equal(t, []any{topic, int32(wantPartition), wantOffset}, []any{letter.Topic, letter.Partition, letter.Offset})
		}
	})
}
