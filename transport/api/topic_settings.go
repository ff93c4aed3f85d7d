package api

import (
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// describedSetting is a config as DescribeConfigs returns it: effective value, source and synonyms.
type describedSetting struct {
	value    string
	source   kmsg.ConfigSource
	synonyms []synonym // the effective one first
	stored   bool      // the topic has the value, whatever its source: see withInitialConfig
}

type synonym struct {
	name, value string
	source      kmsg.ConfigSource
}

// describeSetting describes a setting of a topic that has these settings of its own. minISR is min.insync.replicas for a topic
// that does not set it.
func (h *Handlers) describeSetting(
	s *metadata.Setting, own map[string]string, dynamic metadata.DynamicConfigs, minISR int32,
) describedSetting {
	var l []synonym
	raw, stored := own[s.Name]
	if stored {
		l = append(l, synonym{s.Name, canonicalValue(s, raw), kmsg.ConfigSourceDynamicTopicConfig})
	}
	l = append(l, h.clusterSetting(s, dynamic, minISR)...)
	d := describedSetting{value: s.Default, source: kmsg.ConfigSourceDefaultConfig, synonyms: l, stored: stored}
	if len(l) > 0 {
		d.value, d.source = l[0].value, l[0].source
	}
	return d
}

// canonicalValue returns a stored value in its canonical form, or as it is if it does not parse.
func canonicalValue(s *metadata.Setting, raw string) string {
	value, err := s.Parse(raw)
	if err != nil {
		return raw
	}
	return value
}

// clusterSetting returns a topic config's fallbacks: the dynamic defaults that existing topics inherit, the static one, the built-in one.
// min.insync.replicas depends on the replication factor. It is reported as a dynamic broker default even if it is derived, so that clients
// do not mistake it for a topic override.
func (h *Handlers) clusterSetting(s *metadata.Setting, dynamic metadata.DynamicConfigs, minISR int32) []synonym {
	name := s.BrokerName()
	l := dynamicSynonyms(dynamic, name)
	if b, ok := metadata.LookupBrokerSetting(name); !ok || b.Initial || s.Name == metadata.SettingMinISR {
		l = nil
	}
	if value, ok := h.Node.TopicDefaults.Settings.Override(s.Name); ok {
		l = append(l, synonym{name, value, kmsg.ConfigSourceStaticBrokerConfig})
	} else if s.Name == metadata.SettingMinISR {
		l = append(l, synonym{name, strconv.Itoa(int(minISR)), kmsg.ConfigSourceDynamicDefaultBrokerConfig})
	}
	if s.Broker != "" && !s.Unset {
		l = append(l, synonym{name, s.Default, kmsg.ConfigSourceDefaultConfig})
	}
	return l
}

// checkMinISR rejects min.insync.replicas above the number of replicas.
func checkMinISR(minISR int32, replicas int) error {
	if int(minISR) <= replicas {
		return nil
	}
	return fmt.Errorf("%w: %s=%d needs more than %d replicas: every write with acks=all would fail",
		metadata.ErrInvalidConfig, metadata.SettingMinISR, minISR, replicas)
}

// settingInt32 parses the canonical value of a setting of type int.
func settingInt32(canonical string) int32 {
	n, _ := strconv.ParseInt(canonical, 10, 32)
	return int32(n)
}
