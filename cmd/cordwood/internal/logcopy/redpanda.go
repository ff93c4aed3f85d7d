package logcopy

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"cordwood/fsm/metadata"
)

// Redpanda speaks Kafka's protocol, but differs in its configs and in what its logs look like. Its cluster id identifies the cluster, and
// its configs identify a topic, also in a backup. docs/develop/copying.md explains the differences.

const (
	redpandaWriteCaching = "write.caching"
	redpandaRemoteWrite  = "redpanda.remote.write"
	redpandaRemoteRead   = "redpanda.remote.read"
	redpandaStorageMode  = "redpanda.storage.mode" // since 26.1; unless it is "unset", it replaces the two above

	redpandaOff = "-1"
	// redpandaNever is the highest number of milliseconds that Redpanda can hold.
	redpandaNever = "9223372036854"
)

// IsRedpanda reports whether a cluster id is one of Redpanda.
func IsRedpanda(clusterID string) bool { return strings.HasPrefix(clusterID, "redpanda.") }

// FromRedpanda reports whether the topic is in Redpanda, which describes these two configs for every topic. Older releases lack the first.
func (c Configs) FromRedpanda() bool {
	return c.Values[redpandaWriteCaching] != "" || c.Values[redpandaRemoteWrite] != ""
}

// translateRedpanda replaces the values that Cordwood would refuse, or give another meaning.
func translateRedpanda(values map[string]string) {
	for _, name := range []string{
		metadata.SettingDeleteRetentionMS, metadata.SettingSegmentMS, metadata.SettingFlushMS, metadata.SettingMaxCompactionLagMS,
		metadata.SettingTimestampBeforeMaxMS, metadata.SettingTimestampAfterMaxMS,
	} {
		if values[name] == redpandaOff || values[name] == redpandaNever {
			values[name] = strconv.FormatInt(math.MaxInt64, 10)
		}
	}
	if values[metadata.SettingMinDirtyRatio] == redpandaOff {
		values[metadata.SettingMinDirtyRatio] = "0"
	}
	if values[metadata.SettingCompressionType] == "none" { // Redpanda stores batches as they were produced
		values[metadata.SettingCompressionType] = "producer"
	}
	if values[redpandaWriteCaching] != "true" { // the source acknowledges after an fsync
		values[metadata.SettingCommitDurability] = string(metadata.DurabilityDisk)
	}
	delete(values, redpandaWriteCaching)
}

// GapsShowCompaction reports whether offsets without a record mean that the topic was compacted, whatever its cleanup policy is now. In
// Redpanda every transaction begins with a fence, which takes an offset and is never fetched.
func (c Configs) GapsShowCompaction() bool { return !c.FromRedpanda() || c.Compacted() }

// redpandaBucket reports whether Redpanda uploads the topic to its bucket, and whether it serves fetches from there.
func (c Configs) redpandaBucket() (writes, reads bool) {
	switch c.Values[redpandaStorageMode] {
	case "", "unset":
		return c.Values[redpandaRemoteWrite] == "true", c.Values[redpandaRemoteRead] == "true"
	case "local":
		return false, false
	}
	return true, true
}

// UnreadableWarnings describes the records of the topic that no client can read, and so no copy gets.
func (c Configs) UnreadableWarnings() []string {
	if writes, reads := c.redpandaBucket(); !writes || reads {
		return nil
	}
	return []string{fmt.Sprintf("records that are only in the source's bucket are not copied: set %s=true there first", redpandaRemoteRead)}
}

// BucketWarnings describes what a copy with these configs makes of a topic that Redpanda tiers.
func (c Configs) BucketWarnings(copied map[string]string) []string {
	warnings := c.UnreadableWarnings()
	if writes, reads := c.redpandaBucket(); (writes || reads) && !(Configs{Values: copied}).Tiered() {
		warnings = append(warnings, fmt.Sprintf("it is tiered in the source, but not here, so this cluster's disks must hold all records "+
			"unless you set %s=true", metadata.SettingRemoteStorage))
	}
	return warnings
}

// SecretsWarnings names the access control of a cluster that the Kafka protocol does not reveal, if it is Redpanda.
func SecretsWarnings(clusterID string, copiesSchemas bool) (warnings []string) {
	if !IsRedpanda(clusterID) {
		return nil
	}
	warnings = append(warnings, "Redpanda's passwords and roles are not copied: create the users with cordwood user add")
	if copiesSchemas {
		warnings = append(warnings, "the ACLs of Redpanda's schema registry are not copied: here a subject has the ACLs of its topic")
	}
	return warnings
}

// NoRecordsHint returns the end of a message about a source that sends nothing below its high watermark. It is empty unless the source
// is known to be Redpanda. Those offsets are never skipped: a broker that fails to read them responds in the same way.
func (c *Conn) NoRecordsHint() string {
	if !c.redpanda.Load() {
		return ""
	}
	return ". Redpanda never sends the placeholder of a compacted batch, or the fence of an open transaction. If the log ends in one, " +
		"produce a record to that partition, or end the transaction"
}
