package systems

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// script writes a stand-in for kafka.sh.
func script(t *testing.T, body string) string {
	file := filepath.Join(t.TempDir(), "kafka.sh")
	require.NoError(t, os.WriteFile(file, []byte("#!/bin/sh\n"+body+"\n"), 0o700))
	return file
}

func TestKafkaCallsTheScriptWithItsOptions(t *testing.T) {
	k := &Kafka{Script: script(t, `echo "$HEAP $*" >>"$0.calls"`), Dir: "dir", Nodes: 1, Heap: "400m"}
	seeds := k.Seeds()
	_, err := k.Start(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{fmt.Sprint("127.0.0.1:", k.port)}, seeds, "known before the start")
	require.NoError(t, k.Kill(1))
	require.NoError(t, k.Stop())
	require.NoError(t, k.Stop())
	require.NoError(t, k.Revive(t.Context(), 1))
	require.NoError(t, k.Stop())
	calls, err := os.ReadFile(k.Script + ".calls")
	require.NoError(t, err)
	require.Equal(t, fmt.Sprintf(`400m install
400m start dir 1 %d
400m node kill dir 1
400m stop dir
400m node start dir 1
400m stop dir
`, k.port), string(calls))
}

func TestKafkaClustersShareNoPort(t *testing.T) {
	addresses := map[string]bool{}
	for range 5 {
		var k Kafka
		for _, address := range append(k.Seeds(), k.TLSSeeds()...) {
			addresses[address] = true
		}
	}
	require.Len(t, addresses, 5*3*2)
}

func TestKafkaStartNamesTheCause(t *testing.T) {
	_, err := (&Kafka{Nodes: 2}).Start(t.Context())
	require.EqualError(t, err, "kafka.sh runs 1 or 3 nodes, not 2")
	_, err = (&Kafka{Script: script(t, "echo no Maven >&2; exit 1")}).Start(t.Context())
	require.ErrorContains(t, err, "install: exit status 1: no Maven")
}
