package console

import (
	"slices"

	"cordwood/transport/client"
)

// MemberLocks counts the records that a member of a share group holds.
type MemberLocks struct {
	ID     string `json:"id"`
	Member string `json:"member"` // client id and host
	Locks  int64  `json:"locks"`  // -1: unknown
}

// BlockingRecord is a record that later records with its key wait for.
type BlockingRecord struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Key       string `json:"key"` // its beginning, in quotes; a dash if the user may not read it
	Waiting   int64  `json:"waiting"`
	State     string `json:"state"` // with the member that holds it
}

func blockingRecords(blockers []client.KeyBlocker) (records []BlockingRecord) {
	for _, b := range blockers {
		records = append(records,
			BlockingRecord{Topic: b.Topic, Partition: b.Partition, Offset: b.Offset, Key: b.KeyText(), Waiting: b.Waiting, State: b.Doing()})
	}
	return records
}

// shareGroupRow completes the row of a share group.
func shareGroupRow(g *client.Group, r GroupRow) GroupRow {
	r.Share = g.Share
	var blocked, stuck, unknown bool
	for _, p := range g.Partitions {
		if !slices.Contains(r.Topics, p.Topic) {
			r.Topics = append(r.Topics, p.Topic)
		}
		blocked = blocked || p.Share.DeadLetterError != ""
		stuck = stuck || p.Share.Locked > 0 && min(p.Share.IdleSeconds, p.LagSeconds) > stalledAfter.Seconds()
		stuck = stuck || p.Share.Order != nil && p.Share.Order.Error != ""
		unknown = unknown || p.Lag < 0 && (p.Committed >= 0 || p.LogEnd != 0)
	}
	switch {
	case blocked:
		r.Level, r.Says = levelCritical, "dead letters blocked"
	case r.Members == 0 && g.Lag > 0:
		r.Level, r.Says = levelWarning, "no consumers"
	case stuck:
		r.Level, r.Says = levelCritical, "stalled"
	case g.LagSeconds > laggingSeconds:
		r.Level, r.Says = levelWarning, "lagging"
	case unknown && g.Lag < 0:
		r.Level, r.Says = levelInfo, "lag unknown"
	case unknown:
		r.Level, r.Says = levelInfo, "lag partly unknown"
	case r.Members == 0:
		r.Says = "no members"
	}
	return r
}
