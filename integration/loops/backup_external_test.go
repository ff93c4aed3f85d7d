//go:build integration

package loops

import (
	"errors"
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
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/proc"
	"cordwood/integration/systems"
)

var (
	minioBinary = flag.String("minio", "minio", "path of a MinIO server, for make backup-s3")
	kafkaScript = flag.String("kafka", "", "path of kafka.sh, for make backup-kafka and make mirror-kafka")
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
	process, err := proc.Start(server, "")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, process.Kill()) })
	e2e.Await(t, 2*time.Minute, "MinIO is ready", func() error {
		resp, err := http.Get("http://" + address + "/minio/health/cluster")
		if err != nil {
			return err
		}
		return errors.Join(resp.Body.Close(), e2e.Check(resp.StatusCode == http.StatusOK, resp.Status))
	})
	return "http://" + address
}

func TestBackupToMinIOSurvivesTheCluster(t *testing.T) {
	e2e.OptIn(t, "backup-s3")
	endpoint := startMinIO(t)
	location := func(bucket, secret string) string {
		file := e2e.SecretFile(t, "[default]\naws_access_key_id = cordwood\naws_secret_access_key = "+secret+"\n")
		return fmt.Sprintf("s3://%s/some/a+b=ü/ --s3-endpoint %s --s3-credentials %s", bucket, endpoint, file)
	}
	url := location("backups", minioSecret)
	source := e2e.Start(t, 3, harness.Options{})
	source.CreateTopic("orders", 6, "commit.rule=quorum")
	w := source.StartWriter("orders", "w", 2000)
	require.NoError(t, w.WaitAcked(t.Context(), 1000))

	denied := source.CLIf("backup create %s", location("backups", "a-wrong-secret")).RequireExit(6).Output()
	require.Contains(t, denied, "SignatureDoesNotMatch")
	require.NotContains(t, denied, "a-wrong-secret")
	missing := source.CLIf("backup list %s", location("missing", minioSecret)).RequireExit(1)
	require.Contains(t, missing.Output(), "bucket missing does not exist")

	source.CLIf("backup create %s", url).RequireExit(0) // for prune
	var acked string
	for round, kind := range []string{"full", "incremental", "incremental"} {
		if round == 1 { // a new leader epoch must not invalidate the full backup
			require.NoError(t, source.Kill(source.Leader("orders", 0)))
		}
		require.NoError(t, w.WaitAcked(t.Context(), 2000))
		acked = e2e.AckedSoFar(t, w)
		out := source.CLIf("backup create %s --full=%v", url, kind == "full").RequireExit(0).Output()
		require.Contains(t, out, "created "+kind)
		require.NotContains(t, out, "copied again")
		t.Log(strings.TrimSpace(out))
	}
	require.NoError(t, w.Stop(time.Minute))
	require.NoError(t, source.Kill(source.Answering()...))
	for _, n := range source.Nodes {
		require.NoError(t, os.RemoveAll(n.DataDir()))
	}

	target := e2e.Start(t, 3, harness.Options{})
	require.Contains(t, target.CLIf("backup prune %s --keep-full 1", url).RequireExit(0).Output(), "3 backups kept")
	require.Len(t, strings.Fields(target.CLIf("backup verify %s -q -o name", url).RequireExit(0).Output()), 3)
	t.Log(target.CLIf("backup restore %s", url).RequireExit(0).Output())
	v := target.Verify("orders", acked)
	t.Logf("%+v", v)
	require.Equal(t, "ok", v.Verdict)
	require.Greater(t, v.Acknowledged, 6000)
	require.Equal(t, v.Acknowledged, v.Found)
}

func TestBackupOfKafkaRestoresIntoCordwood(t *testing.T) {
	e2e.OptIn(t, "backup-kafka")
	kafka, dir := startKafka(t, ""), t.TempDir()
	want := backUpTwice(t, e2e.At(t, kafka.Seeds()...), dir)
	target := e2e.Start(t, 3, harness.Options{}).Endpoint
	t.Log(target.CLIf("backup restore %s -r 3", dir).RequireExit(0).Output())
	require.Equal(t, want, content(t, target, backedUpTopics...))
}

// startKafka starts one node of Apache Kafka that compacts soon, with more lines for server.properties.
func startKafka(t *testing.T, properties string) *systems.Kafka {
	return startKafkaVersion(t, "", properties)
}

func startKafkaVersion(t *testing.T, version, properties string) *systems.Kafka {
	kafka := &systems.Kafka{Script: *kafkaScript, Version: version, Dir: t.TempDir(), Nodes: 1, Heap: "400m",
		Properties: "log.cleaner.backoff.ms=100\n" + properties}
	t.Cleanup(func() { require.NoError(t, kafka.Stop()) })
	_, err := kafka.Start(t.Context())
	require.NoError(t, err)
	return kafka
}
