package broker

import (
	"fmt"

	"cordwood/configs/logmsg"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/console"
)

// reportUnsafeElection logs that an unsafe election has chosen a replica of this node. Health and the console learn of the election from
// the metadata.
func (b *Broker) reportUnsafeElection(id record.PartitionID, lossEpoch int32) {
	b.log.Warn(logmsg.ElectedUnsafely, "component", "replica", "kind", metadata.EventDataLoss,
		"topic", topicName(b.controller.Image(), id), "partition", id.Partition, "broker", b.cfg.Node.ID,
		"lossEpoch", lossEpoch, "mayBeGoneFrom", b.history.LostFrom(id, lossEpoch))
}

// reportTxnLoss reports the abort of a transaction that may have been committed: in this node's log, metrics, health and console.
func (b *Broker) reportTxnLoss(open partition.OpenTxn) {
	topic, now := topicName(b.controller.Image(), open.Partition), b.wall()
	b.log.Error("aborted a transaction whose outcome is unknown: committed records may be lost", "component", "replica",
		"kind", metadata.EventDataLoss, "topic", topic, "partition", open.Partition.Partition, "producerId", open.ProducerID,
		"producerEpoch", open.ProducerEpoch, "firstOffset", open.FirstOffset)
	b.controller.CountDataLoss()
	b.history.NoteTransactionLoss(open.Partition, open.FirstOffset, now)
	text := fmt.Sprintf("%s/%d may have lost records from offset %d: aborted a transaction of producer %d whose outcome is unknown",
		topic, open.Partition.Partition, open.FirstOffset, open.ProducerID)
	b.events.mu.Lock()
	defer b.events.mu.Unlock()
	b.events.add(clusterEvent{Event: console.Event{At: now.UnixMilli(), Level: "bad", Topic: topic, Text: text}})
}
