package logstore

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

var errProperties = errors.New("malformed properties file")

// metaProperties is the content of meta.properties: which node of which cluster the directory belongs to.
type metaProperties struct {
	clusterID   string // empty before the cluster is formed
	nodeID      int32
	directoryID string
	hasWAL      bool // stored as version 2, which releases without a write-ahead log refuse
}

func decodeMeta(b []byte) (metaProperties, error) {
	m := metaProperties{nodeID: -1}
	kv, err := decodeVersioned(b, "=", "1", "2")
	if err != nil {
		return m, err
	}
	node, err := strconv.ParseInt(kv["node.id"], 10, 32)
	if err != nil || node < 0 {
		return m, fmt.Errorf("%w: node.id %.20q", errProperties, kv["node.id"])
	}
	m.nodeID, m.clusterID, m.directoryID = int32(node), kv["cluster.id"], kv["directory.id"]
	m.hasWAL = kv["version"] == "2"
	if m.directoryID == "" {
		return m, fmt.Errorf("%w: no directory.id", errProperties)
	}
	return m, nil
}

func encodeMeta(m metaProperties) []byte {
	version := 1
	if m.hasWAL {
		version = 2
	}
	b := fmt.Appendf(nil, "version=%d\nnode.id=%d\ndirectory.id=%s\n", version, m.nodeID, m.directoryID)
	if m.clusterID != "" {
		b = fmt.Appendf(b, "cluster.id=%s\n", m.clusterID)
	}
	return addChecksum(b)
}

// decodeVersioned parses a checksummed properties file. An intact file of another version yields errNewerVersion.
func decodeVersioned(b []byte, sep string, versions ...string) (map[string]string, error) {
	hasChecksum, err := verifyChecksum(b)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errProperties, err)
	}
	kv, err := decodePairs(b, sep)
	if err != nil {
		return nil, err
	}
	switch got := kv["version"]; {
	case slices.Contains(versions, got):
		return kv, nil
	case hasChecksum && got != "":
		return nil, fmt.Errorf("%w: version %.20q", errNewerVersion, got)
	default:
		return nil, fmt.Errorf("%w: version %.20q", errProperties, got)
	}
}

// decodePartitionMetadata reads partition.metadata: the id of the directory's topic.
func decodePartitionMetadata(b []byte) (record.TopicID, error) {
	kv, err := decodePairs(b, ": ")
	if err != nil {
		return record.TopicID{}, err
	}
	if kv["version"] != "0" {
		return record.TopicID{}, fmt.Errorf("%w: version %.20q", errProperties, kv["version"])
	}
	id, err := record.ParseTopicID(kv["topic_id"])
	if err != nil || id.IsZero() {
		return id, fmt.Errorf("%w: topic_id %.40q", errProperties, kv["topic_id"])
	}
	return id, nil
}

func encodePartitionMetadata(id record.TopicID) []byte {
	return fmt.Appendf(nil, "version: 0\ntopic_id: %s", id)
}

// logState is the content of a partition's cordwood-state file, which holds what Kafka's formats cannot. It is synced ahead of the
// change that it describes.
type logState struct {
	start      int64 // log start offset
	startEpoch int32 // epoch of the record before start
	lossEpoch  int32 // latest applied loss epoch
	generation int64 // incremented to invalidate the checkpoint entry
	hw         int64 // high watermark to use while the checkpoint has an older generation
	flushed    int64 // likewise, the recovery point
	gapsBelow  int64 // offsets below may be missing after a compaction by Kafka

	// Compaction state; see clean.go. Zero in files of older versions.
	cleaned                int64 // this replica has compacted up to here
	completeAt             int64 // a shorter log may lack keys: records below this offset superseded removed ones
	tombstonesRemovedBelow int64 // also covers transaction markers
	applied                int64 // see record.Compacted
	firstWithoutHorizon    int64 // end of the first batch with tombstones or a marker but no delete horizon; 0 if none
	firstWithHorizon       int64 // end of the first batch with a delete horizon; 0 if none
	horizon                int64 // when the latest delete horizon passes, Unix milliseconds
	keptAsLast             int64 // end of the last batch that was retained only for the log's last record (clean_last.go); 0 if none
	cleanedAt              int64 // when the last complete pass began, Unix milliseconds; 0 if that is unknown

	emptying int64 // 1 during a full truncation: recovery must delete any remaining segments

	expiredProducersEnd int64 // see producer_expiry.go

	withAborts segmentList // the segments that must have a transaction index; see txn_evidence.go
}

func decodeState(b []byte) (logState, error) {
	s := logState{startEpoch: record.NoEpoch}
	kv, err := decodeVersioned(b, ": ", "0")
	if err != nil {
		return s, err
	}
	optional := []string{
		"cleaned", "whole", "gone", "applied", "undated", "dated", "horizon", "kept", "cleaned_at", "emptying", "producers_expired",
	}
	for _, name := range optional {
		if _, ok := kv[name]; !ok {
			kv[name] = "0"
		}
	}
	for _, f := range []struct {
		name string
		bits int
		set  func(int64)
		min  int64
	}{
		{"log_start", 64, func(v int64) { s.start = v }, 0},
		{"log_start_epoch", 32, func(v int64) { s.startEpoch = int32(v) }, -1},
		{"applied_loss", 32, func(v int64) { s.lossEpoch = int32(v) }, 0},
		{"generation", 64, func(v int64) { s.generation = v }, 0},
		{"high_watermark", 64, func(v int64) { s.hw = v }, 0},
		{"recovery_point", 64, func(v int64) { s.flushed = v }, 0},
		{"compacted_to", 64, func(v int64) { s.gapsBelow = v }, 0},
		{"cleaned", 64, func(v int64) { s.cleaned = v }, 0},
		{"whole", 64, func(v int64) { s.completeAt = v }, 0},
		{"gone", 64, func(v int64) { s.tombstonesRemovedBelow = v }, 0},
		{"applied", 64, func(v int64) { s.applied = v }, 0},
		{"undated", 64, func(v int64) { s.firstWithoutHorizon = v }, 0},
		{"dated", 64, func(v int64) { s.firstWithHorizon = v }, 0},
		{"horizon", 64, func(v int64) { s.horizon = v }, 0},
		{"kept", 64, func(v int64) { s.keptAsLast = v }, 0},
		{"cleaned_at", 64, func(v int64) { s.cleanedAt = v }, 0},
		{"producers_expired", 64, func(v int64) { s.expiredProducersEnd = v }, 0},
		{"emptying", 64, func(v int64) { s.emptying = v }, 0},
	} {
		v, err := strconv.ParseInt(kv[f.name], 10, f.bits)
		if err != nil || v < f.min {
			return s, fmt.Errorf("%w: %s %.30q", errProperties, f.name, kv[f.name])
		}
		f.set(v)
	}
	s.withAborts = segmentList(kv["aborts_in"])
	return s, nil
}

func encodeState(s logState) []byte {
	b := fmt.Appendf(nil, "version: 0\nlog_start: %d\nlog_start_epoch: %d\napplied_loss: %d\ngeneration: %d\n"+
		"high_watermark: %d\nrecovery_point: %d\ncompacted_to: %d\n",
		s.start, s.startEpoch, s.lossEpoch, s.generation, s.hw, s.flushed, s.gapsBelow)
	if s.cleaned+s.completeAt+s.tombstonesRemovedBelow+s.emptying > 0 {
		b = fmt.Appendf(b, "cleaned: %d\nwhole: %d\ngone: %d\nundated: %d\ndated: %d\nhorizon: %d\nemptying: %d\n",
			s.cleaned, s.completeAt, s.tombstonesRemovedBelow, s.firstWithoutHorizon, s.firstWithHorizon, s.horizon, s.emptying)
	}
	if s.applied > 0 {
		b = fmt.Appendf(b, "applied: %d\n", s.applied)
	}
	if s.keptAsLast > 0 {
		b = fmt.Appendf(b, "kept: %d\n", s.keptAsLast)
	}
	if s.cleanedAt > 0 {
		b = fmt.Appendf(b, "cleaned_at: %d\n", s.cleanedAt)
	}
	if s.expiredProducersEnd > 0 {
		b = fmt.Appendf(b, "producers_expired: %d\n", s.expiredProducersEnd)
	}
	if s.withAborts != "" {
		b = fmt.Appendf(b, "aborts_in: %s\n", s.withAborts)
	}
	return addChecksum(b)
}

// decodePairs reads lines of a name, a separator and a value. It skips empty lines and those that begin with #. A name
// that occurs twice is an error.
func decodePairs(b []byte, sep string) (map[string]string, error) {
	kv := map[string]string{}
	for line := range strings.Lines(string(b)) {
		line = strings.TrimRight(line, "\r\n")
		if line == "" || line[0] == '#' {
			continue
		}
		k, v, ok := strings.Cut(line, sep)
		if _, twice := kv[k]; !ok || twice {
			return nil, fmt.Errorf("%w: line %.80q", errProperties, line)
		}
		kv[k] = v
	}
	return kv, nil
}

// parseDirName splits the name of a partition's directory, "<topic>-<partition>".
func parseDirName(name string) (topicPartition, bool) {
	topic, number, found := strings.CutLast(name, "-")
	if !found || topic == "" {
		return topicPartition{}, false
	}
	p, err := strconv.ParseInt(number, 10, 32)
	if err != nil || p < 0 || strconv.FormatInt(p, 10) != number {
		return topicPartition{}, false
	}
	return topicPartition{topic, int32(p)}, true
}

func (tp topicPartition) dirName() string { return tp.topic + "-" + strconv.Itoa(int(tp.partition)) }

// compare orders the lines of checkpoint files, so that equal content is equal bytes.
func (tp topicPartition) compare(other topicPartition) int {
	return cmp.Or(cmp.Compare(tp.topic, other.topic), cmp.Compare(tp.partition, other.partition))
}

func sortedHosted(m map[record.PartitionID]string) []hostedEntry {
	rows := make([]hostedEntry, 0, len(m))
	for id, topic := range m {
		rows = append(rows, hostedEntry{topic, id})
	}
	slices.SortFunc(rows, func(a, b hostedEntry) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id.Partition, b.id.Partition), bytes.Compare(a.id.Topic[:], b.id.Topic[:]))
	})
	return rows
}

// Owner identifies the node and cluster that a log directory belongs to.
type Owner struct {
	NodeID      int32
	ClusterID   string // empty before it has joined one
	DirectoryID string
}

// ReadOwner returns the owner of a stopped node's log directory.
func ReadOwner(fsys vfs.FS, dir string) (Owner, error) {
	b, err := readFile(fsys, path.Join(dir, metaFile), smallFileMax)
	if err != nil {
		return Owner{}, err
	}
	m, err := decodeMeta(b)
	if err != nil {
		return Owner{}, &FileError{metaFile, err}
	}
	return Owner{m.nodeID, m.clusterID, m.directoryID}, nil
}
