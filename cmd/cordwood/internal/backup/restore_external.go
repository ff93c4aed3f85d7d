package backup

import (
	"context"
	"fmt"

	"cordwood/cmd/cordwood/internal/logcopy"
)

// ExternalTopic is a topic to restore whose records are not in a backup.
type ExternalTopic struct {
	Name        string
	Origin      string // a rerun continues only a restore of the same origin
	Replication int16
	Configs     logcopy.Configs
	Partitions  []ExternalPartition
}

// ExternalPartition holds the offsets [Start, End).
type ExternalPartition struct {
	Start, End int64
	Bytes      int64
	Oldest     int64 // the timestamp by which retention deletes its first records; -1 if there is none
	// Read passes the batches to each, as those of a logcopy.Chunk, with the offset up to which they reach and their share of Bytes.
	Read func(ctx context.Context, each func(batches []byte, end, size int64) error) error
}

// RestoreExternal is Restore for topics without group offsets, ACLs and quotas.
func (j *Job) RestoreExternal(ctx context.Context, target *logcopy.Conn, topics []*ExternalTopic, opt RestoreOptions) (*Restored, error) {
	opt.ACLs = logcopy.ACLsNone
	r := &restoration{Job: j, target: target, opt: opt, m: &manifest{}, external: map[string]*ExternalTopic{}}
	for _, x := range topics {
		t := topic{Name: x.Name, Replication: x.Replication, Configs: x.Configs.Values, Overrides: x.Configs.Overrides}
		for n, p := range x.Partitions {
			if p.End > maxOffset {
				return nil, fmt.Errorf("%w: %s/%d ends at offset %d, above %d", ErrRefused, x.Name, n, p.End, int64(maxOffset))
			}
			whole := offsetRange{From: p.Start, End: p.End, Size: p.Bytes, Oldest: p.Oldest}
			t.Partitions = append(t.Partitions, partition{Start: p.Start, End: p.End, Ranges: []offsetRange{whole}})
		}
		r.m.Topics = append(r.m.Topics, t)
		r.external[x.Name] = x
	}
	if err := r.selectTopics(); err != nil {
		return nil, err
	}
	return r.run(ctx)
}
