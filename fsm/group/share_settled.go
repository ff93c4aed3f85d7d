package group

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TagShareSettled is a private field of DescribeShareGroupOffsets. It is empty on a group of the request. On a partition of the response,
// it has the first and last offset of each range above the start offset that will not be delivered again.
const TagShareSettled uint32 = 10176

// RequestSettledRanges asks for the result of SettledRanges.
func RequestSettledRanges(g *kmsg.DescribeShareGroupOffsetsRequestGroup) {
	g.UnknownTags.Set(TagShareSettled, []byte{})
}

// SettledRanges returns the offsets above the start offset that will not be delivered again, in ascending order and without their states.
// known is false if the coordinator does not report them.
func SettledRanges(p *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) (ranges []ShareRange, known bool) {
	field, known := settledField(&p.UnknownTags)
	for r := (kbin.Reader{Src: field}); len(r.Src) > 0; {
		ranges = append(ranges, ShareRange{First: r.Int64(), Last: r.Int64()})
		if !r.Ok() {
			return nil, false
		}
	}
	return ranges, known
}

func encodeSettled(ranges []ShareRange) (field []byte) {
	for _, r := range ranges {
		if r.State != ShareAvailable {
			field = kbin.AppendInt64(kbin.AppendInt64(field, r.First), r.Last)
		}
	}
	return field
}

func settledField(tags *kmsg.Tags) (field []byte, found bool) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == TagShareSettled {
			field, found = value, true
		}
	})
	return field, found
}
