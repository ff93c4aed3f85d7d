package metadata

import (
	"cmp"
	"maps"

	"github.com/tidwall/btree"
)

// BrokerConfigChange sets and removes dynamic configs of one broker, or with NoNode the defaults of all brokers.
type BrokerConfigChange struct {
	Broker int32             `json:"broker"`
	Set    map[string]string `json:"set,omitempty"`
	Remove []string          `json:"remove,omitempty"`
	// StaticMinISR is the min.insync.replicas that topics revert to if the cluster-wide value is removed; 0 means DefaultMinISR. Since
	// metadata level 10.
	StaticMinISR int32 `json:"staticMinISR,omitempty"`
}

// AlterBrokerConfigs changes dynamic broker configs; each broker succeeds or fails independently. Since metadata level 5.
type AlterBrokerConfigs struct {
	Brokers []BrokerConfigChange `json:"brokers"`
	Request RequestID            `json:"request"`
}

// BrokerConfigs returns a broker's dynamic configs, or the cluster defaults for NoNode. The map must not be changed.
func (i *Image) BrokerConfigs(id int32) map[string]string {
	m, _ := i.brokerConfigs.Get(id)
	return m
}

// alterBrokerConfigs atomically sets and removes dynamic configs of one broker.
func (s *State) alterBrokerConfigs(c BrokerConfigChange) error {
	if c.Broker != NoNode && s.head.Broker(c.Broker) == nil {
		return reject(ErrBrokerNotRegistered, "node %d", c.Broker)
	}
	updates, err := s.planDefaultMinISR(&c)
	if err != nil {
		return err
	}
	racks := s.head.LeaderRacks(nil)
	alterConfigEntry(s.head.brokerConfigs, c.Broker, c.Set, c.Remove)
	for _, u := range updates {
		s.commitUpdate(u)
	}
	s.reorderAfterDefault(racks)
	return nil
}

// alterConfigEntry updates the configs of one broker or group, and deletes the entry if none remain.
func alterConfigEntry[K cmp.Ordered](entries *btree.Map[K, map[string]string], key K, set map[string]string, remove []string) {
	configs, _ := entries.Get(key)
	if configs = Altered(configs, set, remove); configs == nil {
		entries.Delete(key)
	} else {
		entries.Set(key, configs)
	}
}

// Altered returns settings after a change, nil if none is left.
func Altered(configs, set map[string]string, remove []string) map[string]string {
	next := maps.Clone(configs)
	if next == nil {
		next = map[string]string{}
	}
	for _, k := range remove {
		delete(next, k)
	}
	maps.Copy(next, set)
	if len(next) == 0 {
		return nil
	}
	return next
}
