package metadata

import "slices"

// A partition's min.insync.replicas is in its record, so that leader and controller agree on it at every partition epoch. A new
// cluster-wide default therefore rewrites the records, exactly as altering each topic would.

// inheritsMinISR reports whether a topic follows the cluster-wide min.insync.replicas.
func (s *State) inheritsMinISR(name string, configs map[string]string) bool {
	_, own := configs[SettingMinISR]
	return s.head.level >= OperationsLevel && !own && !InternalTopic(name)
}

// planDefaultMinISR returns the partition records that a change of broker configs replaces, without storing them.
func (s *State) planDefaultMinISR(c *BrokerConfigChange) ([]partitionUpdate, error) {
	_, set := c.Set[SettingMinISR]
	if c.Broker != NoNode || !set && !slices.Contains(c.Remove, SettingMinISR) {
		return nil, nil
	}
	var all []partitionUpdate
	for t := range s.head.Topics() {
		if !s.inheritsMinISR(t.Name, t.Configs) {
			continue
		}
		replicas := t.Partitions[0].fewestReplicas()
		for _, p := range t.Partitions {
			replicas = min(replicas, p.fewestReplicas())
		}
		minISR := DynamicConfigs{Cluster: c.Set}.MinISR(replicas)
		if minISR == 0 {
			minISR = min(c.StaticMinISR, int32(replicas))
		}
		if minISR <= 0 {
			minISR = DefaultMinISR(replicas)
		}
		updates, err := s.planUpdates(t, &TopicConfigChange{MinISR: minISR})
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(updates, func(u partitionUpdate) bool { return u.old.MinISR == minISR })...)
	}
	return all, nil
}

// currentMinISR returns the cluster-wide min.insync.replicas if a topic with these configs follows it, and else proposed. The proposer
// may not have seen the latest default.
func (s *State) currentMinISR(name string, configs map[string]string, replicas int, proposed int32) int32 {
	if n := s.head.DynamicConfigs(NoNode).MinISR(replicas); n > 0 && s.inheritsMinISR(name, configs) {
		return n
	}
	return proposed
}
