package admincmd

import (
	"fmt"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// moveWaitsFor returns what a reassignment needs before it can go on, or "" if the metadata shows no obstacle.
func moveWaitsFor(p *client.Partition, progress []client.Progress) string {
	if !p.Led() {
		return "a leader"
	}
	if len(p.Info.Adding) == 0 { // joint consensus, or a cluster that is not Cordwood
		return ""
	}
	ready := p.ISR
	if p.Info.Rule == metadata.RuleQuorum {
		ready = p.Info.Trusted
	}
	awaited := slices.DeleteFunc(slices.Clone(progress), func(added client.Progress) bool { return slices.Contains(ready, added.ID) })
	for _, added := range awaited {
		switch {
		case slices.Contains(p.Offline, added.ID):
			return fmt.Sprintf("node %d, which is down", added.ID)
		case added.LogEnd < 0:
			return fmt.Sprintf("node %d, for which the leader reports no progress yet", added.ID)
		case added.Paused:
			return fmt.Sprintf("free disk space on node %d", added.ID)
		}
	}
	if i := slices.IndexFunc(awaited, func(added client.Progress) bool { return added.Behind != 0 }); i >= 0 {
		return fmt.Sprintf("node %d to catch up with the producers; if it stays behind, check its link, disk and replication throttles",
			awaited[i].ID)
	}
	lagging := slices.DeleteFunc(slices.Clone(p.Target), func(id int32) bool {
		return !slices.Contains(p.Present(), id) || slices.Contains(p.ISR, id)
	})
	if len(lagging) > 0 {
		return fmt.Sprintf("enough of its target to be in sync; these are not: %s", client.IDList(lagging))
	}
	return ""
}
