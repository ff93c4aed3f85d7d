package client

// runbooks maps each health reason to its page or section in docs/operate.
var runbooks = map[string]string{
	NoController:       "runbooks.md#no-controller",
	NodeDown:           "runbooks.md#node-down",
	NodeQuiet:          "runbooks.md#node-quiet",
	NodeUnreachable:    "runbooks.md#node-unreachable",
	WritesRejected:     "runbooks.md#writes-rejected",
	DiskSlow:           "runbooks.md#slow-disk",
	FollowerSlow:       "runbooks.md#slow-follower",
	Offline:            "runbooks.md#offline-partitions",
	UnderMinISR:        "runbooks.md#under-min-isr",
	UnderReplicated:    "runbooks.md#under-replicated",
	DataLossPossible:   "runbooks.md#possible-data-loss",
	LeaderSkew:         "runbooks.md#leader-skew",
	DiskSkew:           "runbooks.md#disk-skew",
	RecordsMissing:     "restore.md#undetected-rollbacks",
	TopicsHidden:       "users.md#permissions-for-monitoring",
	TransactionOpen:    "transaction-stuck.md",
	TransactionStuck:   "transaction-stuck.md",
	OffsetsNotDurable:  "transactions.md#durability-of-offsets",
	DiskFull:           "disk-full.md",
	DiskLow:            "disk-low.md",
	CopyPaused:         "scaling.md#paused-copies",
	ReplicaQuarantined: "replica-quarantined.md",
	ReplicaDamaged:     "replica-damaged.md",
	DescriptorsLow:     "descriptors-low.md",
	ClocksDiffer:       "clocks-differ.md",
	ClockUnchecked:     "clocks-differ.md#clock-unchecked",
	LimitNear:          "limits.md#limit-near",
	LimitReached:       "limits.md#limit-reached",
	DeadLettersBlocked: "share-groups.md#blocked-dead-letters",
	MirrorSilent:       "mirror-status.md#silent-copier",
	MirrorStopped:      "mirror-status.md#stopped-partitions",
	MirrorProblems:     "mirror-status.md#copier-problems",
	MirrorBehind:       "mirror-status.md#mirror-behind",
	MirrorOffsetsHeld:  "mirror-status.md#group-offsets-held-back",
	MirrorStranded:     "mirror-status.md#stranded-offsets",

	TierUnreadable:       "tiered-storage.md#unreadable-records",
	TierStoreUnavailable: "tiered-storage.md#store-unavailable",
	TierUploadsStalled:   "tiered-storage.md#stalled-uploads",
	TierDeletionPaused:   "tiered-storage.md#after-a-restore-of-the-metadata",

	RecordsDamaged:      "damaged-records.md",
	RepairAwaitsUpgrade: "damaged-records.md#unrepaired-ranges",
	DiskCorrupting:      "damaged-records.md#corrupting-disk",
	RaftFilesDamaged:    "damaged-records.md#raft-files",
	ScrubOverdue:        "damaged-records.md#overdue-scrub",
}

// Runbook returns the page that says what to do about a reason, as a path in the repository that may end in #section; empty if there is
// none.
func Runbook(reason string) string {
	if page, ok := runbooks[reason]; ok {
		return "docs/operate/" + page
	}
	return ""
}
