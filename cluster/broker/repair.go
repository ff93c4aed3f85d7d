package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/internal/scrub"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// Versions of the requests of a repair. Every release serves them.
const (
	repairVersion      = 4 // OffsetForLeaderEpoch: the first with tagged fields
	repairFetchVersion = 13
	yieldVersion       = 2
)

const yieldTimeout = 10 * time.Second

func (b *Broker) openScrubber() error {
	b.scrubber = scrub.New(scrub.Options{
		NodeID: b.cfg.Node.ID, Dir: b.dir, Replicas: b.replicas, Image: b.controller.Image, ScrubRaft: b.controller.ScrubFiles,
		Period: b.cfg.Storage.ScrubPeriod.Std(), Rate: b.cfg.Storage.ScrubRate.Int64(), Wall: b.wall, Logger: b.log.With("component", "scrub"),
	})
	return b.registry.Register(b.scrubber)
}

// fetchBatches implements replica.Options.FetchBatches.
func (b *Broker) fetchBatches(ctx context.Context, node int32, q partition.RepairRequest) (partition.RepairResponse, error) {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.SetVersion(repairVersion)
	req.UnknownTags.Set(dialect.TagRepair, dialect.EncodeRepairRequest(q))
	resp, err := typed[*kmsg.OffsetForLeaderEpochResponse](b.up.send(ctx, node, purposeRepair, req))
	if err != nil {
		return partition.RepairResponse{}, err
	}
	if field, ok := dialect.Field(&resp.UnknownTags, dialect.TagRepair); ok {
		return dialect.DecodeRepairResponse(field)
	}
	return b.fetchAsConsumer(ctx, node, q)
}

// fetchAsConsumer reads batches from a node whose version has ignored the request for them. It must be the leader. The topic must not be
// compacted, because the response does not say how far.
func (b *Broker) fetchAsConsumer(ctx context.Context, node int32, q partition.RepairRequest) (partition.RepairResponse, error) {
	unsupported := partition.RepairResponse{Status: partition.CopyUnsupported}
	image := b.controller.Image()
	rec := image.Partition(q.ID)
	if rec == nil || rec.Leader != node || b.defaults.Effective(image.TopicByID(q.ID.Topic)).Compact {
		return unsupported, nil
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = q.ID.Partition, rec.LeaderEpoch, q.From, q.MaxBytes
	req := kmsg.NewPtrFetchRequest()
	req.SetVersion(repairFetchVersion)
	req.ReplicaID, req.MaxBytes = -1, q.MaxBytes
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: q.ID.Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := typed[*kmsg.FetchResponse](b.up.send(ctx, node, purposeRepair, req))
	if err != nil {
		return partition.RepairResponse{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return partition.RepairResponse{}, fmt.Errorf("fetch from node %d: the response lacks the partition: error code %d", node, resp.ErrorCode)
	}
	fetched := &resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(fetched.ErrorCode); err != nil {
		return partition.RepairResponse{}, fmt.Errorf("fetch from node %d: %w", node, err)
	}
	batches := requestedBatches(fetched.RecordBatches, q)
	if len(batches) == 0 { // damaged there too, or not committed yet: only a newer version can tell
		return unsupported, nil
	}
	return partition.RepairResponse{Status: partition.CopyIntact, Batches: batches}, nil
}

// requestedBatches returns the longest prefix of a consumer's batches that a donor would have supplied.
func requestedBatches(batches []byte, q partition.RepairRequest) []byte {
	size, next := int64(0), q.From
	for next < q.End {
		h, err := record.NextBatch(batches[size:])
		if err != nil {
			break
		}
		continues := h.BaseOffset == next || size == 0 && h.BaseOffset < next && next < h.EndOffset()
		if !continues || h.LeaderEpoch != q.Epoch {
			break
		}
		size += h.Size()
		next = h.EndOffset()
	}
	return batches[:size]
}

// yield implements replica.Options.Yield by an ordinary election of a named replica, which the controller of any release serves.
func (b *Broker) yield(ctx context.Context, id record.PartitionID, to int32) error {
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	topic := b.controller.Image().TopicByID(id.Topic)
	if topic == nil {
		return partition.ErrUnknownPartition
	}
	node, err := b.up.controllerID()
	if err != nil {
		return err
	}
	if node == b.up.node {
		return b.controller.ElectLeaders(ctx, false, to, []record.PartitionID{id})[id]
	}
	req := kmsg.NewPtrElectLeadersRequest()
	req.SetVersion(yieldVersion)
	req.TimeoutMillis = int32(yieldTimeout.Milliseconds())
	req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: topic.Name, Partitions: []int32{id.Partition}}}
	req.UnknownTags.Set(dialect.TagElectReplica, dialect.EncodeNode(to))
	resp, err := typed[*kmsg.ElectLeadersResponse](b.up.send(ctx, node, purposeYield, req))
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return err
}
