package metadata

import (
	"slices"

	"cordwood/logstore/record"
)

// lookup returns the record of a partition.
func (s *State) lookup(id record.PartitionID) (*Partition, error) {
	t := s.head.TopicByID(id.Topic)
	if t == nil {
		return nil, reject(ErrUnknownTopicID, "topic id %s", id.Topic)
	}
	if id.Partition < 0 || int(id.Partition) >= len(t.Partitions) {
		return nil, reject(ErrUnknownPartition, "%s-%d; the topic has %d", t.Name, id.Partition, len(t.Partitions))
	}
	return t.Partitions[id.Partition], nil
}

func checkLeaderEpoch(p *Partition, epoch int32) error {
	if epoch > p.LeaderEpoch {
		return reject(ErrInvalidRequest, "leader epoch %d was given, but %d is the newest", epoch, p.LeaderEpoch)
	}
	if epoch < p.LeaderEpoch {
		return reject(ErrFencedLeaderEpoch, "leader epoch %d was given, %d is current", epoch, p.LeaderEpoch)
	}
	return nil
}

func checkPartitionEpoch(p *Partition, epoch int32) error {
	if epoch != p.PartitionEpoch {
		return reject(ErrInvalidUpdate, "partition epoch %d was given, %d is current", epoch, p.PartitionEpoch)
	}
	return nil
}

// alterPartition accepts a leader's proposal of an ISR if leader, broker epoch, leader epoch and partition epoch are still the
// same. It then raises the partition epoch, even if nothing changed, so that only one of several proposals made at one
// partition epoch can win.
func (s *State) alterPartition(c PartitionChange) error {
	old, err := s.lookup(c.Partition)
	if err != nil {
		return err
	}
	if err := s.checkLeader(old, c.Leader, c.LeaderBrokerEpoch, c.LeaderEpoch); err != nil {
		return err
	}
	if err := checkPartitionEpoch(old, c.PartitionEpoch); err != nil {
		return err
	}
	if err := s.checkISR(old, c.Leader, c.ISR); err != nil {
		return err
	}
	next := old.clone()
	next.ISR = nil
	for _, m := range c.ISR {
		next.ISR = append(next.ISR, m.ID)
	}
	s.commit(old, next, noDataLoss, bumpAlways)
	return nil
}

// checkLeader verifies the leader, its leader epoch and the broker epoch under which it was elected. That broker epoch is current,
// because a new registration ends the leadership.
func (s *State) checkLeader(p *Partition, leader int32, brokerEpoch int64, leaderEpoch int32) error {
	if err := checkLeaderEpoch(p, leaderEpoch); err != nil {
		return err
	}
	if p.Leader == NoNode || p.Leader != leader {
		return reject(ErrInvalidRequest, "node %d does not lead, node %d does", leader, p.Leader)
	}
	if p.LeaderBrokerEpoch != brokerEpoch {
		return reject(ErrStaleBrokerEpoch, "broker epoch %d of node %d was given, %d was elected", brokerEpoch, leader, p.LeaderBrokerEpoch)
	}
	return nil
}

// checkISR checks that a proposed ISR holds the leader and only replicas, once each. Every member must have a current broker epoch and
// be unfenced; one that joins must not be shutting down.
func (s *State) checkISR(p *Partition, leader int32, isr []BrokerEpoch) error {
	hasLeader := false
	for i, m := range isr {
		twice := slices.ContainsFunc(isr[:i], func(o BrokerEpoch) bool { return o.ID == m.ID })
		if twice || !p.mayBeInISR(m.ID) {
			return reject(ErrInvalidRequest, "node %d stands twice in the ISR or is not among replicas %v", m.ID, p.Replicas)
		}
		hasLeader = hasLeader || m.ID == leader
	}
	if !hasLeader {
		return reject(ErrInvalidRequest, "the ISR lacks its leader %d", leader)
	}
	for _, m := range isr {
		b := s.head.Broker(m.ID)
		fenced := !b.Alive()
		otherProcess := b == nil || b.Epoch != m.Epoch
		joins := !slices.Contains(p.ISR, m.ID)
		leaving := joins && b != nil && b.Draining
		if fenced || otherProcess || leaving {
			return reject(ErrIneligibleReplica, "node %d (broker epoch %d given, %d current) is fenced, shutting down or another process",
				m.ID, m.Epoch, s.head.BrokerEpoch(m.ID))
		}
	}
	return nil
}

// certify records that a replica's log is complete. It does not raise the partition epoch.
func (s *State) certify(c Certification) error {
	old, err := s.lookup(c.Partition)
	if err != nil {
		return err
	}
	if err := s.checkLeader(old, old.Leader, c.LeaderBrokerEpoch, c.LeaderEpoch); err != nil {
		return err
	}
	if err := s.checkEpoch(c.Broker); err != nil {
		return err
	}
	m := old.Member(c.Broker.ID)
	if m == nil {
		return reject(ErrInvalidRequest, "node %d is no replica", c.Broker.ID)
	}
	if m.JoinPE != c.JoinPE {
		return reject(ErrInvalidUpdate, "node %d joined in partition epoch %d, not %d", c.Broker.ID, m.JoinPE, c.JoinPE)
	}
	if m.Cert == c.Broker.Epoch {
		return nil
	}
	next := old.clone()
	next.Member(c.Broker.ID).Cert = c.Broker.Epoch
	s.putPartition(next)
	return nil
}

// replicaDamaged removes replicas that lost bytes from ISR, ELR and leadership, until they are certified again.
func (s *State) replicaDamaged(c *ReplicaDamaged) Result {
	if err := s.checkEpoch(c.Broker); err != nil {
		return Result{Err: err}
	}
	b := c.Broker.ID
	return Result{Items: each(c.Partitions, func(id record.PartitionID) error {
		old, err := s.lookup(id)
		if err != nil {
			return err
		}
		if !old.IsReplica(b) {
			return reject(ErrInvalidRequest, "node %d is no replica", b)
		}
		lost := func(id int32) bool { return id == b }
		next := old.clone()
		next.Member(b).Cert = -1
		if s.head.level >= QuorumLevel {
			// A new JoinPE fences a delayed certification from before the damage. Binaries at metadata level 1 do not change it, hence the gate.
			next.Member(b).JoinPE = old.PartitionEpoch + 1
		}
		next.ISR = slices.DeleteFunc(next.ISR, lost)
		next.ELR = elr(old, next, lost)
		if next.Leader == b {
			next.dropLeader()
			s.electSafe(next)
		}
		s.commit(old, next, lost, bumpAlways)
		s.partitionEvent(EventReplicaDamaged, next, b, "the log of node %d is damaged and will be repaired from the leader", b)
		return nil
	})}
}

// setMinISR changes min.insync.replicas of one partition by compare-and-set.
func (s *State) setMinISR(c *SetMinISR) error {
	old, err := s.lookup(c.Partition)
	if err != nil {
		return err
	}
	if err := checkPartitionEpoch(old, c.PartitionEpoch); err != nil {
		return err
	}
	if err := checkMinISR(c.MinISR, old.fewestReplicas()); err != nil {
		return err
	}
	next := old.clone()
	next.MinISR = c.MinISR
	s.commit(old, next, noDataLoss, bumpAlways)
	return nil
}

// fewestReplicas returns the smaller of the current and the target replication factor.
func (p *Partition) fewestReplicas() int {
	n := len(p.Replicas)
	for _, set := range [][]int32{p.NewReplicas, p.Adding} {
		if len(set) > 0 {
			n = min(n, len(set))
		}
	}
	return n
}

func checkMinISR(minISR int32, replicas int) error {
	if minISR < 1 || int(minISR) > replicas {
		return reject(ErrInvalidConfig, "min.insync.replicas is %d, the partition has %d replicas", minISR, replicas)
	}
	return nil
}
