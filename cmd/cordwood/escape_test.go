package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client"
)

func TestNamesStayTextInEveryOutput(t *testing.T) {
	t.Parallel()
	const name = clitest.HostileName
	node, _ := serveNode(t, "groups: { initial_rebalance_delay: 1ms }\naccess: { mode: report }")
	run := func(command string) result {
		args := strings.Fields(command)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "NAME", name)
		}
		return cordwood(t, node, "", args...)
	}
	run("topic create t").succeeded(t)
	run("produce t --count 1").succeeded(t)
	member, err := kgo.NewClient(kgo.SeedBrokers(node), kgo.ClientID(name), kgo.ConsumerGroup(name), kgo.ConsumeTopics("t"),
		kgo.FetchMaxWait(100*time.Millisecond))
	require.NoError(t, err)
	defer member.Close()
	require.NoError(t, member.PollFetches(t.Context()).Err())
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		run("group set NAME consumer.session.timeout.ms=50000")
		assert.Contains(c, run("audit --resource group:NAME").out, "second line")
	}, 20*time.Second, 100*time.Millisecond)

	for _, command := range []string{
		"group list", "group describe NAME", "group why NAME", "topic users t", "audit", "acl suggest", "group delete NAME --yes",
		"group reset NAME t --to end --yes", "group delete NAME", "acl add --user bob --operation read --group NAME", "acl list",
		"quota set --client-id NAME --write-rate 1MiB", "quota list", "__complete group describe r",
	} {
		all := ""
		for _, format := range []string{"table", "wide", "name", "json", "yaml"} {
			r := run("-o " + format + " " + command)
			all += r.out + r.err
		}
		assert.True(t, strings.Contains(all, "second line"), "%s: %.300q", command, all)
		assert.False(t, strings.ContainsAny(all, "\x1b\t\u009b\u202e\x7f") || strings.Contains(all, "\nsecond"), "%s: %.300q", command, all)
	}
	for _, format := range []string{"json", "yaml"} {
		var v struct{ Groups []client.ListedGroup }
		require.NoError(t, yaml.Unmarshal([]byte(run("group list -o "+format).succeeded(t)), &v))
		require.Equal(t, name, v.Groups[0].Name, "%s keeps the exact name", format)
	}
}
