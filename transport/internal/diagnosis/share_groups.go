package diagnosis

import "cordwood/transport/dialect"

// GroupShare is the type of a share group (KIP-932), whose members lock and acknowledge single records. In its partitions, Committed is
// the start offset, LogEnd the high watermark, and Lag counts the unfinished records.
const GroupShare = "share"

// ShareCounts break down the unfinished records of a share group or share-partition. -1: unknown.
type ShareCounts struct {
	Locked     int64 `json:"locked"`     // by members
	Retrying   int64 `json:"retrying"`   // a delivery has failed, and there will be or is another
	BackingOff int64 `json:"backingOff"` // those of Retrying that wait for share.redelivery.backoff.ms
	Archiving  int64 `json:"archiving"`  // on their way to the dead-letter topic
}

// UnknownShareCounts are the counts of a share-partition whose leader has not reported them.
var UnknownShareCounts = ShareCounts{Locked: -1, Retrying: -1, BackingOff: -1, Archiving: -1}

// SharePartition is the delivery state of a share group in one partition.
type SharePartition struct {
	ShareCounts
	Members int `json:"members"` // to which it is assigned

	Oldest           int64  `json:"oldest"`                 // offset of the oldest unfinished record; -1: none or unknown
	OldestDeliveries int16  `json:"oldestDeliveries"`       // its delivery count; -1: unknown
	OldestMember     string `json:"oldestMember,omitempty"` // id of the member that has locked it

	AtLimit         bool    `json:"atLimit,omitempty"`         // share.partition.max.record.locks stops further deliveries
	IdleSeconds     float64 `json:"idleSeconds"`               // since a record was finished; -1: unknown, or no member fetches
	DeadLetterError string  `json:"deadLetterError,omitempty"` // why Archiving does not drain, with the fix

	DeadLetterWarning string `json:"deadLetterWarning,omitempty"` // about the copies in dead letters, with the fix
	ExpiredMember     string `json:"expiredMember,omitempty"`     // id of the member whose lock expired last, unless it has acknowledged since

	Order *dialect.ShareOrder `json:"order,omitempty"` // with share.delivery.order=key, while members fetch

	CoordinatorLag int64 `json:"-"` // -1: unknown
}

func newSharePartition() *SharePartition {
	return &SharePartition{ShareCounts: UnknownShareCounts, Oldest: -1, OldestDeliveries: -1, IdleSeconds: -1, CoordinatorLag: -1}
}
