//go:build integration

package loops

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// sendLarge writes batches of 900 KiB to partition 0. An object holds about eight.
func sendLarge(t *testing.T, e *e2e.Endpoint, topic string, batches int) {
	p := e.ManualClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range batches {
		e2e.SendBatch(t, p, topic, 0, fmt.Sprint(i, "=", strings.Repeat(".", 900<<10)))
	}
}

// killAfterCheckpoint kills a slow backup as soon as it has written a checkpoint.
func killAfterCheckpoint(t *testing.T, e *e2e.Endpoint, dir, flags string) {
	killed := e.Commandf("backup create %s --rate 2MiB %s", dir, flags)
	require.NoError(t, killed.Start())
	e2e.Await(t, 2*time.Minute, "a checkpoint", func() error {
		checkpoints, err := filepath.Glob(dir + "/*/checkpoints/*-????????")
		return errors.Join(err, e2e.Check(len(checkpoints) > 0, checkpoints))
	})
	require.NoError(t, killed.Process.Kill())
	require.Error(t, killed.Wait())
}

// TestPreviousVersionSharesBackups obeys -sample, because each release costs a build.
func TestPreviousVersionSharesBackups(t *testing.T) {
	e2e.OptIn(t, "mixed")
	for _, r := range sampledReleases(t) {
		if r.level >= metadata.ImportLevel {
			t.Run(r.commit, func(t *testing.T) { shareBackups(t, r.build(t)) })
		}
	}
}

func shareBackups(t *testing.T, released string) {
	c, dir, current := e2e.Start(t, 1, harness.Options{}).Endpoint, t.TempDir(), e2e.Binary(t)
	arguments := func(command string, more []string) []string {
		return slices.Concat([]string{"-b", c.Seeds()[0], "backup", command, dir, "-o", "name"}, more)
	}
	run := func(binary, command string, more ...string) []string {
		return strings.Fields(e2e.Exec(t, binary, arguments(command, more)...).Stdout)
	}
	var ids []string
	create := func(binary string, flags ...string) {
		c.Send("t", 1, fmt.Sprint(len(ids)))
		ids = append(ids, run(binary, "create", append(flags, "--topics", "t")...)...)
	}
	restores := 0
	bothRestore := func() {
		for _, binary := range []string{current, released} {
			require.Equal(t, ids, run(binary, "list"))
			require.Equal(t, ids, run(binary, "verify"))
			restores++
			name := fmt.Sprint("copy", restores)
			run(binary, "restore", "--rename", "t="+name)
			require.Equal(t, content(t, c, "t"), content(t, c, name))
		}
	}
	c.CreateUnreplicated("t", 3)
	c.Send("t", 0, "first")
	c.CommitOffset("readers", "t", 1)
	create(released)
	create(released)
	bothRestore()
	create(current)
	create(released)
	bothRestore()
	require.Len(t, e2e.Exec(t, "ls", dir).Stdout, len(ids[0])+1, "all are in one directory")

	sendLarge(t, c, "t", 40)
	killAfterCheckpoint(t, c, dir, "--topics t --full")
	// The ids of two backups that began in the same second are in random order.
	others := slices.DeleteFunc(strings.Fields(e2e.Exec(t, "ls", dir).Stdout), func(name string) bool { return name == ids[0] })
	require.Len(t, others, 1)
	interrupted := others[0]
	for _, binary := range []string{current, released} {
		require.Equal(t, ids, run(binary, "list"))
		for _, command := range []string{"verify", "restore"} {
			require.EqualError(t, exec.Command(binary, arguments(command, []string{interrupted})...).Run(), "exit status 4")
		}
	}
	create(current, "--full")
	require.Equal(t, interrupted, ids[4])
	require.Equal(t, ids[:4], run(current, "prune", "--keep-full", "1"))
	ids = ids[4:]
	require.Empty(t, run(released, "prune", "--keep-full", "1"))
	create(released)
	bothRestore()
}
