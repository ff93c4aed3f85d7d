package diagnosis

import (
	"maps"
	"slices"
)

// Levels of an Advice. The values are those of the console's API.
const (
	LevelWarning  = "wait" // degraded, but no data is at risk
	LevelRisk     = "risk" // one more failure loses acknowledged records
	LevelCritical = "bad"  // clients are affected now
)

// Advice is what health, doctor and the console say about a health reason.
type Advice struct {
	Level   string
	Noun    string // what Reason.Count counts; empty if Title stands alone
	Title   string // follows the count and the noun in the plural
	Impact  string
	Fix     string // the first step; the runbook has the rest
	Command string // shows more; empty if the details say it all
	runbook string // a page or section in docs/operate
}

// AdviceFor returns the advice for a reason, and false if the reason is not one of a cluster's.
func AdviceFor(reason string) (Advice, bool) {
	a, found := advice[reason]
	return a, found
}

// Runbook returns the page that says what to do about a reason, as a path in the repository that may end in #section; empty if there is
// none.
func Runbook(reason string) string {
	if a, found := advice[reason]; found {
		return "docs/operate/" + a.runbook
	}
	return ""
}

// ReasonKinds returns all reasons and warnings of a cluster, sorted.
func ReasonKinds() []string { return slices.Sorted(maps.Keys(advice)) }

var advice = map[string]Advice{
	NoController: {LevelCritical, "", "No active controller",
		"The metadata quorum has no majority. Current leaders keep serving, but elections, metadata changes and transactions are unavailable.",
		"start a majority of the voters; cordwood cluster info names them. Only if their disks are lost, run cordwood cluster recover",
		"cordwood cluster info", "runbooks.md#no-controller"},
	NodeDown: {LevelCritical, "node", "are down",
		"Not responding. Leadership moves to in-sync replicas where there are any.",
		"start the node, or read in its log why it cannot join", "cordwood node list", "runbooks.md#node-down"},
	NodeQuiet: {LevelWarning, "node", "without a status",
		"The node is up, but the request for its disk, clock and replica status timed out.",
		"query the node again", "", "runbooks.md#node-quiet"},
	NodeUnreachable: {LevelRisk, "node", "that other nodes cannot reach",
		"Followers cannot fetch from them. Other replicas take over their leaderships where that is safe.",
		"open the inter-broker port between these nodes, in both directions", "", "runbooks.md#node-unreachable"},
	WritesRejected: {LevelCritical, "", "Leaders reject all writes",
		"Too few followers fetch from them, so they reject even acks=1. Consumers can still read.",
		"start the other replicas' nodes, or repair the network to them", "", "runbooks.md#writes-rejected"},
	DiskSlow: {LevelWarning, "node", "with a slow disk",
		"Writes are slow in partitions that they lead, and under the ISR rule in those that they follow.",
		"check the disk with iostat -x 1, the kernel log and the volume's IOPS limit", "", "runbooks.md#slow-disk"},
	FollowerSlow: {LevelWarning, "", "Commits wait for slow followers",
		"Writes with acks=all are delayed, and consumers see records later.",
		"check the follower's disk, CPU and network, or use commit.rule=quorum, which does not wait for it", "", "runbooks.md#slow-follower"},
	Offline: {LevelCritical, "partition", "are offline",
		"Produce and fetch requests fail until the nodes that host their replicas return.",
		"start the nodes that they wait for; if those are lost, cordwood partition elect-all --without NODES goes on without them",
		"cordwood topic list --offline", "runbooks.md#offline-partitions"},
	UnderMinISR: {LevelCritical, "partition", "with too few replicas for acks=all",
		"Writes with acks=all are rejected. Consumers can still read, but after a crash of the leader the newest records wait for a follower.",
		"start the missing replicas' nodes; cordwood topic describe TOPIC shows which replicas lag",
		"cordwood topic list --under-replicated", "runbooks.md#under-min-isr"},
	WritesThrottled: {LevelCritical, "throttled replica", "that writes wait for",
		"Writes with acks=all are rejected or delayed until they have caught up, and a throttle limits how fast they do.",
		"lift the throttle with the command in the detail", "", "runbooks.md#writes-throttled"},
	UnderReplicated: {LevelWarning, "partition", "are under-replicated",
		"Reads and writes continue. Lagging replicas catch up automatically once their nodes are healthy.",
		"start the missing replicas' nodes, or wait for them to catch up; cordwood topic describe TOPIC shows the lag",
		"cordwood topic list --under-replicated", "runbooks.md#under-replicated"},
	DataLossPossible: {LevelRisk, "partition", "may have lost records in the last hour",
		"A new leader was not known to have every committed record, or a transaction with an unknown outcome was aborted.",
		"find the affected offsets with cordwood partition history TOPIC/PARTITION, and produce those records again",
		"cordwood partition history TOPIC/PARTITION", "runbooks.md#possible-data-loss"},
	RackCritical: {LevelWarning, "", "The loss of one rack would stop writes",
		"One rack holds too many of the voters, or of a partition's replicas.",
		"follow the detail: voters spread by themselves and replicas with cordwood cluster balance, given enough racks",
		"cordwood cluster balance --dry-run", "racks.md#critical-racks"},
	ControllerUnchecked: {LevelWarning, "", "A controller-only node was not checked",
		"It does not have the listener through which the cluster was queried.",
		"connect through a listener that it has, or add this one to it", "cordwood node list", "roles.md#listeners"},
	LeaderSkew: {LevelWarning, "", "Leaders are unevenly distributed",
		"Some nodes serve more than their share of the clients.",
		"run cordwood cluster balance; --dry-run previews the moves", "cordwood cluster balance", "runbooks.md#leader-skew"},
	UnknownLeaderRack: {LevelWarning, "", "leader.racks lists a rack that no node has",
		"Leaders may be further from their clients than intended.",
		"correct leader.racks, or node.rack of the nodes", "cordwood node list", "racks.md#leaders-near-clients"},
	DiskSkew: {LevelWarning, "", "Data is unevenly distributed",
		"Some nodes will run out of disk space before the others.",
		"run cordwood cluster balance; --dry-run previews the moves", "cordwood cluster balance", "runbooks.md#disk-skew"},
	RecordsMissing: {LevelCritical, "partition", "may have lost records",
		"A replica has committed records that its leader lacks. Writes with acks=all are rejected until you choose a log.",
		"do not reset the nodes that have the records; if every follower has them, stop the leader's node, so that one of them leads",
		"", "disasters.md#quarantine"},
	TopicsHidden: {LevelWarning, "", "The health of some topics is unknown",
		"You are not authorized to describe every topic, so this page does not cover the whole cluster.",
		"have a super user run cordwood acl add --user NAME --operation describe --topic '*'", "", "users.md#permissions-for-monitoring"},
	TransactionOpen: {LevelWarning, "partition", "with a transaction open for over a minute",
		"Consumers with read_committed wait until it ends. This is normal for a job with a long checkpoint interval.",
		"find the producer with cordwood txn list, and let it commit or abort", "cordwood txn list", "transaction-stuck.md"},
	TransactionStuck: {LevelCritical, "partition", "blocked by an overdue transaction",
		"Consumers with read_committed cannot read past it. It ends once its coordinator is available and the partition accepts writes.",
		"find it with cordwood txn list, and end it with cordwood txn abort", "cordwood txn list", "transaction-stuck.md"},
	OffsetsNotDurable: {LevelWarning, "", "Transactions can lose their consumer offsets",
		"After a power loss or an unclean election, exactly-once applications can process their input twice.",
		"reset that config of __consumer_offsets with cordwood topic alter", "", "transactions.md#durability-of-offsets"},
	DiskFull: {LevelCritical, "node", "out of disk space",
		"Partitions that they lead reject writes.",
		"shorten retention, delete topics or enlarge the disk", "", "disk-full.md"},
	DiskLow: {LevelWarning, "node", "low on disk space",
		"When the disk is full, partitions that they lead reject writes.",
		"shorten retention, delete topics or enlarge the disk", "", "disk-low.md"},
	CopyPaused: {LevelWarning, "node", "without disk space for new replicas",
		"Reassignments to them wait until there is space.",
		"free disk space on that node, or cancel the move with cordwood partition move TOPIC/PARTITION --cancel",
		"", "scaling.md#paused-copies"},
	HistoryLost: {LevelRisk, "node", "with metadata that the cluster has lost",
		"A majority was rolled back or restored. Topics, replicas and records from after its disk copies may be missing.",
		"save what you need from the node's -stray directories", "", "disasters.md#lost-history"},
	ReplicaQuarantined: {LevelRisk, "replica", "quarantined",
		"They keep their records but stop fetching.",
		"do not reset their nodes yet: they may have acknowledged records that the leader lacks", "", "disasters.md#quarantine"},
	ReplicaDamaged: {LevelRisk, "replica", "damaged",
		"They are repaired automatically from other replicas.",
		"keep the other replicas running until the repair completes, and check the disk", "", "replica-damaged.md"},
	DescriptorsLow: {LevelWarning, "node", "low on file descriptors",
		"At the limit, new connections are refused.",
		"raise the node's limit (ulimit -n, LimitNOFILE) and restart it", "", "descriptors-low.md"},
	ClocksDiffer: {LevelWarning, "node", "with clock skew",
		"Records may get wrong timestamps. A node whose clock is far from the majority's gives up leadership.",
		"synchronize the clocks with NTP", "", "clocks-differ.md"},
	ClockUnchecked: {LevelWarning, "node", "with an unchecked clock",
		"Retention and expiry are postponed there, or follow a clock that no other node has confirmed.",
		"check that node's clock, and that it can reach the voters", "", "clocks-differ.md#clock-unchecked"},
	RegistryUnreadable: {LevelWarning, "record", "that the schema registry cannot read",
		"The registry serves its schemas, but rejects all changes.",
		"inspect the record, then continue without it", "cordwood schema enable --dry-run", "schema-registry.md#unreadable-records"},
	LimitNear: {LevelWarning, "limit", "almost reached",
		"At the limit, a node rejects or delays writes.",
		"lower the usage or raise the limit before it is reached", "", "limits.md#limit-near"},
	LimitReached: {LevelCritical, "limit", "reached",
		"A node rejects or delays writes.",
		"raise the limit, then find the clients that use it up", "", "limits.md#limit-reached"},
	DeadLettersBlocked: {LevelWarning, "partition", "whose dead letters cannot be written",
		"No record is lost. Each keeps one of the partition's locks, and the share group stops there once all are taken.",
		"fix the dead-letter topic as the detail says, or unset errors.deadletterqueue.topic.name on the group",
		"cordwood group why GROUP", "share-groups.md#blocked-dead-letters"},
	MirrorSilent: {LevelRisk, "mirror", "without a running copier",
		"Nothing is copied. A failover now would lose what the source has received since the last report.",
		"start cordwood mirror run NAME, or read in its log why it cannot report", "cordwood mirror status", "runbooks.md#silent-copier"},
	MirrorStopped: {LevelRisk, "mirror", "with stopped partitions",
		"These partitions are not copied until an operator decides, and hold back the offsets of their groups.",
		"cordwood mirror status NAME says what to do for each partition", "cordwood mirror status", "migrate.md#stopped-partitions"},
	MirrorProblems: {LevelWarning, "problem", "reported by a mirror's copier",
		"The copier keeps retrying. Until it succeeds, the copy is incomplete.",
		"remove the cause; the copier keeps retrying", "cordwood mirror status", "runbooks.md#copier-problems"},
	MirrorBehind: {LevelWarning, "mirror", "over 5 minutes behind",
		"A failover now would lose the records that are not copied yet.",
		"find the slow topics with cordwood mirror status NAME, and check the copier's --rate, CPU and network",
		"cordwood mirror status", "runbooks.md#mirror-behind"},
	MirrorOffsetsHeld: {LevelWarning, "mirror", "with outdated group offsets",
		"After a failover, consumers would repeat what they have read since.",
		"resolve that partition's stop or lag, or end its open transaction on the source",
		"cordwood mirror status", "runbooks.md#group-offsets-held-back"},
	MirrorStranded: {LevelWarning, "mirror", "whose source received records after promotion",
		"These records are not copied. Move their producers to this cluster.",
		"move the source's remaining producers to this cluster, and produce those records here",
		"cordwood mirror status", "runbooks.md#stranded-offsets"},
	TierUnreadable: {LevelCritical, "tiered partition", "with unreadable records",
		"Consumers that reach these offsets get an error and wait. Newer records are not affected.",
		"find what is missing or corrupt with cordwood tier check --deep", "cordwood tier check", "tiered-storage.md#unreadable-records"},
	TierStoreUnavailable: {LevelWarning, "node", "without the object store",
		"They cannot serve older records of tiered topics, their disks fill, and new replicas wait.",
		"check the store, and that node's network, mount or credentials", "cordwood tier status", "tiered-storage.md#store-unavailable"},
	TierUploadsStalled: {LevelWarning, "tiered partition", "with stalled uploads",
		"Their records stay on the nodes' disks.",
		"cordwood tier status says what blocks each partition", "cordwood tier status", "tiered-storage.md#stalled-uploads"},
	TierStoreAhead: {LevelWarning, "tiered partition", "with unknown records in the store",
		"The cluster was rolled back and lacks these records, or another cluster writes to its store.",
		"stop any copy of this cluster, or save the records with cordwood tier restore; then check again",
		"cordwood tier check", "tiered-storage.md#unreadable-records"},
	TierDeletionPaused: {LevelWarning, "", "Tiered topics delete nothing",
		"The nodes' disks and the object store grow until an operator resumes deletion.",
		"run cordwood tier check, then cordwood tier resume", "cordwood tier check", "tiered-storage.md#after-a-restore-of-the-metadata"},
	RecordsDamaged: {LevelCritical, "damaged range", "without a repair",
		"These replicas cannot serve those offsets. Consumers that reach them on a leader get an error and wait.",
		"keep all replicas and their data, and follow the detail; cordwood topic safety TOPIC counts intact copies",
		"cordwood topic safety TOPIC/PARTITION", "damaged-records.md"},
	RepairAwaitsUpgrade: {LevelWarning, "damaged range", "waiting for the upgrade",
		"These replicas cannot serve those offsets until all nodes are upgraded.",
		"upgrade all nodes, then run cordwood cluster upgrade", "cordwood cluster upgrade", "damaged-records.md#unrepaired-ranges"},
	DiskCorrupting: {LevelWarning, "node", "with recurring corruption",
		"Their disks or memory may be failing.",
		"run cordwood cluster scrub, then replace the disk", "cordwood cluster scrub", "damaged-records.md#corrupting-disk"},
	RaftFilesDamaged: {LevelRisk, "node", "with damaged raft files",
		"They keep running, but may not start again until they are reset.",
		"do not restart several nodes; run cordwood cluster scrub, then reset this node as the runbook describes",
		"cordwood cluster scrub", "damaged-records.md#raft-files"},
	ScrubOverdue: {LevelWarning, "node", "with an overdue scrub",
		"Damage in records that nobody reads stays undetected for longer than the scrub period.",
		"raise storage.scrub_rate or storage.scrub_period, or read in the node's log why the scrub fails",
		"cordwood node info NODE", "damaged-records.md#overdue-scrub"},
}
