package metadata

import "strings"

// redpandaCounterparts says what takes the place of a topic config of Redpanda.
var redpandaCounterparts = map[string]string{
	"write.caching":                SettingCommitDurability + ": disk for false, memory for true",
	"redpanda.remote.write":        SettingRemoteStorage,
	"redpanda.remote.read":         SettingRemoteStorage,
	"redpanda.storage.mode":        SettingRemoteStorage,
	"redpanda.remote.recovery":     "the command cordwood tier restore",
	"redpanda.remote.readreplica":  "a mirror",
	"redpanda.leaders.preference":  "leader.racks",
	"retention.local.target.ms":    SettingLocalRetentionMS,
	"retention.local.target.bytes": SettingLocalRetentionBytes,
}

// redpandaHint returns the end of the message that refuses an unknown topic config. It is empty unless the config is Redpanda's.
func redpandaHint(name string) string {
	if counterpart, ok := redpandaCounterparts[name]; ok {
		return "; it is Redpanda's, and its counterpart is " + counterpart
	}
	if strings.HasPrefix(name, "redpanda.") {
		return "; it is Redpanda's, and has no counterpart"
	}
	return ""
}
