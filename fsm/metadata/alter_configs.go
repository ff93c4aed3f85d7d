package metadata

// alterTopicConfigs atomically sets and removes configs of one topic.
func (s *State) alterTopicConfigs(c TopicConfigChange) error {
	if err := CheckLevel(s.head.level, c.NeedsLevel()); err != nil {
		return err
	}
	t := s.head.TopicByID(c.Topic)
	if t == nil {
		return reject(ErrUnknownTopicID, "topic id %s", c.Topic)
	}
	updates, err := s.planUpdates(t, &c)
	if err != nil {
		return err
	}
	configs := Altered(t.Configs, c.Set, c.Remove)
	if err := s.head.CheckTierProtection(t, configs); err != nil {
		return err
	}
	if err := s.head.CheckTiering(t.Name, t.Tier, configs); err != nil {
		return err
	}
	tierChanges, racks := t.tierChanges(configs), s.head.LeaderRacks(t.Configs)
	t = s.mutableTopic(c.Topic)
	t.Configs = configs
	t.ExplicitDefaults = markExplicit(t.ExplicitDefaults, c.Explicit)
	t.StrictAcks = t.StrictAcks || s.makesAcksStrict(&c)
	s.pending.topics[c.Topic] = struct{}{}
	for _, r := range updates {
		if tierChanges && r.old.Leader != NoNode {
			r.next.raiseEpoch(r.old) // see changeTier
		}
		s.commitUpdate(r)
	}
	if tierChanges {
		s.changeTier(t)
	}
	s.reorderAfterChange(t, racks)
	return nil
}

// planUpdates validates a config change for every partition and returns the new partition records, without storing them.
func (s *State) planUpdates(t *Topic, c *TopicConfigChange) ([]partitionUpdate, error) {
	if err := checkPartitionConfigs(c); err != nil {
		return nil, err
	}
	if err := c.CheckImport(t); err != nil {
		return nil, err
	}
	updates := make([]partitionUpdate, len(t.Partitions))
	for i, p := range t.Partitions {
		if err := checkMinAcks(c.Set, p.fewestReplicas()); err != nil {
			return nil, err
		}
		r := partitionUpdate{old: p, next: p.clone()}
		if c.Recovery != "" {
			r.next.Recovery = c.Recovery
		}
		if c.MinISR != 0 {
			if err := checkMinISR(c.MinISR, p.fewestReplicas()); err != nil {
				return nil, err
			}
			r.next.MinISR = c.MinISR
		}
		if err := s.planChange(&r, c); err != nil {
			return nil, err
		}
		updates[i] = r
	}
	return updates, nil
}

// checkPartitionConfigs validates the configs that are stored in partition records.
func checkPartitionConfigs(c *TopicConfigChange) error {
	if c.Recovery != "" {
		if err := checkRecovery(c.Recovery); err != nil {
			return err
		}
	}
	if c.Rule != "" {
		if err := checkRule(c.Rule); err != nil {
			return err
		}
	}
	if c.Durability != "" {
		return checkDurability(c.Durability)
	}
	return nil
}

// commitUpdate stores the next record of one partition. A new recovery policy alone does not raise the partition epoch.
func (s *State) commitUpdate(r partitionUpdate) {
	if r.next.Recovery != r.old.Recovery {
		kept := r.old.clone()
		kept.Recovery = r.next.Recovery
		s.putPartition(kept)
	}
	s.commit(r.old, r.next, noDataLoss, bumpIfChanged)
	for _, e := range r.events {
		s.partitionEvent(e.kind, r.next, NoNode, "%s", e.detail)
	}
}
