package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
	"cordwood/transport/dialect"
)

// Verdict is the cluster's health assessment.
type Verdict struct {
	Level    string   `json:"level"`
	Headline string   `json:"headline"`
	Means    string   `json:"means"`   // the impact on records
	AtRisk   string   `json:"atRisk"`  // the effect of one more failure; empty if healthy
	Careful  string   `json:"careful"` // warning about nodes that must not be stopped, if any
	Reasons  []Reason `json:"reasons"` // the most urgent first
	Fine     []string `json:"fine"`    // checks that passed
}

// Reason is a health problem.
type Reason struct {
	ID      string   `json:"id"` // as cordwood health names it
	Level   string   `json:"level"`
	Title   string   `json:"title"`
	Since   int64    `json:"since"` // milliseconds; 0: unknown
	Text    []string `json:"text"`
	Steps   []Step   `json:"steps"`
	Details []string `json:"details"` // one per partition, node or check, up to detailsShown
	Runbook string   `json:"runbook,omitempty"`
}

// Step is a remediation step.
type Step struct {
	Text    string `json:"text"`
	Command string `json:"command,omitempty"`
}

const detailsShown = 20

func (p *snapshot) verdict(now *Now) Verdict {
	v := Verdict{Level: levelOK, Reasons: []Reason{}, Fine: []string{}}
	for i := range p.health.Reasons {
		h := &p.health.Reasons[i]
		if r := p.reason(h, now); h.Kind != client.UnderReplicated || len(r.Details) > 0 {
			v.Reasons = append(v.Reasons, r)
		}
	}
	if p.counts.singleISR > 0 {
		v.Reasons = append(v.Reasons, p.singleISRReason())
	}
	if withoutStatus := p.withoutStatus(); len(withoutStatus) > 0 {
		v.Reasons = append(v.Reasons, Reason{ID: client.NodeQuiet, Level: levelWarning, Details: []string{},
			Runbook: client.Runbook(client.NodeQuiet),
			Title:   "No status from " + joinAnd(nodeNames(withoutStatus)),
			Text:    []string{"The node is up, but the request for its disk, clock and replica status timed out."},
			Steps:   []Step{{Text: "Query the node again.", Command: fmt.Sprintf("cordwood node info %d", withoutStatus[0])}},
		})
	}
	for i := range p.health.Warnings {
		if w := &p.health.Warnings[i]; w.Kind != client.DataLossPossible { // that alert would never clear
			v.Reasons = append(v.Reasons, p.reason(w, now))
		}
	}
	slices.SortStableFunc(v.Reasons, func(a, b Reason) int { return severity(b.Level) - severity(a.Level) })
	for _, c := range checks {
		if c.nodeStatus && len(p.nodeStatus) < len(p.view.Nodes) {
			continue // a node's status is missing
		}
		if !slices.ContainsFunc(v.Reasons, func(r Reason) bool { return slices.Contains(c.reasons, r.ID) }) {
			v.Fine = append(v.Fine, c.text)
		}
	}
	if len(v.Reasons) == 0 {
		v.Headline, v.Means = "Nothing is at risk", p.faultTolerance()
		return v
	}
	first := &v.Reasons[0]
	v.Level, v.Headline, v.Means = first.Level, first.Title, strings.Join(first.Text, " ")
	v.AtRisk, v.Careful = p.atRisk(), p.stopWarning()
	return v
}

func severity(level string) int {
	return slices.Index([]string{levelInfo, levelOK, levelWarning, levelRisk, levelCritical}, level)
}

var checks = []struct {
	text       string
	reasons    []string
	nodeStatus bool // requires the status of every node
}{
	{"A controller is active", []string{client.NoController}, false},
	{"All nodes are up", []string{client.NodeDown}, false},
	{"All nodes reach each other", []string{client.NodeUnreachable, client.WritesRejected}, true},
	{"Every partition has a leader", []string{client.Offline, client.TopicsHidden}, false},
	{"No partition is under-replicated", []string{client.UnderReplicated, client.UnderMinISR, reasonSingleISR, client.TopicsHidden}, false},
	{"No replica is damaged", []string{
		client.ReplicaDamaged, client.ReplicaQuarantined, client.RecordsMissing, client.TopicsHidden,
		client.RecordsDamaged, client.RepairAwaitsUpgrade, client.RaftFilesDamaged, client.ScrubOverdue,
	}, true},
	{"Disk space is sufficient", []string{client.DiskFull, client.DiskLow, client.CopyPaused}, true},
	{"File descriptors are sufficient", []string{client.DescriptorsLow}, true},
	{"No clock skew", []string{client.ClocksDiffer}, true},
}

// withoutStatus returns the live nodes that did not respond to the last status request.
func (p *snapshot) withoutStatus() (ids []int32) {
	for i := range p.view.Nodes {
		if n := &p.view.Nodes[i]; n.Up() && p.statusOf(n.ID) == nil {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// faultTolerance describes which failures a healthy cluster tolerates.
func (p *snapshot) faultTolerance() string {
	unreplicated := 0
	for i := range p.view.Topics {
		for j := range p.view.Topics[i].Partitions {
			if len(p.view.Topics[i].Partitions[j].Present()) == 1 {
				unreplicated++
			}
		}
	}
	if len(p.view.Nodes) == 1 {
		return "This is a single-node cluster: records are not replicated."
	}
	text := "Every committed record is on at least two nodes."
	if unreplicated > 0 {
		text = fmt.Sprintf("Every committed record is on at least two nodes, except in %s that %s one replica.",
			plural(unreplicated, "partition"), hasOrHave(unreplicated))
	}
	stuck := map[string]bool{}
	for _, l := range p.stopImpact() {
		for _, d := range l.Refuse {
			if strings.HasPrefix(d.Partition, metadata.MetadataTopic+"/") {
				return text + " One node failure can break the metadata quorum, which stops leader elections."
			}
			stuck[d.Partition] = true
		}
	}
	if len(stuck) > 0 {
		return text + fmt.Sprintf(" One node failure can block writes to %s.", plural(len(stuck), "partition"))
	}
	return text + " The cluster tolerates the failure of any one node."
}

func isOrAre(n int) string {
	if n == 1 {
		return " is "
	}
	return " are "
}

func hasOrHave(n int) string {
	if n == 1 {
		return "has"
	}
	return "have"
}

// plural formats a count with its noun: 1,204 partitions.
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	if stem, ends := strings.CutSuffix(noun, "y"); ends {
		return thousands(int64(n)) + " " + stem + "ies"
	}
	return thousands(int64(n)) + " " + noun + "s"
}

// thousands writes 16,951,174.
func thousands(n int64) string {
	s := fmt.Sprint(n)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// reasonSingleISR exists only in the console: cordwood health counts these partitions as under-replicated.
const reasonSingleISR = "single-copy"

// isSingle reports whether a detail of health is about a partition with one in-sync replica.
func (p *snapshot) isSingle(detail string) bool {
	name, _, _ := strings.Cut(detail, ":")
	at := strings.LastIndex(name, "/")
	if at < 0 {
		return false
	}
	t := p.topic(name[:at])
	n, err := strconv.Atoi(name[at+1:])
	return t != nil && err == nil && n < len(t.Partitions) && hasSingleISR(&t.Partitions[n])
}

// hasSingleISR reports whether an online, replicated partition has an ISR of one.
func hasSingleISR(p *client.Partition) bool {
	return p.Led() && len(p.InSync()) == 1 && len(p.Present()) > 1
}

func (p *snapshot) singleISRReason() Reason {
	r := Reason{ID: reasonSingleISR, Level: levelRisk, Details: []string{}, Runbook: client.Runbook(client.UnderReplicated)}
	var holders []int32
	for i := range p.view.Topics {
		for j := range p.view.Topics[i].Partitions {
			x := &p.view.Topics[i].Partitions[j]
			if !hasSingleISR(x) {
				continue
			}
			holder := x.InSync()[0]
			r.Details = append(r.Details, x.String()+": only "+nodeName(holder)+" is in sync")
			if !slices.Contains(holders, holder) {
				holders = append(holders, holder)
			}
		}
	}
	slices.Sort(holders)
	n, on := len(r.Details), joinAnd(nodeNames(holders))
	r.Title = fmt.Sprintf("%s %s one in-sync replica, on %s", plural(n, "partition"), hasOrHave(n), on)
	r.Text = []string{"If " + on + " fails now, acknowledged records may be lost."}
	r.Steps = []Step{
		{Text: "Do not stop " + on + " until the other replicas rejoin the ISR."},
		{Text: "List the offsets at risk.", Command: "cordwood topic safety " + strings.SplitN(r.Details[0], ":", 2)[0]},
	}
	r.Details = r.Details[:min(n, detailsShown)]
	return r
}

// advice is the explanation and remediation of a health reason.
type advice struct {
	level string
	title func(n int) string
	text  string
	steps []Step
}

func countTitle(noun, what string) func(int) string {
	return func(n int) string { return plural(n, noun) + " " + what }
}

var balanceSteps = []Step{{"Preview the moves.", "cordwood cluster balance --dry-run"}, {"Start them.", "cordwood cluster balance"}}

var mirrorSteps = []Step{{"Show the lag, and what blocks the mirror.", "cordwood mirror status -o wide"}}

var scrubSteps = []Step{{"Before you replace or reset a node, check that the other replicas are intact.", "cordwood cluster scrub"}}

var tierSteps = []Step{{"Show each node's store, and what blocks uploads.", "cordwood tier status"}}

var advices = map[string]advice{
	client.NoController: {levelCritical, func(int) string { return "No active controller" },
		"The metadata quorum has no majority. Current leaders keep serving, but elections, metadata changes and transactions are unavailable.",
		[]Step{{"Start the nodes that are down.", "cordwood cluster info"}}},
	client.Offline: {levelCritical, func(n int) string {
		return plural(n, "partition") + isOrAre(n) + "offline"
	},
		"Produce and fetch requests fail until the nodes that host their replicas return.",
		[]Step{{"Start the nodes that host the replicas.", "cordwood topic list --offline"}}},
	client.RecordsMissing: {levelCritical, countTitle("partition", "may have lost records"),
		"A replica has committed records that its leader lacks. Writes with acks=all are rejected until an operator elects a leader.",
		[]Step{{"Review the details, then elect the replica that has the records.", "cordwood health -o wide"}}},
	client.DataLossPossible: {levelRisk, countTitle("partition", "may have lost records in the last hour"),
		"A new leader was not known to have every committed record, or a transaction with an unknown outcome was aborted.",
		[]Step{{"Find the first affected offsets, and produce those records again if you can.", "cordwood health -o wide"}}},
	client.TopicsHidden: {levelWarning, func(int) string { return "The health of some topics is unknown" },
		"You are not authorized to describe every topic, so this page does not cover the whole cluster.",
		[]Step{{"A super user can grant the permission.", "cordwood acl add --user NAME --operation describe --topic '*'"}}},
	client.UnderMinISR: {levelCritical, countTitle("partition", "below min.insync.replicas"),
		"Writes with acks=all are rejected. Consumers can still read.",
		[]Step{{"Start the nodes that are down, or find out why replicas lag.", "cordwood topic list --under-replicated"}}},
	client.UnderReplicated: {levelWarning, func(n int) string { return plural(n, "partition") + isOrAre(n) + "under-replicated" },
		"Reads and writes continue. Lagging replicas catch up automatically once their nodes are healthy.",
		[]Step{{"List the partitions and their missing replicas.", "cordwood topic list --under-replicated"}}},
	client.TransactionStuck: {levelCritical, countTitle("partition", "blocked by an overdue transaction"),
		"Consumers with read_committed cannot read past it. It ends once its coordinator is available and the partition accepts writes.",
		[]Step{{"Check that every coordinator partition has a leader.", "cordwood topic describe " + metadata.TransactionsTopic},
			{"Find the transaction.", "cordwood txn list"}}},
	client.TransactionOpen: {levelWarning, countTitle("partition", "with a transaction open for over a minute"),
		"Consumers with read_committed wait until it ends. This is normal for a job with a long checkpoint interval.",
		[]Step{{"Find the transaction.", "cordwood txn list"}}},
	client.DeadLettersBlocked: {levelWarning, countTitle("partition", "whose dead letters cannot be written"),
		"No record is lost. Each keeps one of the partition's locks, and the share group stops there once all are taken.",
		[]Step{{"Fix the dead-letter topic as the details say.", "cordwood group why GROUP"}}},
	client.OffsetsNotDurable: {levelWarning, func(int) string { return "Transactions can lose their consumer offsets" },
		"After a power loss or an unclean election, exactly-once applications can process their input twice.",
		[]Step{{"Revert the configs listed in the details.", "cordwood topic describe " + metadata.OffsetsTopic}}},
	client.NodeUnreachable: {levelRisk, countTitle("node", "that other nodes cannot reach"),
		"Followers cannot fetch from them. Other replicas take over their leaderships where that is safe.", nil},
	client.WritesRejected: {levelCritical, func(int) string { return "Leaders reject all writes" },
		"Too few followers fetch from them, so they reject even acks=1. Consumers can still read.", nil},
	client.DiskSlow: {levelWarning, countTitle("node", "with a slow disk"),
		"Writes are slow in partitions that they lead, and under the ISR rule in those that they follow.", nil},
	client.FollowerSlow: {levelWarning, func(int) string { return "Commits wait for slow followers" },
		"Writes with acks=all are delayed, and consumers see records later.", nil},
	client.DiskFull: {levelCritical, countTitle("node", "out of disk space"),
		"Partitions that they lead reject writes.", nil},
	client.DiskLow: {levelWarning, countTitle("node", "low on disk space"),
		"When the disk is full, partitions that they lead reject writes.", nil},
	client.CopyPaused: {levelWarning, countTitle("node", "without disk space for new replicas"),
		"Reassignments to them wait until there is space.", nil},
	client.ReplicaQuarantined: {levelRisk, countTitle("replica", "quarantined"), "They keep their records but stop fetching.", nil},
	client.ReplicaDamaged:     {levelRisk, countTitle("replica", "damaged"), "They are repaired automatically from other replicas.", nil},
	client.DescriptorsLow: {levelWarning, countTitle("node", "low on file descriptors"),
		"At the limit, new connections are refused.", nil},
	client.LimitReached: {levelCritical, countTitle("limit", "reached"), "A node rejects or delays writes.", nil},
	client.LimitNear:    {levelWarning, countTitle("limit", "almost reached"), "At the limit, a node rejects or delays writes.", nil},
	client.ClocksDiffer: {levelWarning, countTitle("node", "with clock skew"),
		"Records may get wrong timestamps. A node whose clock is far from the majority's gives up leadership.", nil},
	client.ClockUnchecked: {levelWarning, countTitle("node", "with an unchecked clock"),
		"Retention and expiry are postponed there, or follow a clock that no other node has confirmed.", nil},
	client.LeaderSkew: {levelWarning, func(int) string { return "Leaders are unevenly distributed" },
		"Some nodes serve more than their share of the clients.", balanceSteps},
	client.DiskSkew: {levelWarning, func(int) string { return "Data is unevenly distributed" },
		"Some nodes will run out of disk space before the others.", balanceSteps},
	client.MirrorSilent: {levelRisk, countTitle("mirror", "without a running copier"),
		"Nothing is copied. A failover now would lose what the source has received since the last report.",
		[]Step{{"Start the copier, or check its log.", "cordwood mirror run NAME"}}},
	client.MirrorStopped: {levelRisk, countTitle("mirror", "with stopped partitions"),
		"These partitions are not copied until an operator decides, and may hold back all group offsets.", mirrorSteps},
	client.MirrorProblems: {levelWarning, countTitle("problem", "reported by a mirror's copier"),
		"The copier keeps retrying. Until it succeeds, the copy is incomplete.", mirrorSteps},
	client.MirrorBehind: {levelWarning, countTitle("mirror", "over 5 minutes behind"),
		"A failover now would lose the records that are not copied yet.", mirrorSteps},
	client.MirrorOffsetsHeld: {levelWarning, countTitle("mirror", "with outdated group offsets"),
		"After a failover, consumers would repeat what they have read since.", mirrorSteps},
	client.MirrorStranded: {levelWarning, countTitle("mirror", "whose source received records after promotion"),
		"These records are not copied. Move their producers to this cluster.", mirrorSteps},
	client.TierUnreadable: {levelCritical, countTitle("tiered partition", "with unreadable records"),
		"Consumers that reach these offsets get an error and wait. Newer records are not affected.",
		[]Step{{"Find what is missing or corrupt.", "cordwood tier check --deep"}}},
	client.TierStoreUnavailable: {levelWarning, countTitle("node", "without the object store"),
		"They cannot serve older records of tiered topics, their disks fill, and new replicas wait.", tierSteps},
	client.TierUploadsStalled: {levelWarning, countTitle("tiered partition", "with stalled uploads"),
		"Their records stay on the nodes' disks.", tierSteps},
	client.TierDeletionPaused: {levelWarning, func(int) string { return "Tiered topics delete nothing" },
		"The nodes' disks and the object store grow until an operator resumes deletion.",
		[]Step{{"Compare the store with the metadata.", "cordwood tier check"}, {"Resume.", "cordwood tier resume"}}},
	client.RecordsDamaged: {levelCritical, countTitle("damaged range", "without a repair"),
		"These replicas cannot serve those offsets. Consumers that reach them on a leader get an error and wait.",
		[]Step{{"Count the intact copies, and follow the details.", "cordwood topic safety TOPIC/PARTITION"}}},
	client.RepairAwaitsUpgrade: {levelWarning, countTitle("damaged range", "waiting for the upgrade"),
		"These replicas cannot serve those offsets until all nodes are upgraded.",
		[]Step{{"Upgrade all nodes, then the metadata level.", "cordwood cluster upgrade"}}},
	client.DiskCorrupting: {levelWarning, countTitle("node", "with recurring corruption"),
		"Their disks or memory may be failing.", scrubSteps},
	client.RaftFilesDamaged: {levelRisk, countTitle("node", "with damaged raft files"),
		"They keep running, but may not start again until they are reset.", scrubSteps},
	client.ScrubOverdue: {levelWarning, countTitle("node", "with an overdue scrub"),
		"Damage in records that nobody reads stays undetected for longer than the scrub period.",
		[]Step{{Text: "Raise storage.scrub_rate, or read in the node's log why the scrub fails."}}},
}

func (p *snapshot) reason(h *client.Reason, now *Now) Reason {
	if h.Kind == client.NodeDown {
		return p.nodeDownReason(now)
	}
	a := advices[h.Kind]
	r := Reason{ID: h.Kind, Level: cmp.Or(a.level, levelWarning), Title: h.Kind, Text: []string{a.text}, Steps: a.steps,
		Runbook: client.Runbook(h.Kind), Details: h.Details[:min(len(h.Details), detailsShown)]}
	count := h.Count
	if h.Kind == client.UnderReplicated { // those with one in-sync replica have a reason of their own
		more := slices.DeleteFunc(slices.Clone(h.Details), p.isSingle)
		count, r.Details = len(more), more[:min(len(more), detailsShown)]
	}
	if a.title != nil {
		r.Title = a.title(count)
	}
	if h.Kind == client.UnderReplicated && p.counts.singleISR > 0 { // the overview's figure is the sum of both reasons
		r.Title = plural(count, "more partition") + isOrAre(count) + "under-replicated"
	}
	if r.Steps == nil {
		r.Steps = []Step{{Text: "Follow the instructions in the details.", Command: "cordwood health"}}
	}
	return r
}

// nodeDownReason covers dead, fenced and draining nodes.
func (p *snapshot) nodeDownReason(now *Now) Reason {
	r := Reason{ID: client.NodeDown, Level: levelCritical, Details: []string{}, Runbook: client.Runbook(client.NodeDown)}
	var dead, fenced, draining []int32
	for i := range p.view.Nodes {
		n := &p.view.Nodes[i]
		switch n.State {
		case dialect.NodeDead:
			dead = append(dead, n.ID)
			r.Since = max(r.Since, now.Lost[n.ID].Milliseconds())
		case dialect.NodeFenced:
			fenced = append(fenced, n.ID)
		case dialect.NodeDraining:
			draining = append(draining, n.ID)
		}
	}
	switch {
	case len(dead) > 0:
		r.Title = joinAnd(nodeNames(dead)) + isOrAre(len(dead)) + "down"
		r.Text = []string{"Not responding. Leadership moves to in-sync replicas where there are any."}
		if p.view.Controller < 0 {
			r.Text = []string{"Not responding. No new leaders can be elected without a controller."}
		}
		r.Steps = []Step{
			{Text: startNode},
			{Text: "If its disk or host is lost, start a replacement with the same node.id and an empty data directory."},
			p.decommissionStep(dead[0]),
		}
	default:
		out := append(fenced, draining...)
		r.Title = joinAnd(nodeNames(out)) + isOrAre(len(out)) + "fenced or draining"
		r.Text = []string{"The node responds, but is starting, shutting down, or missing heartbeats because of a slow disk."}
		r.Steps = []Step{{Text: "If this persists, check the node's log.", Command: fmt.Sprintf("cordwood node info %d",
			out[0])}}
	}
	return r
}

// startNode names no command, because a node does not know what supervises the others.
const startNode = "Start the node's service, container or pod. It catches up automatically."

// decommissionStep shows the command only in a state in which the controller would accept it.
func (p *snapshot) decommissionStep(dead int32) Step {
	live, needed := 0, 0
	for i := range p.view.Nodes {
		if p.view.Nodes[i].Up() {
			live++
		}
		if p.view.Nodes[i].Voter {
			needed++
		}
	}
	for i := range p.view.Topics {
		for j := range p.view.Topics[i].Partitions {
			needed = max(needed, len(p.view.Topics[i].Partitions[j].Present()))
		}
	}
	const goal = "To go on without it, "
	switch {
	case p.view.Controller < 0:
		return Step{Text: goal + "first start enough nodes to elect a controller, then decommission it."}
	case live < needed:
		return Step{Text: goal + fmt.Sprintf("first add a node, since the replicas and voters need %d. Then decommission it.", needed)}
	case p.counts.offline > 0:
		return Step{Text: goal + "first bring the offline partitions back or give up their records, then decommission it."}
	}
	return Step{Text: goal + "decommission it. That moves its replicas to the other nodes.",
		Command: fmt.Sprintf("cordwood node decommission %d", dead)}
}

func (p *snapshot) hasReason(kind string) bool {
	return slices.ContainsFunc(p.health.Reasons, func(r client.Reason) bool { return r.Kind == kind })
}

func awaitsUpgrade(r client.Reason) bool { return r.Kind == client.RepairAwaitsUpgrade }

// atRisk describes the effect of one more failure.
func (p *snapshot) atRisk() string {
	switch n := &p.counts; {
	case p.hasReason(client.RecordsMissing):
		return "Acknowledged records that only one node has. They are kept until an operator elects a leader."
	case n.singleISR > 0:
		return fmt.Sprintf("%s %s one in-sync replica. Another failure may lose acknowledged records.",
			plural(n.singleISR, "partition"), hasOrHave(n.singleISR))
	case n.offline > 0:
		return fmt.Sprintf("The records of %s, if the disks of the nodes that have them are damaged.", plural(n.offline, "partition"))
	case p.hasReason(client.DataLossPossible):
		return "Acknowledged records may already have been lost."
	case p.hasReason(client.RecordsDamaged), slices.ContainsFunc(p.health.Warnings, awaitsUpgrade):
		return "The records of the damaged ranges, which may have one intact copy or none."
	case p.hasReason(client.TierUnreadable):
		return "Older records that only the object store had may already have been lost."
	case p.hasReason(client.TopicsHidden):
		return "Unknown for the topics that are hidden from you."
	case p.hasReason(client.MirrorSilent), p.hasReason(client.MirrorStopped):
		return "Records that a mirror has not copied, if its source fails."
	case p.hasReason(client.TierStoreUnavailable):
		return "Older records that only the object store has, unless it returns."
	case n.underReplicated > 0:
		return "Nothing yet. " + plural(n.underReplicated, "partition") + isOrAre(n.underReplicated) + "under-replicated."
	}
	return "No acknowledged record."
}

// stopWarning names the nodes that must not be stopped now.
func (p *snapshot) stopWarning() string {
	var keep []int32
	for i := range p.view.Nodes {
		if n := &p.view.Nodes[i]; n.Up() && !p.stopImpact()[n.ID].MayBeSpared() {
			keep = append(keep, n.ID)
		}
	}
	if len(keep) == 0 {
		return ""
	}
	return "Until this is resolved, do not stop " + strings.ReplaceAll(joinAnd(nodeNames(keep)), " and ", " or ") + "."
}
