package api

import (
	"sync"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// topicConfigs caches the typed settings of topics that have their own or dynamic defaults. To parse them for every batch would
// cost more than to check the batch.
type topicConfigs struct {
	mu   sync.RWMutex
	byID map[record.TopicID]cachedConfig
}

type cachedConfig struct {
	topic   *metadata.Topic // config belongs to this value; values of an image never change
	dynamic metadata.DynamicConfigs
	config  metadata.TopicConfig
}

// config returns the effective settings of a topic.
func (h *Handlers) config(img *metadata.Image, t *metadata.Topic) metadata.TopicConfig {
	dynamic := img.DynamicConfigs(h.Node.ID)
	if len(t.Configs) == 0 && dynamic.Empty() {
		return h.Node.TopicDefaults.Settings.Effective(t)
	}
	c := &h.configs
	c.mu.RLock()
	e, ok := c.byID[t.ID]
	c.mu.RUnlock()
	if ok && e.topic == t && e.dynamic.Equal(dynamic) {
		return e.config
	}
	e = cachedConfig{t, dynamic, h.Node.TopicDefaults.Settings.Effective(dynamic.Inherit(t))}
	c.mu.Lock()
	if c.byID == nil || len(c.byID) > 2*img.TopicCount()+16 {
		c.byID = map[record.TopicID]cachedConfig{} // most belong to deleted topics: start again
	}
	c.byID[t.ID] = e
	c.mu.Unlock()
	return e.config
}
