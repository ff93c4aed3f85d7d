package copycmd

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/backup"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/cmd/cordwood/internal/kfaketest"
	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/store"
)

// signedWith checks the payload of AWS_MSK_IAM, a presigned request in AWS's Signature Version 4.
func signedWith(secret string, payload []byte) bool {
	var fields map[string]string
	if json.Unmarshal(payload, &fields) != nil || fields["x-amz-security-token"] != "session" {
		return false
	}
	query := url.Values{"Action": {"kafka-cluster:Connect"}}
	for _, name := range []string{"Algorithm", "Credential", "Date", "Expires", "Security-Token", "SignedHeaders"} {
		query.Set("X-Amz-"+name, fields["x-amz-"+strings.ToLower(name)])
	}
	request := fmt.Appendf(nil, "GET\n/\n%s\nhost:%s\n\nhost\n%x", query.Encode(), fields["host"], sha256.Sum256(nil))
	_, scope, _ := strings.Cut(fields["x-amz-credential"], "/")
	signed := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", fields["x-amz-date"], scope, sha256.Sum256(request))
	key := []byte("AWS4" + secret)
	for _, part := range append(strings.Split(scope, "/"), signed) {
		mac := hmac.New(sha256.New, key)
		_, _ = io.WriteString(mac, part)
		key = mac.Sum(nil)
	}
	return hex.EncodeToString(key) == fields["x-amz-signature"]
}

func TestSourceOnAmazonMSKGetsASignedRequest(t *testing.T) {
	t.Setenv("AWS_REGION", "here") // franz-go reads it
	msk, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(3, "t"), kfake.ListenFn(kfaketest.Listen))
	require.NoError(t, err)
	defer msk.Close()
	var connects atomic.Int64
	msk.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		msk.KeepControl()
		switch req := r.(type) {
		case *kmsg.SASLHandshakeRequest:
			return &kmsg.SASLHandshakeResponse{Version: req.Version, SupportedMechanisms: []string{"AWS_MSK_IAM"}}, nil, true
		case *kmsg.SASLAuthenticateRequest:
			resp := &kmsg.SASLAuthenticateResponse{Version: req.Version, SASLAuthBytes: []byte(`{"version":"2020_10_22"}`)}
			if !signedWith("right", req.SASLAuthBytes) {
				resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("[1]: Access denied")
			} else if connects.Add(1)%2 == 1 {
				resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("[2]: Too many connects")
			}
			return resp, nil, true
		}
		return nil, nil, false
	})
	from := &sourceFlags{commandConfig: clitest.FileWith(t, "msk.properties",
		[]byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=AWS_MSK_IAM\nbootstrap.servers="+msk.ListenAddrs()[0]))}
	connect := func(secret string) error {
		a := &cli.App{Err: io.Discard, Timeout: time.Minute,
			Environ: []string{"AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=" + secret, "AWS_SESSION_TOKEN=session"}}
		source, err := connectSource(t.Context(), a, from, "")
		if err == nil {
			source.Close()
		}
		return err
	}
	require.NoError(t, connect("right"))
	require.ErrorIs(t, connect("wrong"), kerr.SaslAuthenticationFailed)
	require.ErrorContains(t, connect(""), "AWS_MSK_IAM: set AWS_ACCESS_KEY_ID")
	require.ErrorContains(t, connect("wrong"), "it does not accept the AWS identity: [1]: Access denied")

	// Static keys come from the file alone: no service is asked for them.
	keys := func(secret string) []byte {
		return []byte("aws_access_key_id=id\naws_session_token=session\naws_secret_access_key=" + secret)
	}
	file := clitest.FileWith(t, "credentials", keys("old"))
	a := &cli.App{Err: io.Discard, Timeout: time.Minute, Environ: []string{"AWS_SHARED_CREDENTIALS_FILE=" + file}}
	a.Login.CommandConfig = from.commandConfig
	_, err = a.Connect(t.Context())
	require.ErrorContains(t, err, "Access denied")
	require.NoError(t, os.WriteFile(file, keys("right"), 0o600))
	c, err := a.Connect(t.Context())
	require.NoError(t, err)
	defer c.Close()

	dir, err := store.Open(t.TempDir(), store.Options{Timeout: time.Minute})
	require.NoError(t, err)
	job := &backup.Job{Store: dir, Parallel: 1, Meter: new(logcopy.Meter)}
	_, err = job.Create(t.Context(), logcopy.NewConn(c, time.Minute), backup.CreateOptions{})
	require.NoError(t, err, "every other connection is throttled")
}
