package main

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
)

func TestCreateIfNotExistsLeavesAnExistingTopicAlone(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "")
	cordwood(t, node, "", "topic", "create", "old", "-p", "2").succeeded(t)
	require.Equal(t, cli.ExitExists, cordwood(t, node, "", "topic", "create", "old").code)

	out := cordwood(t, node, "", "topic", "create", "old", "-p", "5", "--if-not-exists").succeeded(t)
	require.Equal(t, "TOPIC  STATUS\nold    exists\n", out)
	out = cordwood(t, node, "", "topic", "create", "old", "new", "--acks", "quorum", "--if-not-exists").succeeded(t)
	require.Regexp(t, `(?m)^old +exists +- +- +- +-$`, out)
	require.Regexp(t, `(?m)^new +created +quorum`, out)
	require.Equal(t, cli.ExitPartial, cordwood(t, node, "", "topic", "create", "old", "no/name", "--if-not-exists").code)

	require.Equal(t, "TOPIC  PARTITIONS  REPLICAS  UNDER-REPLICATED  OFFLINE  COMMIT\n"+
		"new    1           1         0                 0        quorum\n"+
		"old    2           1         0                 0        isr\n", cordwood(t, node, "", "topic", "list").succeeded(t))
}

func TestProduceCreatesAMissingTopicOnlyOnRequest(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "")
	require.Equal(t, cli.ExitNotFound, cordwood(t, node, "a\n", "produce", "t").code)
	require.Empty(t, cordwood(t, node, "", "topic", "list", "-o", "name").succeeded(t))

	var producers sync.WaitGroup
	for range 3 {
		producers.Go(func() {
			r := cordwood(t, node, "a\n", "produce", "t", "--create")
			assert.Equal(t, cli.ExitDone, r.code, r.err)
		})
	}
	producers.Wait()
	cordwood(t, node, "b\n", "produce", "t", "--create").succeeded(t)
	require.Equal(t, "a\na\na\nb\n", cordwood(t, node, "", "consume", "t", "--exit", "-f", `%v\n`).succeeded(t))
	require.Contains(t, cordwood(t, node, "a\n", "produce", "no/name", "--create").err, "INVALID_TOPIC_EXCEPTION")
}
