//go:build integration

package loops

import (
	"encoding/base64"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/proc"
)

var (
	minioBinary = flag.String("minio", "minio", "path of a MinIO server, for make backup-s3")
	weedBinary  = flag.String("weed", "", "path of SeaweedFS, for make backup-s3")
)

const (
	s3Secret = "only-for-this-test"
	s3Domain = "s3.localhost" // for virtual-host addressing
	kmsKey   = "test-key"
)

// s3Server is an S3 service on loopback with the buckets backups and versioned. It contacts nobody.
type s3Server struct {
	*minio.Client
	url string
}

func startMinIO(t *testing.T) s3Server {
	ports, err := harness.FreePorts(1)
	require.NoError(t, err)
	server := exec.Command(*minioBinary, "server", "--quiet", "--address", fmt.Sprint("127.0.0.1:", ports[0]), t.TempDir())
	server.Env = []string{"MINIO_ROOT_USER=cordwood", "MINIO_ROOT_PASSWORD=" + s3Secret, "MINIO_DOMAIN=" + s3Domain,
		"MINIO_KMS_SECRET_KEY=" + kmsKey + ":" + base64.StdEncoding.EncodeToString(make([]byte, 32)),
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off"}
	return startS3Server(t, server, ports[0])
}

func startSeaweedFS(t *testing.T) s3Server {
	if *weedBinary == "" {
		t.Skip("SKIPPED: no SeaweedFS")
	}
	identities := e2e.SecretFile(t, `{"identities": [{"name": "cordwood", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": "cordwood", "secretKey": "`+s3Secret+`"}]}]}`)
	server := exec.Command(*weedBinary, "server", "-dir", t.TempDir(), "-ip=127.0.0.1", "-master.telemetry=false", "-volume.max=100",
		"-master.volumeSizeLimitMB=64", "-s3", "-s3.config", identities, "-s3.domainName", s3Domain, "-s3.port.iceberg=0")
	ports, err := harness.FreePorts(8)
	require.NoError(t, err)
	for i, service := range []string{"s3", "master", "volume", "filer"} {
		server.Args = append(server.Args, fmt.Sprintf("-%s.port=%d", service, ports[i]), fmt.Sprintf("-%s.port.grpc=%d", service, ports[4+i]))
	}
	return startS3Server(t, server, ports[0])
}

func startS3Server(t *testing.T, server *exec.Cmd, port int) s3Server {
	server.Dir = t.TempDir()
	server.Env = append(server.Env, "HOME="+server.Dir, "AWS_EC2_METADATA_DISABLED=true")
	process, err := proc.Start(server, filepath.Join(server.Dir, "log"))
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(process.Tail(10))
		}
		require.NoError(t, process.Kill())
	})
	address := fmt.Sprint("127.0.0.1:", port)
	c, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4("cordwood", s3Secret, ""), Region: "us-east-1"})
	require.NoError(t, err)
	for _, bucket := range []string{"backups", "versioned"} {
		e2e.Await(t, 2*time.Minute, "the bucket is created", func() error { return c.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}) })
	}
	require.NoError(t, c.EnableVersioning(t.Context(), "versioned"))
	return s3Server{c, "http://" + address}
}

func credentialsText(secret string) string {
	return "[default]\naws_access_key_id = cordwood\naws_secret_access_key = " + secret + "\n"
}

// s3Arguments returns the location and the flags of a backup command.
func s3Arguments(t *testing.T, endpoint, path, secret string) string {
	return fmt.Sprintf("s3://%s --s3-endpoint %s --s3-credentials %s", path, endpoint, e2e.SecretFile(t, credentialsText(secret)))
}

// objects lists a prefix of a bucket.
func (s s3Server) objects(t *testing.T, bucket string, opt minio.ListObjectsOptions) (objects []minio.ObjectInfo) {
	opt.Recursive = true
	for o := range s.ListObjectsIter(t.Context(), bucket, opt) {
		require.NoError(t, o.Err)
		objects = append(objects, o)
	}
	return objects
}

func TestBackupToS3(t *testing.T) {
	e2e.OptIn(t, "backup-s3")
	for name, start := range map[string]func(*testing.T) s3Server{"MinIO": startMinIO, "SeaweedFS": startSeaweedFS} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			t.Run("SurvivesTheCluster", s.survivesTheCluster)
			t.Run("Prune", func(t *testing.T) { s.prune(t, "backups") })
			t.Run("PruneVersioned", func(t *testing.T) { s.prune(t, "versioned") })
			t.Run("EncryptedAtAVirtualHost", s.encryptedAtAVirtualHost)
		})
	}
}

func (s s3Server) prune(t *testing.T, bucket string) {
	c, url := e2e.Start(t, 1, harness.Options{}), s3Arguments(t, s.url, bucket+"/pruned", s3Secret)
	c.CreateUnreplicated("t", 3)
	var ids []string
	for _, full := range []bool{true, false, true, false} {
		c.Send("t", 0, fmt.Sprint(len(ids)))
		ids = append(ids, strings.TrimSpace(c.CLIf("backup create %s --full=%v -o name", url, full).RequireExit(0).Stdout))
	}
	require.Equal(t, ids[:2], strings.Fields(c.CLIf("backup prune %s --keep-full 1 -o name", url).RequireExit(0).Stdout))
	verified := c.CLIf("backup verify %s -o name", url).RequireExit(0)
	require.Equal(t, ids[2:], strings.Fields(verified.Stdout))
	require.NotContains(t, verified.Stderr, ids[0], "the pruned directory counts as incomplete")
	c.CLIf("backup restore %s --rename t=copy", url).RequireExit(0)
	require.Equal(t, content(t, c.Endpoint, "t"), content(t, c.Endpoint, "copy"))

	var left int64
	for _, o := range s.objects(t, bucket, minio.ListObjectsOptions{Prefix: "pruned/" + ids[0], WithVersions: true}) {
		left += o.Size
	}
	require.Equal(t, bucket == "versioned", left > 0, "only a lifecycle rule frees old versions")
}

func (s s3Server) encryptedAtAVirtualHost(t *testing.T) {
	c := e2e.Start(t, 1, harness.Options{})
	c.Env = []string{"HTTP_PROXY=" + s.url, "NO_PROXY=", "no_proxy="} // as its own proxy, the server needs no name resolution
	c.CreateUnreplicated("t", 3)
	c.Send("t", 0, "a")
	c.Send("t", 1, "b")
	modes := map[string]string{"AES256": ""}
	if strings.Contains(t.Name(), "MinIO") { // SeaweedFS needs an external key service
		modes["aws:kms"] = "--s3-kms-key " + kmsKey
	}
	for mode, flags := range modes {
		name := strings.TrimPrefix(mode, "aws:")
		url := s3Arguments(t, "http://"+s3Domain, "backups/"+name, s3Secret) + " --s3-addressing virtual-host"
		c.CLIf("backup create %s --topics t --s3-encryption %s %s", url, mode, flags).RequireExit(0)
		objects := s.objects(t, "backups", minio.ListObjectsOptions{Prefix: name + "/"})
		require.Len(t, objects, 2)
		for _, o := range objects {
			info, err := s.StatObject(t.Context(), "backups", o.Key, minio.StatObjectOptions{})
			require.NoError(t, err)
			require.Equal(t, mode, info.Metadata.Get("X-Amz-Server-Side-Encryption"))
		}
		c.CLIf("backup verify %s", url).RequireExit(0)
		c.CLIf("backup restore %s --rename t=%s", url, name).RequireExit(0)
		require.Equal(t, content(t, c.Endpoint, "t"), content(t, c.Endpoint, name))
	}
}

func (s s3Server) survivesTheCluster(t *testing.T) {
	location := func(bucket, secret string) string { return s3Arguments(t, s.url, bucket+"/some/a+b=ü/", secret) }
	url := location("backups", s3Secret)
	source := e2e.Start(t, 3, harness.Options{})
	source.CreateTopic("orders", 6, "commit.rule=quorum")
	w := source.StartWriter("orders", "w", 2000)
	require.NoError(t, w.WaitAcked(t.Context(), 1000))

	denied := source.CLIf("backup create %s", location("backups", "a-wrong-secret")).RequireExit(6).Output()
	require.Contains(t, denied, "SignatureDoesNotMatch")
	require.NotContains(t, denied, "a-wrong-secret")
	missing := source.CLIf("backup list %s", location("missing", s3Secret)).RequireExit(1)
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
