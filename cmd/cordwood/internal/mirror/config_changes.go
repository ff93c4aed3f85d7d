package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
)

// configChanges returns the configs to set on a read-only topic so that it follows its source. overrides are the mirror's.
func configChanges(source, target logcopy.Configs, overrides map[string]string) map[string]string {
	want, _ := source.Portable(target.Values)
	const unclean, recovery = metadata.SettingUncleanElection, metadata.SettingRecovery
	if source.Values[unclean] == "false" && slices.Contains(target.Overrides, unclean) {
		want[unclean] = "false" // typically enabled for one incident, and then removed
	}
	hasConditions := want[metadata.SettingAppendConditions] != "" && want[metadata.SettingAppendConditions] != metadata.ConditionsOff
	if hasConditions && target.Values[recovery] == string(metadata.RecoverProactive) {
		want[recovery] = source.Values[recovery] // conditions exclude that policy, so it cannot outlive its removal from the source
	}
	if target.Tiered() && changesRetention(want, target) {
		maps.Copy(want, source.LocalLimits()) // the target refuses a retention below its local limits
	}
	maps.Copy(want, source.Removed(target))
	maps.Copy(want, overrides)
	delete(want, metadata.SettingCommitRule)
	maps.DeleteFunc(want, func(name, value string) bool {
		// A value that the target only inherits changes with its defaults, and append.conditions does not accept it.
		_, overridden := overrides[name]
		mustBeOwn := overridden || slices.Contains(source.Overrides, name)
		return target.Values[name] == value && (!mustBeOwn || slices.Contains(target.Overrides, name))
	})
	return want
}

func changesRetention(want map[string]string, target logcopy.Configs) bool {
	return slices.ContainsFunc([]string{metadata.SettingRetentionMS, metadata.SettingRetentionBytes}, func(name string) bool {
		value, wanted := want[name]
		return wanted && value != target.Values[name]
	})
}

// setConfigs sets as many of the configs as the target accepts, and returns why it refuses the others.
//
// After a refusal it sends the parts one by one. One part may need another, as append.conditions needs unclean.leader.election.enable,
// so the refused ones are sent again for as long as any succeeds.
func (l *Link) setConfigs(ctx context.Context, topic string, importEpoch int32, configs map[string]string) error {
	err := l.Target.SetImportedConfigs(ctx, topic, importEpoch, configs)
	parts := independentParts(configs)
	if !logcopy.IsConfigRefusal(err) || len(parts) == 1 {
		return err
	}
	for {
		var refused []map[string]string
		var reasons []error
		for _, part := range parts {
			switch err := l.Target.SetImportedConfigs(ctx, topic, importEpoch, part); {
			case logcopy.IsConfigRefusal(err):
				refused, reasons = append(refused, part), append(reasons, err)
			case err != nil:
				return err
			}
		}
		if len(refused) == len(parts) {
			return errors.Join(reasons...)
		}
		parts = refused
	}
}

// independentParts splits a change into single configs, but keeps together those that decide which records are kept. Half of such a change
// could delete what neither the old configs nor the new ones would: a short retention without the switch to compaction, for example.
func independentParts(configs map[string]string) (parts []map[string]string) {
	retention := []string{
		metadata.SettingCleanupPolicy, metadata.SettingRetentionMS, metadata.SettingRetentionBytes,
		metadata.SettingMinCompactionLagMS, metadata.SettingMaxCompactionLagMS, metadata.SettingDeleteRetentionMS,
	}
	together := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		setting, known := metadata.LookupSetting(name)
		if slices.Contains(retention, name) || known && setting.Tiering {
			together[name] = configs[name]
		} else {
			parts = append(parts, map[string]string{name: configs[name]})
		}
	}
	if len(together) > 0 {
		parts = append(parts, together)
	}
	return parts
}
