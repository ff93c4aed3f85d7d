package client

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/dialect"
)

// SettledRange is a run of offsets, both inclusive, that a share group will not deliver again.
type SettledRange struct{ First, Last int64 }

// RequestSettledRanges asks for the result of SettledRanges.
func RequestSettledRanges(g *kmsg.DescribeShareGroupOffsetsRequestGroup) {
	g.UnknownTags.Set(dialect.TagShareSettled, []byte{})
}

// SettledRanges returns those above the start offset, ascending. known is false if the coordinator does not report them.
func SettledRanges(p *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) (ranges []SettledRange, known bool) {
	field, known := dialect.Field(&p.UnknownTags, dialect.TagShareSettled)
	for r := (kbin.Reader{Src: field}); len(r.Src) > 0; {
		ranges = append(ranges, SettledRange{First: r.Int64(), Last: r.Int64()})
		if !r.Ok() {
			return nil, false
		}
	}
	return ranges, known
}
