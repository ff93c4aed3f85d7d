//go:build integration

package dev

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/e2e"
	"cordwood/integration/load"
)

func TestDevRunsTwentyInstancesAtOnce(t *testing.T) {
	e2e.Exclusive(t, "it starts twenty clusters, which would starve the others")
	tmp := t.TempDir()
	var all []*instance
	for range 20 {
		all = append(all, launch(t, tmp))
	}
	addresses := map[string]bool{}
	for i, d := range all {
		d.awaitReady(t)
		addresses[d.Brokers[0]], addresses[strings.TrimPrefix(d.URL, "http://")] = true, true
		c := d.client(t, "t", kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
		mustSend(t, c, fmt.Sprint(i))
		requireLog(t, c, "t", []string{fmt.Sprint(i)})
		c.Close()
	}
	require.Len(t, addresses, 40)
	for _, d := range all {
		require.Zero(t, d.stop(syscall.SIGTERM))
	}
	files, err := os.ReadDir(tmp)
	require.NoError(t, err)
	pids, err := load.ProcessesNaming(tmp)
	require.NoError(t, err)
	require.Empty(t, files)
	require.Empty(t, pids)
}

func TestDevRunsACommand(t *testing.T) {
	e2e.Parallel(t)
	script := `echo hello | "$0" produce t -q >/dev/null && "$0" consume t --count 1 -q && "$0" fault list -o name &&
		test "$KAFKA_BOOTSTRAP_SERVERS" = "$CORDWOOD_BROKERS" && exit 42`
	d := startInstance(t, "--topic", "t", "--", "sh", "-c", script, e2e.Binary(t))
	out, err := io.ReadAll(d.out)
	require.NoError(t, err)
	require.Equal(t, 42, d.wait())
	require.Contains(t, string(out), "hello")
	requireNothingLeft(t, d.tmp)

	d = startInstance(t, "--", filepath.Join(d.tmp, "missing"))
	require.Equal(t, 127, d.wait())
	requireNothingLeft(t, d.tmp)
}

// The command has a child of its own, and the only node is paused, so that it cannot notice the end of its parent.
func TestDevLeavesNothingAfterASignal(t *testing.T) {
	e2e.Parallel(t)
	for signal, code := range map[syscall.Signal]int{syscall.SIGKILL: -1, syscall.SIGTERM: 7} {
		tmp := t.TempDir()
		script := `trap "exit 7" TERM; sh -c 'trap "" TERM; echo started; while :; do sleep 1; done' "$0" & wait`
		d := launch(t, tmp, "--topic", "t", "--", "sh", "-c", script, tmp).awaitReady(t)
		_, err := d.out.ReadString('\n')
		require.NoError(t, err)
		d.fault(t, "add pause-leader --topic t --duration 1h")
		require.Equal(t, code, d.stop(signal))
		requireNothingLeft(t, tmp)
	}
}

// The command sends SIGHUP to dev and to itself.
func TestDevIgnoresAHangupUnderNohup(t *testing.T) {
	e2e.Parallel(t)
	cmd := exec.CommandContext(limited(t), "nohup", e2e.Binary(t), "dev", "--", "sh", "-c", `kill -HUP $PPID $$ && "$0" fault list`,
		e2e.Binary(t))
	cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
}

func TestDevKeepsADirectory(t *testing.T) {
	e2e.Parallel(t)
	for _, nodes := range []string{"1", "3"} {
		t.Run(nodes, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), `a "kept" \dir`)
			var want []string
			for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, syscall.SIGKILL} {
				d := startInstance(t, "--dir", dir, "--nodes", nodes, "--topic", "t:1")
				c := d.client(t, "t", kgo.ConsumeTopics("t"))
				want = append(want, signal.String())
				mustSend(t, c, signal.String())
				requireLog(t, c, "t", want)
				offsets, err := kadm.NewClient(c).FetchOffsets(limited(t), "g") // creates the topic
				require.NoError(t, errors.Join(err, offsets.Error()))
				topics, err := kadm.NewClient(c).ListTopicsWithInternal(limited(t), "__consumer_offsets")
				require.NoError(t, err)
				require.Equal(t, nodes, fmt.Sprint(len(topics["__consumer_offsets"].Partitions)), "topics.internal_partitions")
				c.Close()
				out, _ := d.cli(t, "dev", "--port", "0", "--dir", dir, "--nodes", nodes, "--", "true")
				require.Contains(t, out, "another cordwood dev")
				d.stop(signal)
				require.Eventually(t, func() bool {
					pids, err := load.ProcessesNaming(dir)
					return err == nil && len(pids) == 0
				}, maxWait, 20*time.Millisecond)
			}
		})
	}
}

func TestDevInAContainer(t *testing.T) {
	e2e.Parallel(t)
	d := startInstance(t, "--bind", "0.0.0.0")
	require.NotEmpty(t, d.Token)
	advertise := func(token string) int {
		req, err := http.NewRequest(http.MethodPut, d.URL+"/v1/advertised", strings.NewReader(`{"addresses":["mapped.invalid:32768"]}`))
		require.NoError(t, err)
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	advertised := func() string {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(limited(t), d.client(t, "t").SeedBrokers()[0])
		require.NoError(t, err)
		return fmt.Sprintf("%s:%d", resp.Brokers[0].Host, resp.Brokers[0].Port)
	}
	require.Equal(t, http.StatusUnauthorized, advertise(""))
	require.Equal(t, d.Brokers[0], advertised())
	require.Equal(t, http.StatusOK, advertise(d.Token))
	require.Equal(t, "mapped.invalid:32768", advertised())
	out, code := d.cli(t, "health", "--local", "--set", "http.bind="+strings.TrimPrefix(d.URL, "http://"))
	require.Zero(t, code, "the image's health check: %s", out)
}

// A correct client must get every record exactly once and in order, through faults of both kinds.
func TestDevChaosIsRecoverable(t *testing.T) {
	e2e.Parallel(t)
	d := startInstance(t, "--nodes", "3", "--chaos", "--seed", "2", "--topic", "t")
	c := d.client(t, "t", kgo.ConsumeTopics("t"), kgo.AlwaysRetryEOF())
	var want []string
	for began := time.Now(); time.Since(began) < 2*chaosNodeQuiet; time.Sleep(10 * time.Millisecond) {
		want = append(want, fmt.Sprint(len(want)))
		mustSend(t, c, want[len(want)-1])
	}
	requireLog(t, c, "t", want)
	c.Close()
	require.Zero(t, d.stop(syscall.SIGTERM))
	for _, line := range []string{"chaos with seed 2", "Produce from client", "healed: "} {
		require.Contains(t, d.stderr.String(), line)
	}
	requireNothingLeft(t, d.tmp)
}
