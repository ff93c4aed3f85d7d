package faultcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTortureFlagsRepeatARun(t *testing.T) {
	o := tortureOptions{bootstrap: []string{"a:1", "b:2"}, duration: time.Minute, faults: []string{"kill"}, period: time.Second,
		recovery: time.Minute, seed: 7, processes: 3, rate: 10}
	o.commands.Kill, o.commands.Start = "kill 'node' {id}", "start {id}"
	require.Equal(t, `--bootstrap=a:1,b:2 --duration=1m0s --faults=kill --period=1s --recovery=1m0s --seed=7 --clients=3 `+
		`--rate=10 --kill-cmd='kill '\''node'\'' {id}' --start-cmd='start {id}'`, strings.Join(o.flags(), " "))
}

func TestTortureRoundTripIsCheckedAndRepeated(t *testing.T) {
	local := tortureOptions{roundTrip: 70 * time.Millisecond}
	require.NoError(t, local.checkRoundTrip())
	require.Contains(t, local.flags(), "--round-trip=70ms")

	for _, o := range []tortureOptions{{roundTrip: -time.Millisecond}, {roundTrip: 2 * time.Second}} {
		require.ErrorContains(t, o.checkRoundTrip(), "--round-trip must be from 0 to 1s")
	}
	for _, o := range []tortureOptions{{compose: "a.yml"}, {bootstrap: []string{"a:1"}}} {
		o.roundTrip = time.Millisecond
		require.ErrorContains(t, o.checkRoundTrip(), "--round-trip is for local nodes")
	}
}

func TestSmallFetchesAreForLocalNodes(t *testing.T) {
	local := tortureOptions{smallFetches: true}
	require.NoError(t, local.checkSmallFetches())
	require.Contains(t, local.flags(), "--small-fetches")
	for _, o := range []tortureOptions{{bootstrap: []string{"localhost:9092"}}, {compose: "docker-compose.yml"}} {
		require.NoError(t, o.checkSmallFetches())
		o.smallFetches = true
		require.ErrorContains(t, o.checkSmallFetches(), "--small-fetches is for local nodes")
	}
}
