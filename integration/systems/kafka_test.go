package systems

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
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

// namingProxy forwards nothing. Its addresses name their targets.
type namingProxy struct{}

func (namingProxy) Route(target string) (string, error) { return "to-" + target, nil }

func TestKafkaAdvertisesItsProxies(t *testing.T) {
	k := &Kafka{Script: script(t, `echo "$INTERNAL_ADVERTISED" >"$0.advertised"`), Proxy: namingProxy{}}
	_, err := k.Start(t.Context())
	require.NoError(t, err)
	advertised, err := os.ReadFile(k.Script + ".advertised")
	require.NoError(t, err)
	require.Equal(t, fmt.Sprintf("to-127.0.0.1:%d to-127.0.0.1:%d to-127.0.0.1:%d\n", k.port+3, k.port+13, k.port+23), string(advertised))
}

func TestCordwoodAdvertisesItsProxyOnTheInterBrokerListenerOnly(t *testing.T) {
	o := &Cordwood{Binary: script(t, "exit 1"), Dir: t.TempDir(), Proxy: namingProxy{}}
	_, err := o.Start(t.Context())
	require.ErrorContains(t, err, "ended before it was ready")
	require.NoError(t, o.Stop())
	for _, n := range o.Nodes() {
		config, err := os.ReadFile(n.ConfigFile())
		require.NoError(t, err)
		require.Contains(t, string(config), fmt.Sprintf("internal: { bind: %q, advertise: %q }", n.Internal, "to-"+n.Internal))
		require.Equal(t, 1, strings.Count(string(config), `"to-`))
	}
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
