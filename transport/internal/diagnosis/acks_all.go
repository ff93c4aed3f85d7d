package diagnosis

import (
	"fmt"
	"slices"

	"cordwood/transport/dialect"
)

// acksAllVerdicts holds, by node, what leaders report about writes with acks=all. Only a leader knows which of its followers keep up, and
// its report comes from the check that rejects the writes. Silent nodes, earlier releases and Apache Kafka are absent.
type acksAllVerdicts map[int32]*dialect.AcksAllFacts

func verdictsOf(facts []NodeFacts) acksAllVerdicts {
	verdicts := acksAllVerdicts{}
	for i := range facts {
		if reported := facts[i].Writes.AcksAll; reported != nil {
			verdicts[facts[i].Node] = reported
		}
	}
	return verdicts
}

// listed reports whether the partition's leader names it as rejecting.
func (v acksAllVerdicts) listed(p *Partition) bool {
	report := v[p.Leader]
	return report != nil && slices.Contains(report.Rejecting[p.Topic], p.Number)
}

// accepted reports whether the partition's leader is known to accept acks=all. Without a controller, a leader may count on a dead member
// of the ISR, and append writes that can only time out. That is no acceptance.
func (v acksAllVerdicts) accepted(p *Partition) bool {
	report := v[p.Leader]
	complete := report != nil && report.Unlisted == 0
	return complete && !v.listed(p) && len(p.InSync()) == len(p.ISR)
}

// tooFewReplicas says why a partition with a leader lacks the replicas to acknowledge acks=all, or returns "". Where the leader's verdict
// is unknown, it is estimated from the metadata. minISR is as for underMinISR.
func (v acksAllVerdicts) tooFewReplicas(p *Partition, minISR int) string {
	if v.accepted(p) {
		return ""
	}
	if estimate := p.underMinISR(minISR); estimate != "" {
		return estimate
	}
	if v.listed(p) && len(p.Info.Missing) == 0 { // missing records have a reason of their own
		return fmt.Sprintf("%s: too few replicas keep up with leader %d, which rejects acks=all", p, p.Leader)
	}
	return ""
}

// addUnlisted adds the partitions that leaders only count. estimated is, by leader, how many of those the reason already has.
func (v acksAllVerdicts) addUnlisted(r *Reason, nodes []Node, estimated map[int32]int) {
	for _, n := range nodes {
		report := v[n.ID]
		if report == nil || report.Unlisted <= estimated[n.ID] {
			continue
		}
		more := report.Unlisted - estimated[n.ID]
		r.Count += more
		partitions := Plural(int64(more), "more partition", "more partitions")
		r.Details = append(r.Details, fmt.Sprintf("node %d rejects acks=all in %s", n.ID, partitions))
	}
}
