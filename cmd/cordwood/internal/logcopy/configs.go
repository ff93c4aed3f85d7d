package logcopy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
	"cordwood/transport/dialect"
)

// Configs are the configs of a topic.
type Configs struct {
	Values    map[string]string // effective; sensitive ones are left out
	Overrides []string          // names of those that are set on the topic or stored with it, sorted
}

// Compacted reports whether the cleanup policy includes compaction.
func (c Configs) Compacted() bool {
	return slices.Contains(metadata.SplitList(c.Values[metadata.SettingCleanupPolicy]), "compact")
}

// RetentionMS returns the age at which records are deleted. limited is false if none is.
func (c Configs) RetentionMS() (ms int64, limited bool) {
	ms, err := strconv.ParseInt(c.Values[metadata.SettingRetentionMS], 10, 64)
	return ms, err == nil && ms >= 0 && slices.Contains(metadata.SplitList(c.Values[metadata.SettingCleanupPolicy]), "delete")
}

// DeleteRetentionMS returns for how long compaction keeps a tombstone.
func (c Configs) DeleteRetentionMS() (int64, error) {
	return strconv.ParseInt(c.translated().Values[metadata.SettingDeleteRetentionMS], 10, 64)
}

// BrokerValues returns the effective configs of one broker, which stands for the cluster. A withheld value is empty.
func (c *Conn) BrokerValues(ctx context.Context) (map[string]string, error) {
	values := map[string]string{}
	return values, c.Retry(ctx, func(ctx context.Context) error {
		cluster, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c)
		if err != nil {
			return err
		}
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(cluster.ControllerID))},
		}
		resp, err := req.RequestWith(ctx, c)
		if err != nil {
			return err
		}
		broker, err := only(resp.Resources)
		if err != nil {
			return err
		}
		for _, x := range broker.Configs {
			values[x.Name] = *cmp.Or(x.Value, new(""))
		}
		return client.Refused("broker configs", broker.ErrorCode, broker.ErrorMessage)
	})
}

// Configs returns the configs of topics, by name.
func (c *Conn) Configs(ctx context.Context, names []string) (map[string]Configs, error) {
	all := map[string]Configs{}
	return all, c.describeTopics(ctx, kmsg.DescribeConfigsRequest{}, names, func(r *kmsg.DescribeConfigsResponseResource) error {
		all[r.ResourceName] = configsOf(r)
		return client.Refused("configs of "+r.ResourceName, r.ErrorCode, r.ErrorMessage)
	})
}

// SomeConfigs is Configs for the topics that can be described. failed has the error of each other one.
func (c *Conn) SomeConfigs(ctx context.Context, names []string) (all map[string]Configs, failed []error, err error) {
	all = map[string]Configs{}
	err = c.describeTopics(ctx, kmsg.DescribeConfigsRequest{}, names, func(r *kmsg.DescribeConfigsResponseResource) error {
		if r.ErrorCode == 0 {
			all[r.ResourceName] = configsOf(r)
		} else {
			failed = append(failed, client.Refused("configs of "+r.ResourceName, r.ErrorCode, r.ErrorMessage))
		}
		return nil
	})
	return all, failed, err
}

// Defaults returns, by topic and config, the value that each config which is set on a topic would get if it were deleted.
func (c *Conn) Defaults(ctx context.Context, names []string) (map[string]map[string]string, error) {
	all := map[string]map[string]string{}
	withSynonyms := kmsg.DescribeConfigsRequest{IncludeSynonyms: true}
	return all, c.describeTopics(ctx, withSynonyms, names, func(r *kmsg.DescribeConfigsResponseResource) error {
		all[r.ResourceName] = map[string]string{}
		for _, x := range r.Configs {
			if x.Source == kmsg.ConfigSourceDynamicTopicConfig {
				all[r.ResourceName][x.Name] = client.InheritedValue(x)
			}
		}
		return client.Refused("configs of "+r.ResourceName, r.ErrorCode, r.ErrorMessage)
	})
}

func configsOf(r *kmsg.DescribeConfigsResponseResource) Configs {
	configs := Configs{Values: map[string]string{}}
	for _, x := range r.Configs {
		if x.Value == nil || x.IsSensitive {
			continue
		}
		configs.Values[x.Name] = *x.Value
		_, stored := dialect.Field(&x.UnknownTags, dialect.TagStored)
		if stored || x.Source == kmsg.ConfigSourceDynamicTopicConfig {
			configs.Overrides = append(configs.Overrides, x.Name)
		}
	}
	slices.Sort(configs.Overrides)
	return configs
}

// Portable returns the configs that give a topic these effective values in a Cordwood cluster with other defaults. ignored names those
// that were set on the topic, but have no effect there.
func (c Configs) Portable(defaults map[string]string) (configs map[string]string, ignored []string) {
	c = c.translated()
	configs = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(c.Values)) {
		setting, known := metadata.LookupSetting(name)
		value, explicit := c.Values[name], slices.Contains(c.Overrides, name)
		switch {
		case name == metadata.SettingLeaderThrottled || name == metadata.SettingFollowerThrottled: // they name the source's nodes
		case name == metadata.SettingLeaderRacks: // it names the source's racks
		case name == metadata.SettingSchemaRegistry: // a copy may lack ids that its source has allocated, so it starts read-only
		case known && setting.Tiering && c.Tiered(): // see CreationConfigs
		case !known || !setting.Honoured || setting.Tiering:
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

// Removed returns the defaults of the configs that a copy has, and that are no longer set on its source. Portable cannot know of those
// that Cordwood describes only where they are set. Other sources have no such configs, so there they are the operator's choice.
func (c Configs) Removed(copied Configs) map[string]string {
	defaults := map[string]string{}
	if _, isCordwood := c.Values[metadata.SettingCommitRule]; !isCordwood {
		return defaults
	}
	for _, name := range []string{metadata.SettingAppendConditions, metadata.SettingDeletionProtection} {
		if c.Values[name] == "" && copied.Values[name] != "" {
			setting, _ := metadata.LookupSetting(name)
			defaults[name] = setting.Default
		}
	}
	return defaults
}

const (
	// timestampDifference was split into a limit for each direction in Kafka 3.6, and removed in 4.0.
	timestampDifference = "message.timestamp.difference.max.ms"
	// minSegmentBytes is the minimum since Kafka 4.0.
	minSegmentBytes = 1 << 20
)

// translated returns the configs of an older Kafka, or of Redpanda, under today's names and limits.
func (c Configs) translated() Configs {
	values := maps.Clone(c.Values)
	if limit, ok := values[timestampDifference]; ok {
		delete(values, timestampDifference)
		for _, name := range []string{metadata.SettingTimestampBeforeMaxMS, metadata.SettingTimestampAfterMaxMS} {
			if values[name] == "" || values[name] == strconv.FormatInt(math.MaxInt64, 10) {
				values[name] = limit
			}
		}
	}
	if c.FromRedpanda() {
		translateRedpanda(values)
	}
	if c.Adjustment() != "" {
		values[metadata.SettingSegmentBytes] = strconv.Itoa(minSegmentBytes)
	}
	return Configs{Values: values, Overrides: c.Overrides}
}

// Adjustment describes a value that Portable changes, because Cordwood would reject it. It is empty if there is none.
func (c Configs) Adjustment() string {
	size, err := strconv.Atoi(c.Values[metadata.SettingSegmentBytes])
	if err != nil || size >= minSegmentBytes {
		return ""
	}
	return fmt.Sprintf("%s=%d is raised to the minimum of %d", metadata.SettingSegmentBytes, size, minSegmentBytes)
}
