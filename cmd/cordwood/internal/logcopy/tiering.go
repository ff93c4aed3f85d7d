package logcopy

import (
	"context"
	"maps"

	"cordwood/fsm/metadata"
)

// tieringConfigs are copied only when a topic is created: following the source later could delete the target's remote log. The switches
// with which an operator turns tiering off in the source are never copied.
var tieringConfigs = []string{
	metadata.SettingRemoteStorage, metadata.SettingLocalRetentionMS, metadata.SettingLocalRetentionBytes,
	metadata.SettingRemoteCopyLagMS, metadata.SettingRemoteCopyLagBytes,
}

// NotTiered is the warning for a tiered source whose copy is not.
const NotTiered = "it is tiered in the source, but this cluster has no tier.url, so its disks must hold all records"

// Tiered reports whether the topic has tiered storage.
func (c Configs) Tiered() bool { return c.Values[metadata.SettingRemoteStorage] == "true" }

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
