package codec

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFindsTheLongestStringWhereverItIs(t *testing.T) {
	long := strings.Repeat("x", 1000)
	config := kmsg.CreateTopicsRequestTopicConfig{Name: "a", Value: &long}
	topics := []kmsg.CreateTopicsRequestTopic{{}, {Configs: []kmsg.CreateTopicsRequestTopicConfig{config}}}
	many := make([]kmsg.FetchRequestTopicPartition, 10)
	for name, body := range map[string]kmsg.Request{
		"field":            &kmsg.JoinGroupRequest{Group: long, MemberID: "m"},
		"optional field":   &kmsg.JoinGroupRequest{Group: "g", InstanceID: &long},
		"list":             &kmsg.DeleteTopicsRequest{TopicNames: []string{"a", long, "b"}},
		"nested":           &kmsg.CreateTopicsRequest{Topics: topics},
		"beside a big one": &kmsg.FetchRequest{Topics: []kmsg.FetchRequestTopic{{Topic: long, Partitions: many}}},
	} {
		require.Equal(t, 1000, LongestString(body), name)
	}
	require.Zero(t, LongestString(&kmsg.FetchRequest{}))
	require.Zero(t, LongestString(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(long)}), "bytes are no string")
}
