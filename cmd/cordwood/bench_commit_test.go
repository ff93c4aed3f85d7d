package main

import (
	"strings"
	"testing"
	"time"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/faultcmd"
	"cordwood/transport/client/clienttest"
)

func TestBenchRejectsWrongFlags(t *testing.T) {
	for _, args := range []string{
		"--rate 0", "--rate fast", "--rate NaN", "--size 0", "--size 1GiB", "--duration 1ms", "--rounds 0", "--duration 1s --rounds 100",
		"--slow-node 3", "--slow-node 3:40ms", "--slow-node x:+40ms", "--slow-node 3:+1h", "--slow-node 3:+-1s", "--rules leader,leader",
		"--rules both", "--durability paper",
	} {
		r := cordwood(t, "127.0.0.1:1", "", append([]string{"bench", "commit"}, strings.Fields(args)...)...)
		if r.code != cli.ExitUsage {
			t.Errorf("%s: %+v", args, r)
		}
	}
	if id, by, err := faultcmd.SlowNode("n3:+40ms"); id != 3 || by != 40*time.Millisecond || err != nil {
		t.Error(id, by, err)
	}
	f := clienttest.ThreeNodes(t) // one alive, one draining, one dead
	if r := cordwood(t, f.Addr, "", "bench", "commit"); r.code != cli.ExitRefused || !strings.Contains(r.err, "nodes alive: 1 of 3") {
		t.Error(r)
	}
}
