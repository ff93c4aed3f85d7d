package group

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TagShareSettled is a private field of DescribeShareGroupOffsets. It is empty on a group of the request. On a partition of the response,
// it has the first and last offset of each range above the start offset that will not be delivered again.
const TagShareSettled uint32 = 10176

func encodeSettled(ranges []ShareRange) (field []byte) {
	for _, r := range ranges {
		if r.State != ShareAvailable {
			field = kbin.AppendInt64(kbin.AppendInt64(field, r.First), r.Last)
		}
	}
	return field
}

func wantsSettled(g *kmsg.DescribeShareGroupOffsetsRequestGroup) (wanted bool) {
	g.UnknownTags.Each(func(tag uint32, _ []byte) { wanted = wanted || tag == TagShareSettled })
	return wanted
}
