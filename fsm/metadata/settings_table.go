package metadata

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// Names of the settings that this version acts on.
const (
	SettingCleanupPolicy         = "cleanup.policy"
	SettingCommitDurability      = "commit.durability"
	SettingCommitRule            = "commit.rule"
	SettingCompressionType       = "compression.type"
	SettingGzipLevel             = "compression.gzip.level"
	SettingLZ4Level              = "compression.lz4.level"
	SettingZstdLevel             = "compression.zstd.level"
	SettingDeleteRetentionMS     = "delete.retention.ms"
	SettingFileDeleteDelayMS     = "file.delete.delay.ms"
	SettingFlushMessages         = "flush.messages"
	SettingFlushMS               = "flush.ms"
	SettingIndexIntervalBytes    = "index.interval.bytes"
	SettingInternalSegmentBytes  = "internal.segment.bytes"
	SettingLocalRetentionBytes   = "local.retention.bytes"
	SettingLocalRetentionMS      = "local.retention.ms"
	SettingMaxCompactionLagMS    = "max.compaction.lag.ms"
	SettingMaxDecompressedBytes  = "max.decompressed.message.bytes"
	SettingMaxMessageBytes       = "max.message.bytes"
	SettingMinAcks               = "min.acks"
	SettingMinDirtyRatio         = "min.cleanable.dirty.ratio"
	SettingMinCompactionLagMS    = "min.compaction.lag.ms"
	SettingMinISR                = "min.insync.replicas"
	SettingRecovery              = "recovery.policy"
	SettingRemoteCopyDisable     = "remote.log.copy.disable"
	SettingRemoteCopyLagBytes    = "remote.copy.lag.bytes"
	SettingRemoteCopyLagMS       = "remote.copy.lag.ms"
	SettingRemoteDeleteOnDisable = "remote.log.delete.on.disable"
	SettingRemoteStorage         = "remote.storage.enable"
	SettingRetentionBytes        = "retention.bytes"
	SettingRetentionMS           = "retention.ms"
	SettingSegmentBytes          = "segment.bytes"
	SettingSegmentMS             = "segment.ms"
	SettingTimestampAfterMaxMS   = "message.timestamp.after.max.ms"
	SettingTimestampBeforeMaxMS  = "message.timestamp.before.max.ms"
	SettingTimestampType         = "message.timestamp.type"
	SettingUncleanElection       = "unclean.leader.election.enable"
)

var unbounded = math.Inf(1)

const never = "9223372036854775807"

// internalSegmentBytes is segment.bytes without its lower bound, for tests. As in Kafka it can be set, and is not described.
var internalSegmentBytes = Setting{Name: SettingInternalSegmentBytes, Type: TypeInt, Honoured: true, min: 1024, max: 1 << 30}

// settingTable has Kafka's 37 topic settings with their defaults and bounds, and ours, sorted by name.
var settingTable = []Setting{
	{Name: SettingAppendConditions, Type: TypeString, Default: ConditionsOff, Honoured: true, Unlisted: true,
		allowed: []string{ConditionsOff, ConditionsOptional, ConditionsRequired},
		Doc: "Whether a record with the header cordwood.expected.offset is appended only if no record exists at or after that offset: off " +
			"treats the header as data, optional checks it, and required also rejects records without it. The last two need " +
			SettingUncleanElection + "=false on the topic."},
	{Name: SettingCleanupPolicy, Type: TypeList, Default: "delete", Broker: "log.cleanup.policy",
		Honoured: true, allowed: []string{"compact", "delete"},
		Doc: "How old records are removed: delete applies time and size retention, compact keeps the latest record of each key. Both may " +
			"be set; an empty list keeps everything."},
	{Name: SettingCommitDurability, Type: TypeString, Default: string(DurabilityMemory), Honoured: true,
		allowed: []string{string(DurabilityMemory), string(DurabilityDisk)},
		Doc: "When a replica acknowledges a record: memory, once it is in the page cache, or disk, after fsync. Concurrent appends share " +
			"one fsync."},
	{Name: SettingCommitRule, Type: TypeString, Default: string(RuleISR), Honoured: true,
		allowed: []string{string(RuleISR), string(RuleQuorum)},
		Doc: "When a record is committed, hence safe and visible: isr, once every in-sync replica has it and they are at least " +
			"min.insync.replicas, or quorum, once a majority of the replicas has it (or min.insync.replicas of them where that is more). Quorum " +
			"leaders are elected by the most complete log of a majority."},
	{Name: SettingGzipLevel, Type: TypeInt, Default: "-1", Broker: "compression.gzip.level",
		Honoured: true, min: -1, max: 9, check: notZero,
		Doc: "Compression level if compression.type is gzip: 1 to 9, or -1 for the codec's default."},
	{Name: SettingLZ4Level, Type: TypeInt, Default: "9", Broker: "compression.lz4.level", Honoured: true, min: 1, max: 17,
		Doc: "Compression level if compression.type is lz4: 1 to 17. As in Kafka the default, 9, is the fastest. Levels above 9 are " +
			"equivalent."},
	{Name: SettingCompressionType, Type: TypeString, Default: "producer", Broker: "compression.type",
		Honoured: true, allowed: []string{"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"},
		Doc: "Codec of stored batches. producer keeps the producer's codec. Otherwise the leader recompresses batches that use another " +
			"codec, which costs CPU."},
	{Name: SettingZstdLevel, Type: TypeInt, Default: "3", Broker: "compression.zstd.level", Honoured: true, min: -131072, max: 22,
		Doc: "Compression level if compression.type is zstd: -131072 to 22. There are three effective levels: below 3, 3 to 5, and above " +
			"5."},
	{Name: SettingDeleteRetentionMS, Type: TypeLong, Default: "86400000", Broker: "log.cleaner.delete.retention.ms",
		Honoured: true, min: 0, max: unbounded,
		Doc: "Milliseconds for which a tombstone stays readable in a compacted topic after its key is deleted."},
	{Name: SettingDeletionProtection, Type: TypeBool, Default: "false", Honoured: true, Unlisted: true,
		Doc: "Whether DeleteTopics and DeleteRecords are refused for the topic, for every user. Retention and compaction go on."},
	{Name: SettingDeadLetterEnable, Type: TypeBool, Default: "false", Honoured: true,
		Doc: "Whether share groups may use this topic as a dead-letter queue."},
	{Name: SettingFileDeleteDelayMS, Type: TypeLong, Default: "60000", Broker: "log.segment.delete.delay.ms",
		Honoured: true, min: 0, max: unbounded,
		Doc: "Milliseconds between taking a segment out of the log and removing its files."},
	{Name: SettingFlushMessages, Type: TypeLong, Default: never, Broker: "log.flush.interval.messages", Honoured: true, min: 1, max: unbounded,
		Doc: "Number of records after which the log is fsynced. By default the operating system decides, and durability comes from " +
			"replication."},
	{Name: SettingFlushMS, Type: TypeLong, Default: never, Broker: "log.flush.interval.ms", Unset: true,
		Honoured: true, min: 0, max: unbounded,
		Doc: "Milliseconds after which appended records are fsynced."},
	{Name: SettingFollowerThrottled, Type: TypeList, Default: "", Honoured: true, check: throttled,
		Doc: "Replicas, as partition:broker pairs or *, that fetch no faster than the broker's " + SettingFollowerRate + " while out of sync."},
	{Name: SettingIndexIntervalBytes, Type: TypeInt, Default: "4096", Broker: "log.index.interval.bytes",
		Honoured: true, min: 0, max: unbounded,
		Doc: "Bytes of log between two entries of the offset index: fewer find records faster, more keep the index small."},
	{Name: SettingLeaderRacks, Type: TypeList, Default: "", Honoured: true, Unlisted: true,
		Doc: "Racks whose replicas should lead, the most preferred first. A change reorders the replicas, and copies no data."},
	{Name: SettingLeaderThrottled, Type: TypeList, Default: "", Honoured: true, check: throttled,
		Doc: "Replicas, as partition:broker pairs or *, that as leaders send no faster than the broker's " + SettingLeaderRate +
			" to replicas that are out of sync."},
	{Name: SettingLocalRetentionBytes, Type: TypeLong, Default: "-2", Broker: "log.local.retention.bytes",
		Honoured: true, Tiering: true, min: -2, max: unbounded,
		Doc: "Size in bytes, per partition of a tiered topic, above which a replica deletes its oldest uploaded segments; -1 means no " +
			"limit, -2 follows retention.bytes."},
	{Name: SettingLocalRetentionMS, Type: TypeLong, Default: "-2", Broker: "log.local.retention.ms",
		Honoured: true, Tiering: true, min: -2, max: unbounded,
		Doc: "Milliseconds for which a replica of a tiered topic keeps an uploaded segment after its newest record; -1 means no limit, " +
			"-2 follows retention.ms."},
	{Name: SettingMaxCompactionLagMS, Type: TypeLong, Default: never, Broker: "log.cleaner.max.compaction.lag.ms",
		Honoured: true, min: 1, max: unbounded,
		Doc: "Maximum time in milliseconds that a record stays uncompacted. If set, a tombstone expires even if it is the last record."},
	{Name: SettingMaxDecompressedBytes, Type: TypeInt, Default: "2147483639", Broker: "max.decompressed.message.bytes",
		Honoured: true, min: 1, max: 2147483639,
		Doc: "Maximum decompressed size in bytes of one record of a compressed batch. Uncompressed records are limited only by " +
			"max.message.bytes."},
	{Name: SettingMaxMessageBytes, Type: TypeInt, Default: "1048588", Broker: "message.max.bytes", Honoured: true, min: 0, max: unbounded,
		Doc: "Maximum size in bytes of a record batch after compression, both as produced and as stored."},
	{Name: SettingTimestampAfterMaxMS, Type: TypeLong, Default: "3600000", Broker: "log.message.timestamp.after.max.ms",
		Honoured: true, min: 0, max: unbounded,
		Doc: "Milliseconds that a record's timestamp may be ahead of the leader's clock. Ignored with LogAppendTime."},
	{Name: SettingTimestampBeforeMaxMS, Type: TypeLong, Default: never, Broker: "log.message.timestamp.before.max.ms",
		Honoured: true, min: 0, max: unbounded,
		Doc: "Milliseconds that a record's timestamp may be behind the leader's clock. Ignored with LogAppendTime."},
	{Name: SettingTimestampType, Type: TypeString, Default: "CreateTime", Broker: "log.message.timestamp.type",
		Honoured: true, allowed: []string{"CreateTime", "LogAppendTime"},
		Doc: "Source of record timestamps: the producer (CreateTime) or the leader (LogAppendTime)."},
	{Name: SettingMinAcks, Type: TypeString, Default: "0", Honoured: true, aliases: map[string]string{"-1": MinAcksAll}, check: acksCount,
		Doc: "Minimum acks for the topic: 0, 1, a number of replicas, or all. An acknowledgement satisfies both this and the " +
			"producer's acks."},
	{Name: SettingMinDirtyRatio, Type: TypeDouble, Default: "0.5", Broker: "log.cleaner.min.cleanable.ratio",
		Honoured: true, min: 0, max: 1,
		Doc: "Fraction of a log that must be uncompacted before the cleaner compacts it."},
	{Name: SettingMinCompactionLagMS, Type: TypeLong, Default: "0", Broker: "log.cleaner.min.compaction.lag.ms",
		Honoured: true, min: 0, max: unbounded,
		Doc: "Minimum time in milliseconds that a record stays uncompacted."},
	{Name: SettingMinISR, Type: TypeInt, Default: "1", Broker: "min.insync.replicas", Honoured: true, min: 1, max: unbounded,
		Doc: "Minimum number of replicas that must have a record for it to commit; with fewer available, acks=all is rejected. The default " +
			"is the cluster-wide min.insync.replicas, else topics.min_insync_replicas, capped at the replication factor. Without either " +
			"it is a majority of the replicas (2 of 3, 3 of 5), or 1 with one or two replicas."},
	{Name: "preallocate", Type: TypeBool, Default: "false", Broker: "log.preallocate",
		NoEffect: "segment files grow as they are written",
		Doc:      "Whether segment files are preallocated."},
	{Name: SettingRecovery, Type: TypeString, Default: string(RecoverWaitAll), Honoured: true,
		allowed: []string{string(RecoverWaitAll), string(RecoverManual), string(RecoverProactive)},
		Doc: "How a leader is elected when no replica is known to have every committed record: wait-all elects the most complete log once " +
			"every replica has reported, manual waits for an operator, proactive does not wait for offline replicas."},
	{Name: SettingRemoteCopyLagBytes, Type: TypeLong, Default: "-1", Broker: "log.remote.copy.lag.bytes",
		Honoured: true, Tiering: true, min: -1, max: unbounded,
		Doc: "Bytes by which uploads of a tiered topic may be delayed; -1 follows local.retention.bytes."},
	{Name: SettingRemoteCopyLagMS, Type: TypeLong, Default: "0", Broker: "log.remote.copy.lag.ms",
		Honoured: true, Tiering: true, min: -1, max: unbounded,
		Doc: "Milliseconds by which uploads of a tiered topic may be delayed; -1 follows local.retention.ms."},
	{Name: SettingRemoteCopyDisable, Type: TypeBool, Default: "false", Honoured: true, Tiering: true,
		Doc: "Whether a tiered topic stops uploading. Remote records stay readable, and newer ones stay on the nodes."},
	{Name: SettingRemoteDeleteOnDisable, Type: TypeBool, Default: "false", Honoured: true, Tiering: true,
		Doc: "Whether remote.storage.enable may be set to false, which deletes the records that are only in the store."},
	{Name: SettingRemoteStorage, Type: TypeBool, Default: "false", Honoured: true, Tiering: true,
		Doc: "Whether closed segments are uploaded to the store that tier.url names. A compacted topic cannot be tiered."},
	{Name: SettingRetentionBytes, Type: TypeLong, Default: "-1", Broker: "log.retention.bytes",
		Honoured: true, min: math.Inf(-1), max: unbounded,
		Doc: "Size in bytes, per partition, above which the oldest segments are deleted; negative means no limit."},
	{Name: SettingRetentionMS, Type: TypeLong, Default: "604800000", Broker: "log.retention.ms", Unset: true,
		Honoured: true, min: -1, max: unbounded,
		Doc: "Milliseconds for which a segment is kept after its newest record; -1 keeps it forever."},
	{Name: SettingSchemaRegistry, Type: TypeBool, Default: "false", Honoured: true, Unlisted: true,
		Doc: "Whether the nodes' schema registry is the only writer of the topic _schemas. Clients then cannot produce to it, delete it or " +
			"weaken its durability."},
	{Name: SettingSegmentBytes, Type: TypeInt, Default: "1073741824", Broker: "log.segment.bytes",
		Honoured: true, min: 1 << 20, max: unbounded,
		Doc: "Size in bytes at which a segment is rolled. Retention and compaction work on whole segments."},
	{Name: "segment.index.bytes", Type: TypeInt, Default: "10485760", Broker: "log.index.size.max.bytes", min: 4, max: unbounded,
		NoEffect: "every index may grow to 10 MiB",
		Doc:      "Bytes to which the offset index of a segment may grow."},
	{Name: "segment.jitter.ms", Type: TypeLong, Default: "0", Broker: "log.roll.jitter.ms", Unset: true, min: 0, max: unbounded,
		NoEffect: "segments close when segment.ms has passed",
		Doc:      "Maximum random jitter in milliseconds subtracted from segment.ms, so that partitions do not roll together."},
	{Name: SettingSegmentMS, Type: TypeLong, Default: "604800000", Broker: "log.roll.ms", Unset: true, Honoured: true, min: 1, max: unbounded,
		Doc: "Milliseconds after which a segment is rolled even if it is not full, so that retention can delete it."},
	{Name: SettingUncleanElection, Type: TypeBool, Default: "false", Broker: "unclean.leader.election.enable", Honoured: true,
		Doc: "Whether a replica that may lack committed records is elected when no other is available. A DataLossPossible event reports " +
			"the offsets at risk."},
}

var settingsByName = func() map[string]*Setting {
	m := make(map[string]*Setting, len(settingTable)+1)
	m[internalSegmentBytes.Name] = &internalSegmentBytes
	for i := range settingTable {
		m[settingTable[i].Name] = &settingTable[i]
	}
	return m
}()

// MinAcksAll is the value of min.acks that requires a commit.
const MinAcksAll = "all"

// acksCount checks min.acks: all, or a number of replicas without sign or leading zeros.
func acksCount(v string) error {
	if _, ok := ParseAcks(v); !ok {
		return errors.New("must be all, or a number of replicas from 0 to 32767")
	}
	return nil
}

// ParseAcks reads a canonical value of min.acks as a Produce acks value: -1 is all.
func ParseAcks(v string) (acks int16, ok bool) {
	if v == MinAcksAll {
		return -1, true
	}
	n, err := strconv.ParseInt(v, 10, 16)
	return int16(n), err == nil && n >= 0 && v == strconv.FormatInt(n, 10)
}

// minAcks returns a topic's min.acks: -1 for all, 0 if unset.
func minAcks(configs map[string]string) int16 {
	s, _ := LookupSetting(SettingMinAcks)
	v, err := s.Parse(configs[SettingMinAcks])
	if err != nil {
		return 0
	}
	n, _ := ParseAcks(v)
	return n
}

func notZero(v string) error {
	if v == "0" {
		return errors.New("must be -1 or from 1 to 9")
	}
	return nil
}

// throttled checks partition:broker pairs.
func throttled(v string) error {
	if v == "" || v == "*" {
		return nil
	}
	for _, e := range SplitList(v) {
		p, b, ok := strings.Cut(e, ":")
		if !ok || !digits(p) || !digits(b) {
			return errors.New("must be * or pairs partition:broker")
		}
	}
	return nil
}

func digits(s string) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return s != ""
}
