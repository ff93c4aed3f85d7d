package metadata

import (
	"math"
	"strconv"
	"time"
)

// Settings of groups of the consumer protocol (KIP-848).
const (
	SettingGroupSession    = "consumer.session.timeout.ms"
	SettingGroupHeartbeat  = "consumer.heartbeat.interval.ms"
	SettingGroupAssignment = "consumer.assignment.interval.ms"
)

// shortestHeartbeat is the shortest interval of heartbeats, in milliseconds. Kafka's is 5000.
const shortestHeartbeat = 100

// groupSettingTable lists Kafka's group configs with their defaults, sorted by name. The bounds of session timeouts are in the node
// configuration.
var groupSettingTable = sortedSettings(shareGroupSettings, []Setting{
	{Name: SettingGroupAssignment, Type: TypeInt, Default: "1000", Broker: "group." + SettingGroupAssignment, Honoured: true,
		min: 0, max: 15000,
		Doc: "Minimum milliseconds between two target assignments. If unset, small groups use less."},
	{Name: "consumer.assignor.offload.enable", Type: TypeBool, Default: "true", Broker: "group.consumer.assignor.offload.enable",
		Unlisted: true, NoEffect: "the coordinator assigns the partitions itself",
		Doc: "Whether the coordinator computes assignments on a background thread."},
	{Name: SettingGroupHeartbeat, Type: TypeInt, Default: "5000", Broker: "group." + SettingGroupHeartbeat, Honoured: true,
		min: shortestHeartbeat, max: 15000,
		Doc: "Heartbeat interval of members in milliseconds, at most a third of the session timeout. If unset, small groups use less."},
	{Name: SettingGroupSession, Type: TypeInt, Default: "45000", Broker: "group." + SettingGroupSession, Honoured: true,
		min: 1, max: math.MaxInt32,
		Doc: "Milliseconds without a heartbeat after which a member is removed and its partitions are reassigned."},
	unsupportedGroupSetting("streams.assignment.interval.ms", "group.streams.assignment.interval.ms", TypeInt, "1000"),
	unsupportedGroupSetting("streams.assignor.name", "group.streams.assignors", TypeString, "sticky"),
	unsupportedGroupSetting("streams.heartbeat.interval.ms", "group.streams.heartbeat.interval.ms", TypeInt, "5000"),
	unsupportedGroupSetting("streams.initial.rebalance.delay.ms", "group.streams.initial.rebalance.delay.ms", TypeInt, "3000"),
	unsupportedGroupSetting("streams.num.standby.replicas", "group.streams.num.standby.replicas", TypeInt, "0"),
	unsupportedGroupSetting("streams.rack.aware.assignment.tags", "group.streams.rack.aware.assignment.tags", TypeList, ""),
	unsupportedGroupSetting("streams.session.timeout.ms", "group.streams.session.timeout.ms", TypeInt, "45000"),
})

// unsupportedGroupSetting is a setting of streams groups, which this version does not have.
func unsupportedGroupSetting(name, broker string, kind SettingType, defaultValue string) Setting {
	return Setting{Name: name, Broker: broker, Type: kind, Default: defaultValue, min: math.Inf(-1), max: unbounded,
		Doc: "For streams groups, which do not exist here yet."}
}

// SettingsOfGroups returns all settings of groups sorted by name. The slice is shared and must not be changed.
func SettingsOfGroups() []Setting { return groupSettingTable }

// LookupGroupSetting returns the setting of groups with that name.
func LookupGroupSetting(name string) (*Setting, bool) { return find(groupSettingTable, name) }

// GroupSettings holds the timeouts of a KIP-848 group. Zero means the node's default.
type GroupSettings struct {
	Session            time.Duration // session timeout
	Heartbeat          time.Duration // heartbeat interval
	AssignmentInterval time.Duration // minimum time between target assignments; 1 ns if configured as 0
}

// GroupSettings returns the timeouts of a group, whether it exists or not.
func (i *Image) GroupSettings(name string) GroupSettings {
	return GroupSettingsOf(i.GroupConfigs(name))
}

// GroupSettingsOf parses the timeouts in a group's configs.
func GroupSettingsOf(configs map[string]string) GroupSettings {
	ms := func(name string) time.Duration {
		n, err := strconv.ParseInt(configs[name], 10, 32)
		if err != nil {
			return 0 // not set
		}
		return max(time.Duration(n)*time.Millisecond, 1)
	}
	return GroupSettings{ms(SettingGroupSession), ms(SettingGroupHeartbeat), ms(SettingGroupAssignment)}
}
