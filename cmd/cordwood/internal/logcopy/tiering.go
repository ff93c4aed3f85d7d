package logcopy

import (
	"context"
	"maps"

	"cordwood/fsm/metadata"
)

// localLimits decide for how long the nodes keep the records of a tiered topic. None of them may exceed the topic's retention.
var localLimits = []string{
	metadata.SettingLocalRetentionMS, metadata.SettingLocalRetentionBytes, metadata.SettingRemoteCopyLagMS, metadata.SettingRemoteCopyLagBytes,
}

// tieringConfigs are copied when a topic is created. A copy stays tiered if its source does not, because following would delete its remote
// log. The switches with which an operator turns tiering off in the source are never copied.
var tieringConfigs = append([]string{metadata.SettingRemoteStorage}, localLimits...)

// NotTiered is the warning for a tiered source whose copy is not.
const NotTiered = "it is tiered in the source, but this cluster has no tier.url, so its disks must hold all records"

// Tiered reports whether the topic has tiered storage.
func (c Configs) Tiered() bool { return c.Values[metadata.SettingRemoteStorage] == "true" }

// LocalLimits returns the local retention and the copy lags of a tiered topic.
func (c Configs) LocalLimits() map[string]string {
	limits := map[string]string{}
	for _, name := range localLimits {
		if value, described := c.Values[name]; described && c.Tiered() {
			limits[name] = value
		}
	}
	return limits
}

// CreationConfigs returns the configs of a new topic: the portable ones, those of tiering if the source is tiered and this cluster has an
// object store, and the user's overrides. lacksStore reports that tiering is left out only for the lack of a store.
func (c *Conn) CreationConfigs(
	ctx context.Context, source Configs, portable, overrides map[string]string,
) (configs map[string]string, lacksStore bool, err error) {
	configs = maps.Clone(portable)
	maps.Copy(configs, overrides)
	if !source.Tiered() || overrides[metadata.SettingRemoteStorage] == "false" || (Configs{Values: configs}).Compacted() {
		return configs, false, nil
	}
	var hasStore bool
	err = c.Retry(ctx, func(ctx context.Context) (err error) {
		hasStore, err = c.HasObjectStore(ctx)
		return err
	})
	if err != nil || !hasStore {
		return configs, err == nil, err
	}
	for _, name := range tieringConfigs {
		_, overridden := overrides[name]
		setting, _ := metadata.LookupSetting(name)
		if value, set := source.Values[name]; set && !overridden && value != setting.Default {
			configs[name] = value
		}
	}
	return configs, false, nil
}
