package group

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// tagShareBeforeLoss is the only field of a described share-partition whose state predates an unsafe election. It never leaves the node.
const tagShareBeforeLoss uint32 = 10177

// predatesLoss reports whether the state may cover offsets that now hold other records. Its leader rewinds it only when a member fetches.
func (p *sharePartition) predatesLoss(current *metadata.Partition) bool {
	hasProgress := p.StartOffset > 0 || len(p.Ranges) > 0
	return hasProgress && current != nil && p.LossEpoch < current.LossEpoch
}

func (p *sharePartition) encodeHistory() []byte {
	return p.appendEpochs(kbin.AppendInt32(nil, p.writeEpoch))
}

// TakeShareHistory reports whether a start offset from a shard predates an unsafe election. If so, it removes the epochs of that state
// from p and returns them, and the caller must lower the start offset as the leader will.
func TakeShareHistory(p *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) (stored ShareReadResult, predatesLoss bool) {
	p.UnknownTags.Each(func(tag uint32, field []byte) {
		if tag == tagShareBeforeLoss {
			r := &kbin.Reader{Src: field}
			stored.WriteEpoch = r.Int32()
			stored.readEpochs(r)
			predatesLoss = true
		}
	})
	if predatesLoss {
		p.UnknownTags = kmsg.Tags{}
	}
	return stored, predatesLoss
}
