package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/fsm/metadata"
)

func TestProduceWarnsOfMisreadInputAndSendsWhatTheTopicAccepts(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "")
	cordwood(t, node, "", "topic", "create", "t", "large", "-p", "1", "-c", "max.message.bytes=2000000").succeeded(t)
	for _, c := range []struct {
		in, flag, warning string
		count             int
	}{
		{strings.Repeat(`{"value":"a","timestamp":1700000000}`+"\n", 2), "--input=json", "milliseconds, not seconds", 1},
		{`{"value":"a\r","timestamp":1700000000000}` + "\n" + `{"value":"b"}`, "--input=json", "warning", 0},
		{"a:1\rb:2\r", "-K:", "carriage return", 1},
		{"a\rb\r", "--input=lines", "carriage return", 1},
		{"a:1\r\nb:2\r\n", "-K:", "warning", 0},
	} {
		r := cordwood(t, node, c.in, "produce", "t", c.flag)
		r.succeeded(t)
		require.Equal(t, c.count, strings.Count(r.err, c.warning), "%q: %s", c.in, r.err)
	}

	around := func(size int) string { return "a\n" + strings.Repeat("x", size) + "\nbb\n" }
	cordwood(t, node, around(1_500_000), "produce", "large").succeeded(t)
	cordwood(t, node, around(3_000_000), "produce", "large", "--compression", "gzip").succeeded(t)
	require.Equal(t, 8, cordwood(t, node, around(3_000_000), "produce", "large").code)
	require.Equal(t, "1 1500000 2 1 3000000 2 1 2 ", cordwood(t, node, "", "consume", "large", "-e", "-f", "%S ").succeeded(t))
}

func TestConsumeUsesOnlyTheDeliveriesThatItPrints(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "topics: { internal_partitions: 1 }")
	cordwood(t, node, "", "topic", "create", "jobs", "-p", "1").succeeded(t)
	cordwood(t, node, "", "group", "set", "workers", "share.delivery.count.limit=2").succeeded(t)
	cordwood(t, node, strings.Repeat("early\n", 501)+"a\nb\n", "produce", "jobs").succeeded(t)
	consume := func(flags string) string {
		return cordwood(t, node, "", strings.Fields("consume jobs --share-group workers "+flags)...).succeeded(t)
	}
	require.Equal(t, strings.Repeat("early\n", 501), consume("-n 501")) // takes two fetches
	require.Equal(t, "a\nb\n", consume("--acknowledge release -e"))
	require.Equal(t, "a\nb\n", consume("--peek"))
	require.Equal(t, "a\nb\n", consume("-e"))
	require.Empty(t, consume("--peek"))
}

func TestHelpHidesOnlyGlobalFlags(t *testing.T) {
	help := cordwood(t, "", "", "backup", "create", "--help").succeeded(t)
	require.Contains(t, help, "--s3-region string")
	require.NotContains(t, help, "--password-file")
}

func TestConfigImportKnowsEveryBrokerConfig(t *testing.T) {
	for _, s := range metadata.BrokerSettings() {
		onlyOurs := strings.Contains(s.Name, "_") || s.Name == "log.level" || s.Name == metadata.SettingLeaderRacks
		if onlyOurs || s.Name == "replica.alter.log.dirs.io.max.bytes.per.second" { // a node has one directory
			continue
		}
		file := clitest.FileWith(t, "server.properties", []byte("node.id=1\n"+s.Name+"=1\n"))
		require.NotContains(t, cordwood(t, "", "", "config", "import", file).err, "no counterpart")
	}
}
