package admincmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
	"cordwood/fsm/metadata"
	"cordwood/fsm/promise"
	"cordwood/transport/client"
)

type topicsView struct {
	APIVersion string         `json:"apiVersion"`
	Topics     []client.Topic `json:"topics"`
}

func (v *topicsView) Table(w io.Writer, wide bool) {
	for i := range v.Topics {
		if i > 0 {
			fmt.Fprintln(w)
		}
		writeTopic(w, &v.Topics[i], wide)
	}
}

func writeTopic(w io.Writer, t *client.Topic, wide bool) {
	replicas := 0
	for i := range t.Partitions {
		replicas = max(replicas, len(t.Partitions[i].Present()))
	}
	fmt.Fprintf(w, "TOPIC %s   ID %s   COMMIT %s   MIN ACKS %s   PARTITIONS %d   REPLICAS %d   MIN ISR %s   CLEANUP %s\n",
		t.Name, t.ID, commitText(t.Commit), cli.Dash(t.MinAcks), len(t.Partitions), replicas,
		cli.Dash(t.Configs["min.insync.replicas"]), cli.Dash(t.Configs["cleanup.policy"]))
	fmt.Fprintf(w, "RETENTION %s   DELETION PROTECTION %s   APPEND CONDITIONS %s\n", retentionText(t.Configs),
		valueOrDefault(t.Configs, metadata.SettingDeletionProtection), valueOrDefault(t.Configs, metadata.SettingAppendConditions))
	if t.ReadOnly != "" {
		_, _ = fmt.Fprintln(w, "read-only: "+t.ReadOnly)
	}
	if wide {
		for _, k := range cli.SortedKeys(t.Configs) {
			fmt.Fprintf(w, "  %s=%s\n", k, t.Configs[k])
		}
	}
	fmt.Fprintln(w, "PART\tLEADER\tEPOCH\tREPLICAS\tISR\tSTART\tHW\tLEO\tSTATUS")
	for i := range t.Partitions {
		p := &t.Partitions[i]
		fmt.Fprintf(w, "%d\t%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\n",
			p.Number, cli.NodeName(p.Leader), p.LeaderEpoch, client.IDList(p.Replicas), client.IDList(p.ISR),
			cli.IntOrDash(p.LogStartOffset), cli.IntOrDash(p.HighWatermark), byReplica(p, p.LogEndOffsets), partitionStatus(p))
	}
	writeTiers(w, t)
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if cause := p.WaitsFor(); cause != "" {
			_, _ = fmt.Fprintf(w, "partition %d waits for %s\n", p.Number, cause)
		}
		for _, c := range p.CatchUps {
			_, _ = fmt.Fprintln(w, "catching up: "+c.String())
			if c.ThrottlesWrites() {
				_, _ = fmt.Fprintln(w, "  writes wait for it; lift the throttle with "+c.Command)
			}
		}
		if p.Blocker != nil {
			fmt.Fprintln(w, p.Blocker.Summary(time.Now()))
		}
		for _, node := range slices.Sorted(maps.Keys(p.Uncleanable)) {
			fmt.Fprintf(w, "partition %d cannot be compacted on node %d, and grows there: %s\n", p.Number, node, p.Uncleanable[node])
		}
	}
	for _, name := range cli.SortedKeys(t.NoEffect) {
		fmt.Fprintf(w, "%s=%s has no effect: %s\n", name, t.Configs[name], t.NoEffect[name])
	}
	for _, l := range []struct{ setting, while string }{
		{metadata.SettingLeaderThrottled, "leading"}, {metadata.SettingFollowerThrottled, "following"},
	} {
		if replicas := t.Configs[l.setting]; replicas != "" {
			fmt.Fprintf(w, "throttled while %s (partition:node): %s\n", l.while, replicas)
		}
	}
	if t.AckRaised != nil && *t.AckRaised > 0 {
		fmt.Fprintf(w, "batches whose producer requested less than min.acks=%s, since the current leaders started: %d\n", t.MinAcks, *t.AckRaised)
	}
	if t.Promise != nil {
		writePromise(w, t.Promise)
	}
}

// valueOrDefault is for a config that nodes list only if it is set. It returns a dash if the configs are not known.
func valueOrDefault(values map[string]string, name string) string {
	setting, known := metadata.LookupSetting(name)
	if !known || len(values) == 0 {
		return "-"
	}
	return cmp.Or(values[name], setting.Default)
}

// retentionText returns the limits that are in effect, or a dash if the configs are not known.
func retentionText(values map[string]string) string {
	ms, err := strconv.ParseInt(values[metadata.SettingRetentionMS], 10, 64)
	if err != nil {
		return "-"
	}
	if !slices.Contains(metadata.SplitList(values[metadata.SettingCleanupPolicy]), "delete") {
		return "unlimited"
	}
	var limits []string
	if ms > math.MaxInt64/int64(time.Millisecond) {
		limits = append(limits, fmt.Sprintf("%dms", ms))
	} else if ms >= 0 {
		limits = append(limits, configs.Duration(time.Duration(ms)*time.Millisecond).String())
	}
	if bytes, err := strconv.ParseInt(values[metadata.SettingRetentionBytes], 10, 64); err == nil && bytes >= 0 {
		limits = append(limits, client.Bytes(bytes)+" per partition")
	}
	return cmp.Or(strings.Join(limits, " or "), "unlimited")
}

// writeTiers writes where the records of a tiered topic are.
func writeTiers(w io.Writer, t *client.Topic) {
	if len(t.Partitions) == 0 || t.Partitions[0].Tiers == nil {
		return
	}
	_, _ = fmt.Fprintln(w, "\nPART\tIN THE STORE\tSIZE\tLOCAL START\tONLY IN THE STORE")
	for i := range t.Partitions {
		p := &t.Partitions[i]
		_, _ = fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", p.Number, offsetRange(p.Tiers.LogStart, p.Tiers.RemoteEnd),
			client.Bytes(p.Tiers.RemoteBytes), byReplica(p, p.Tiers.LocalStarts), onlyInStore(p.Tiers))
	}
}

func onlyInStore(t *client.Tiers) string {
	switch {
	case t.OnlyRemoteEnd < 0:
		return "unknown"
	case t.OnlyRemoteEnd > t.RemoteEnd:
		return fmt.Sprintf("%s; %s are in neither tier: run cordwood tier check", offsetRange(t.LogStart, t.RemoteEnd),
			offsetRange(t.RemoteEnd, t.OnlyRemoteEnd))
	}
	return offsetRange(t.LogStart, t.OnlyRemoteEnd)
}

// offsetRange writes [from, end) with its last offset.
func offsetRange(from, end int64) string {
	if end <= from {
		return "none"
	}
	return fmt.Sprintf("%d..%d", from, end-1)
}

func writePromise(w io.Writer, p *promise.Promise) {
	for _, line := range p.Lines() {
		fmt.Fprintln(w, line)
	}
}

func (v *topicsView) Names() []string {
	var out []string
	for _, t := range v.Topics {
		out = append(out, t.Name)
	}
	return out
}

// commitText is rule and durability for a table.
func commitText(c client.Commit) string {
	if c.Rule == "" {
		return "-"
	}
	return c.Rule + ", " + c.Durability
}

// byReplica writes one offset for each replica, in their order.
func byReplica(p *client.Partition, offsets map[int32]int64) string {
	var out []string
	for _, id := range p.Replicas {
		offset, ok := offsets[id]
		if !ok {
			offset = -1
		}
		out = append(out, cli.IntOrDash(offset))
	}
	return strings.Join(out, "/")
}

func partitionStatus(p *client.Partition) string {
	s := "ok"
	switch {
	case p.Leader < 0:
		s = "offline"
	case !p.Led():
		s = "offline, leader does not respond"
	case p.UnderReplicated():
		s = "under-replicated"
	}
	switch p.Transition {
	case "":
		return s
	case client.Reassignment:
		return fmt.Sprintf("%s, moving to %s", s, client.IDList(p.Target))
	}
	return s + ", changing " + p.Transition
}

func newTopicDescribe(a *cli.App) *cobra.Command {
	return a.Shaped(&cobra.Command{Use: "describe NAME...", Aliases: []string{"info"},
		Short:             "Show partitions, settings and guarantees of topics",
		Args:              cli.Takes(1, -1, "one or more topic names"),
		ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.ShowResult(cmd.Context(), &topicsView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				topics, err := c.Describe(ctx, args...)
				if err != nil {
					return nil, err
				}
				return &topicsView{cli.APIVersion, topics}, nil
			})
		}}, &topicsView{})
}
