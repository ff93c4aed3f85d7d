package logcopy

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// Configs are the configs of a topic.
type Configs struct {
	Values    map[string]string // effective; sensitive ones are left out
	Overrides []string          // names of those that are set on the topic, sorted
}

// Configs returns the configs of topics, by name.
func (c *Conn) Configs(ctx context.Context, names []string) (map[string]Configs, error) {
	all := map[string]Configs{}
	return all, c.describeTopics(ctx, names, func(r *kmsg.DescribeConfigsResponseResource) error {
		all[r.ResourceName] = configsOf(r)
		return client.Refused("configs of "+r.ResourceName, r.ErrorCode, r.ErrorMessage)
	})
}

// SomeConfigs is Configs for the topics that can be described. failed has the error of each other one.
func (c *Conn) SomeConfigs(ctx context.Context, names []string) (all map[string]Configs, failed []error, err error) {
	all = map[string]Configs{}
	err = c.describeTopics(ctx, names, func(r *kmsg.DescribeConfigsResponseResource) error {
		if r.ErrorCode == 0 {
			all[r.ResourceName] = configsOf(r)
		} else {
			failed = append(failed, client.Refused("configs of "+r.ResourceName, r.ErrorCode, r.ErrorMessage))
		}
		return nil
	})
	return all, failed, err
}

func configsOf(r *kmsg.DescribeConfigsResponseResource) Configs {
	configs := Configs{Values: map[string]string{}}
	for _, x := range r.Configs {
		if x.Value == nil || x.IsSensitive {
			continue
		}
		if configs.Values[x.Name] = *x.Value; x.Source == kmsg.ConfigSourceDynamicTopicConfig {
			configs.Overrides = append(configs.Overrides, x.Name)
		}
	}
	slices.Sort(configs.Overrides)
	return configs
}

// Portable returns the configs that give a topic these effective values in a Cordwood cluster with other defaults. ignored names those
// that were set on the topic, but have no effect there.
func (c Configs) Portable(defaults map[string]string) (configs map[string]string, ignored []string) {
	configs = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(c.Values)) {
		setting, known := metadata.LookupSetting(name)
		value, explicit := c.Values[name], slices.Contains(c.Overrides, name)
		switch {
		case name == metadata.SettingLeaderThrottled || name == metadata.SettingFollowerThrottled: // they name the source's nodes
		case !known || !setting.Honoured:
			if explicit {
				ignored = append(ignored, name)
			}
		case explicit:
			configs[name] = value
		case name == metadata.SettingMinISR || name == metadata.SettingUncleanElection || name == metadata.SettingRecovery:
			// These defaults belong to the cluster.
		case value != defaults[name]:
			configs[name] = value
		}
	}
	return configs, ignored
}
