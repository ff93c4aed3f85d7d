package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cluster/internal/tier"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

const (
	// maxImportBacklog is how much may be ready to upload before imports wait; less on a disk of under four times that.
	maxImportBacklog = 4 << 30
	// stalledUpload is how long an upload may be due before health warns.
	stalledUpload   = 10 * time.Minute
	tierFaultsShown = 10
)

var errNoTierURL = errors.New("it has no tier.url, although topics are tiered")

// tierAdmin implements api.TierAdmin.
type tierAdmin struct {
	b         *Broker
	inspector func() *tier.Inspector // nil without a store
}

func newTierAdmin(b *Broker) tierAdmin {
	return tierAdmin{b, sync.OnceValue(func() *tier.Inspector {
		if b.tier == nil {
			return nil
		}
		return tier.NewInspector(b.tier)
	})}
}

func (a tierAdmin) Status(topic string) dialect.TierResponse {
	status := dialect.TierResponse{Node: new(a.b.tierNode())}
	status.Partitions = slices.Collect(a.b.tieredPartitions(topic))
	image := a.b.controller.Image()
	for id := range image.RemoteLogs() {
		name := image.TopicByID(id.Topic).Name
		if topic != "" && name != topic {
			continue
		}
		s, hosted := a.b.replicas.State(id)
		if reason := cmp.Or(s.AwaitsRemote, a.b.awaitsProof(id)); hosted && reason != "" {
			status.Waiting = append(status.Waiting, dialect.TierWait{Topic: name, Partition: id.Partition, Reason: reason})
		}
	}
	return status
}

func (a tierAdmin) Check(ctx context.Context, id record.PartitionID, q dialect.TierRequest) (*dialect.TierCheck, error) {
	if a.inspector() == nil {
		return nil, withTierCode(errNoTierURL)
	}
	result, err := a.inspector().Check(ctx, id, q)
	return result, withTierCode(err)
}

func (a tierAdmin) Repair(ctx context.Context, id record.PartitionID) (string, error) {
	if a.inspector() == nil {
		return "", withTierCode(errNoTierURL)
	}
	done, err := a.inspector().Repair(ctx, id)
	return done, withTierCode(err)
}

func (a tierAdmin) DeleteOrphans(ctx context.Context, id record.PartitionID) (dialect.TierOrphans, error) {
	if a.inspector() == nil {
		return dialect.TierOrphans{}, withTierCode(errNoTierURL)
	}
	deleted, err := a.inspector().DeleteOrphans(ctx, id)
	return deleted, withTierCode(err)
}

func (a tierAdmin) DeleteUnknown(ctx context.Context, id record.PartitionID) (dialect.TierOrphans, error) {
	if a.inspector() == nil {
		return dialect.TierOrphans{}, withTierCode(errNoTierURL)
	}
	deleted, err := a.inspector().DeleteUnknown(ctx, id)
	return deleted, withTierCode(err)
}

func (a tierAdmin) Backlogged() bool {
	if a.b.tier == nil {
		return false
	}
	_, diskBytes, _, _ := a.b.dir.State()
	return a.b.tier.PendingBytes() > importBacklogLimit(diskBytes)
}

// importBacklogLimit takes the size of the disk, which is not positive if it is unknown.
func importBacklogLimit(diskBytes int64) int64 {
	if diskBytes <= 0 {
		return maxImportBacklog
	}
	return min(maxImportBacklog, diskBytes/4)
}

// codedError has the text of an error, and a Kafka error code.
type codedError struct {
	error
	code *kerr.Error
}

func (e codedError) Unwrap() error { return e.code }

// withTierCode adds the Kafka error code to an error of the inspector, which may be nil.
func withTierCode(err error) error {
	switch {
	case err == nil, errors.Is(err, partition.ErrNotLeader), errors.Is(err, partition.ErrUnknownPartition):
		return err
	case errors.Is(err, tier.ErrRefused):
		return codedError{err, kerr.PolicyViolation}
	}
	return codedError{err, kerr.KafkaStorageError}
}

// tierNode returns this node's view of the store.
func (b *Broker) tierNode() dialect.TierNode {
	image := b.controller.Image()
	n := dialect.TierNode{URL: b.cfg.Tier.URL, DeletionPaused: image.TierDeletionPaused()}
	health := tier.Health{}
	if b.tier != nil {
		health = b.tier.Health()
	} else if image.TierStoreID() != "" {
		health = tier.Health{Err: errNoTierURL, Since: b.begun}
	}
	if health.Err != nil && !(health.Ready && tier.Damaged(health.Err)) { // damage is reported for its partition
		n.StoreError = health.Err.Error()
		if !health.Since.IsZero() {
			n.StoreErrorFor = int64(time.Since(health.Since).Seconds())
		}
	}
	return n
}

// tieredPartitions yields the tiered partitions that this node leads, of one topic or of all.
func (b *Broker) tieredPartitions(topic string) iter.Seq[dialect.TierPartition] {
	return func(yield func(dialect.TierPartition) bool) {
		if b.tier == nil {
			return
		}
		image, store := b.controller.Image(), b.tier.Health()
		for id := range image.RemoteLogs() {
			name := image.TopicByID(id.Topic).Name
			if topic != "" && name != topic {
				continue
			}
			if s, leads := b.tier.Status(id); leads && !yield(describeTiered(name, id.Partition, &s, store)) {
				return
			}
		}
	}
}

// blockerTexts say what uploads wait for.
var blockerTexts = map[tier.Blocker]string{
	tier.BlockedByStore:       "the object store fails",
	tier.BlockedByTransaction: "a transaction is open",
	tier.BlockedByReplication: "the records are not committed",
	tier.BlockedByConfig:      "remote.log.copy.disable is set, or tiering is being disabled",
	tier.BlockedByLag:         "remote.copy.lag.ms or remote.copy.lag.bytes delays them",
	tier.BlockedByCommit:      "the controller does not commit them",
	tier.BlockedByLog:         "the local log cannot be read",
	tier.BlockedByGap:         "the local log starts above the remote end",
}

func describeTiered(topic string, number int32, s *tier.Status, store tier.Health) dialect.TierPartition {
	p := dialect.TierPartition{
		Topic: topic, Partition: number, LogStart: s.LogStart, LocalStart: max(s.LogStart, s.LocalStart), RemoteEnd: s.RemoteEnd,
		LocalBytes: s.LocalBytes, RemoteBytes: s.RemoteBytes, Objects: s.Objects, PendingBytes: s.PendingBytes,
		Blocked: blockerTexts[s.Blocked], TotalBytes: s.TotalBytes,
	}
	if !s.PendingSince.IsZero() {
		p.PendingSeconds = int64(time.Since(s.PendingSince).Seconds())
	}
	if s.ProducerID != record.NoProducerID {
		p.ProducerID = &s.ProducerID
	}
	if s.Err != nil {
		p.Error = s.Err.Error()
	}
	switch {
	case s.Blocked == tier.BlockedByGap:
		p.Unreadable = tier.DescribeGap(s.RemoteEnd, s.LocalStart)
	case !store.Ready: // in a store that is not the cluster's, everything is missing
	case tier.Damaged(s.ReadErr):
		p.Unreadable = s.ReadErr.Error()
	case tier.Damaged(s.Err):
		p.Unreadable = s.Err.Error()
	}
	return p
}

// tierFacts returns nil unless the node has a store or needs one.
func (b *Broker) tierFacts() *dialect.TierFacts {
	f := &dialect.TierFacts{TierNode: b.tierNode()}
	if f.TierNode == (dialect.TierNode{}) {
		return nil
	}
	for p := range b.tieredPartitions("") {
		if p.Unreadable != "" {
			addTierFault(&f.Unreadable, &p, p.Unreadable)
		} else if pending := time.Duration(p.PendingSeconds) * time.Second; pending > stalledUpload {
			why := cmp.Or(p.Blocked, "they are slower than the producers")
			addTierFault(&f.Stalled, &p, fmt.Sprintf("no upload has completed for %s: %s", pending, why))
		}
	}
	if b.tier != nil {
		for p, detail := range b.tier.StoreAhead() {
			addTierFault(&f.Ahead, &dialect.TierPartition{Topic: p.Topic, Partition: p.ID.Partition}, detail)
		}
	}
	return f
}

func addTierFault(faults *dialect.TierFaults, p *dialect.TierPartition, detail string) {
	faults.Count++
	if len(faults.Details) < tierFaultsShown {
		faults.Details = append(faults.Details, fmt.Sprintf("%s/%d: %s", p.Topic, p.Partition, detail))
	}
}
