package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
	"cordwood/transport/client/clienttest"
)

func TestHelpGroupsCommandsAndListsGlobalFlagsOnce(t *testing.T) {
	root := newRoot(&app{})
	sections := commandSections(root)
	var additional []string
	for _, c := range sections[len(sections)-1].Commands {
		additional = append(additional, c.Name())
	}
	require.Equal(t, []string{"profile", "version"}, additional, "add a new command to commandGroups")
	help := cordwood(t, "", "", "--help").out
	require.Contains(t, help, "Data Commands:\n  topic ")
	require.Contains(t, help, "--password-file")
	golden(t, "help-topic.txt", cordwood(t, "", "", "topic", "--help").out)
	golden(t, "help-topic-delete.txt", cordwood(t, "", "", "topic", "delete", "--help").out)
}

func TestEveryNounTakesTheStandardVerbs(t *testing.T) {
	root := newRoot(&app{})
	for typed, want := range map[string]string{
		"user create": "user add", "user delete": "user remove", "user describe": "user list", "user alter": "user password",
		"acl create": "acl add", "acl delete": "acl remove", "acl describe": "acl list",
		"quota create": "quota set", "quota alter": "quota set", "quota delete": "quota remove",
		"node delete": "node remove", "node describe": "node info", "group alter": "group set", "cluster alter": "cluster config",
		"fault create": "fault add", "fault delete": "fault clear", "mirror list": "mirror status", "topic delete": "topic delete",
	} {
		cmd, _, err := root.Find(strings.Fields(typed))
		require.NoError(t, err)
		require.Equal(t, want, commandName(cmd), typed)
	}
}

func TestConventionsNameOnlyWhatExists(t *testing.T) {
	a := &app{}
	var known []string
	eachCommand(newRoot(a), func(cmd *cobra.Command) {
		known = append(known, commandName(cmd))
		for _, f := range ownFlags(cmd) {
			known = append(known, "--"+f.Name, commandName(cmd)+" --"+f.Name)
			if f.Name == "yes" {
				require.Same(t, f, cmd.Flags().ShorthandLookup("y"), cmd.CommandPath())
			}
		}
	})
	require.Subset(t, known, slices.Concat(sortedKeys(specialVerbs), sortedKeys(a.flagCompletions())))
}

func TestCompletionOffersNodesAndFlagValues(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	for typed, want := range map[string]string{
		"node drain ":                        "1 2 3",
		"node decommission 1 ":               "",
		"cluster config --node ":             "1 2 3",
		"partition move orders/0 --to 2,":    "2,1 2,3",
		"partition elect orders/":            "orders/0 orders/1",
		"topic list -o ":                     "table wide json yaml name help",
		"produce orders --acks ":             "0 1 all",
		"topic create orders --acks ":        "all isr quorum leader",
		"consume orders --isolation-level r": "read_committed read_uncommitted",
	} {
		r := cordwood(t, f.Addr, "", append([]string{"__complete"}, strings.Split(typed, " ")...)...)
		offered, _, _ := strings.Cut(r.out, ":")
		require.Equal(t, want, strings.Join(strings.Fields(offered), " "), typed)
	}
	require.Contains(t, cordwood(t, f.Addr, "", "__complete", "topic", "alter", "orders", "-c", "").out, "\nretention.ms=\n")
}

func TestConfigsTakeUnits(t *testing.T) {
	for _, c := range []struct{ in, want, hint string }{
		{in: "retention.ms=7d", want: "retention.ms=604800000"},
		{in: "segment.ms=1h30m", want: "segment.ms=5400000"},
		{in: "retention.bytes=2 GiB", want: "retention.bytes=2147483648"},
		{in: "leader.replication.throttled.rate=10MiB/s", want: "leader.replication.throttled.rate=10485760"},
		{in: "retention.ms=-1"}, {in: "retention.ms=1000"}, {in: "compression.type=4x"}, {in: "retention.ms"},
		{in: "retention.ms=7days", hint: "write 500ms, 30s, 5m, 12h or 7d"},
		{in: "retention.ms=1500us", hint: "whole number of milliseconds"},
		{in: "retention.bytes=1GB", hint: "write 1GiB or 1073741824"},
		{in: "retention.bytes=7d", hint: "is not a size"},
	} {
		var notes bytes.Buffer
		if c.want == "" {
			c.want = c.in
		}
		require.Equal(t, []string{c.want}, (&app{err: &notes}).convertUnits([]string{c.in}))
		require.Contains(t, notes.String(), c.hint)
		require.Equal(t, c.hint == "", notes.Len() == 0, c.in)
	}
}

func TestHealthListsInternalTopicsLast(t *testing.T) {
	require.Equal(t, []string{"_mine/0 has no leader", "orders/1 has no leader", "__consumer_offsets/0 has no leader"},
		internalTopicsLast(&client.Reason{Details: []string{"__consumer_offsets/0 has no leader", "_mine/0 has no leader", "orders/1 has no leader"},
			Partitions: []client.TopicPartition{{Topic: "__consumer_offsets"}, {Topic: "_mine"}, {Topic: "orders", Partition: 1}}}))
}

func TestProgressIsPlainLinesWithoutATerminal(t *testing.T) {
	var notes bytes.Buffer
	p := (&app{err: &notes}).newProgress(time.Hour)
	p.update(0.1, "too early")
	p.interval = 0
	p.update(0.5, "half")
	p.clear()
	require.Equal(t, "half\n", notes.String())
}

func TestACopyIsEstimatedOnlyFromEvidence(t *testing.T) {
	for want, p := range map[string]logcopy.Progress{
		"listing":                          {Phase: "listing"},
		"copying: 0%, 0 B":                 {Phase: "copying", Fraction: 0.001, Left: 2 * time.Hour},
		"copying: 25%, 0 B":                {Phase: "copying", Fraction: 0.25, Left: 3 * time.Second},
		"copying: 50%, 0 B, about 9s left": {Phase: "copying", Fraction: 0.5, Left: 9 * time.Second},
	} {
		_, text := copyProgress(p)
		require.Equal(t, want, text)
	}
}
