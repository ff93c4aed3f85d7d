//go:build integration

package loops

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
)

var (
	minioBinary = flag.String("minio", "", "path of a MinIO server, for make backup-s3")
	kafkaScript = flag.String("kafka", "", "path of kafka.sh, for make backup-kafka")
)

const minioSecret = "only-for-this-test"

// startMinIO starts a server on loopback with the bucket backups, and returns its URL.
func startMinIO(t *testing.T) string {
	ports, err := harness.FreePorts(1)
	require.NoError(t, err)
	data, address := t.TempDir(), fmt.Sprint("127.0.0.1:", ports[0])
	require.NoError(t, os.Mkdir(filepath.Join(data, "backups"), 0o700))
	server := exec.Command(*minioBinary, "server", "--quiet", "--address", address, data)
	server.Env = []string{"HOME=" + t.TempDir(), "MINIO_ROOT_USER=cordwood", "MINIO_ROOT_PASSWORD=" + minioSecret,
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off"} // it contacts nobody
	require.NoError(t, server.Start())
	t.Cleanup(func() {
		require.NoError(t, server.Process.Kill())
		_ = server.Wait() // it was killed
	})
	eventually(t, 2*time.Minute, "MinIO is ready", func() bool {
		resp, err := http.Get("http://" + address + "/minio/health/cluster")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	return "http://" + address
}

func TestBackupToMinIOSurvivesTheCluster(t *testing.T) {
	if *minioBinary == "" {
		t.Skip("run by make backup-s3")
	}
	endpoint := startMinIO(t)
	location := func(bucket, secret string) string {
		file := secretFile(t, "[default]\naws_access_key_id = cordwood\naws_secret_access_key = "+secret+"\n")
		return fmt.Sprintf("s3://%s/some/a+b=ü/ --s3-endpoint %s --s3-credentials %s", bucket, endpoint, file)
	}
	url := location("backups", minioSecret)
	source := start(t, 3, harness.Options{})
	topic(t, source, "orders", 6, "commit.rule=quorum")
	w := write(t, source, "orders", "w", 2000)
	require.NoError(t, w.WaitAcked(t.Context(), 1000))

	denied := cli(t, source.Bootstrap(), 6, "backup create %s", location("backups", "a-wrong-secret"))
	require.Contains(t, denied, "SignatureDoesNotMatch")
	require.NotContains(t, denied, "a-wrong-secret")
	require.Contains(t, cli(t, source.Bootstrap(), 1, "backup list %s", location("missing", minioSecret)), "bucket missing does not exist")

	cli(t, source.Bootstrap(), 0, "backup create %s", url) // for prune
	var acked string
	for round, kind := range []string{"full", "incremental", "incremental"} {
		if round == 1 { // a new leader epoch must not invalidate the full backup
			require.NoError(t, source.Kill(source.Node(describe(t, source, "orders")[0].Leader)))
		}
		require.NoError(t, w.WaitAcked(t.Context(), 2000))
		acked = flushed(t, w)
		out := cli(t, responsiveAddrs(source), 0, "backup create %s --full=%v", url, kind == "full")
		require.Contains(t, out, "created "+kind)
		require.NotContains(t, out, "copied again")
		t.Log(strings.TrimSpace(out))
	}
	require.NoError(t, w.Stop(time.Minute))
	require.NoError(t, source.Kill(source.Answering()...))
	for _, n := range source.Nodes {
		require.NoError(t, os.RemoveAll(n.DataDir()))
	}

	target := start(t, 3, harness.Options{})
	require.Contains(t, cli(t, target.Bootstrap(), 0, "backup prune %s --keep-full 1", url), "3 backups kept")
	require.Len(t, strings.Fields(cli(t, target.Bootstrap(), 0, "backup verify %s -q -o name", url)), 3)
	t.Log(cli(t, target.Bootstrap(), 0, "backup restore %s", url))
	v := verify(t, target, "orders", acked)
	t.Logf("%+v", v)
	require.Equal(t, "ok", v.Verdict)
	require.Greater(t, v.Acknowledged, 6000)
	require.Equal(t, v.Acknowledged, v.Found)
}

func TestBackupOfKafkaRestoresIntoCordwood(t *testing.T) {
	if *kafkaScript == "" {
		t.Skip("run by make backup-kafka")
	}
	var port int
	eventually(t, time.Minute, "two adjacent free ports", func() bool {
		ports, err := harness.FreePorts(1)
		require.NoError(t, err)
		port = ports[0]
		return harness.PortsFree(port + 1)
	})
	data, dir := t.TempDir(), t.TempDir()
	script := func(args ...string) {
		cmd := exec.Command(*kafkaScript, args...)
		cmd.Env = append(os.Environ(), "HEAP=400m", "EXTRA=log.cleaner.backoff.ms=100")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	t.Cleanup(func() { script("stop", data) })
	script("start", data, "1", fmt.Sprint(port))
	want := backUpTwice(t, []string{fmt.Sprint("127.0.0.1:", port)}, dir)
	target := start(t, 3, harness.Options{}).Bootstrap()
	t.Log(cli(t, target, 0, "backup restore %s -r 3", dir))
	require.Equal(t, want, content(t, target, backedUpTopics...))
}
