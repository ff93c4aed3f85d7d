package admincmd

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/transport/certs"
)

func TestLogThatNeverEndsIsCutOff(t *testing.T) {
	t.Parallel()
	r, w := io.Pipe()
	defer func() { _ = w.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_, _ = w.Write([]byte("so far\n"))
		_, _ = w.Write(nil) // returns once the reader has stored the line and reads again
		cancel()
	}()
	text, _, err := readLogTail(ctx, "-", r)
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, "so far\n", string(text))
}

func TestLongLogKeepsItsEnd(t *testing.T) {
	t.Parallel()
	line := strings.Repeat(".", 1023) + "\n"
	whole := strings.Repeat(line, 2*maxTextBytes/len(line)+5) + "last\n"
	path := filepath.Join(t.TempDir(), "long")
	require.NoError(t, os.WriteFile(path, []byte(whole), 0o600))
	for _, name := range []string{path, "-"} {
		text, truncated, err := readLogTail(t.Context(), name, strings.NewReader(whole))
		require.NoError(t, err)
		require.True(t, truncated)
		require.True(t, string(text) == whole[len(whole)-(maxTextBytes-len(line)+len("last\n")):], name)
	}
}

func TestRedactLog(t *testing.T) {
	for in, want := range map[string]string{
		`GET https://bob:a/b@c@registry:8081/x?key=k failed`:   `GET https://[redacted]registry:8081/x?[redacted] failed`,
		`token eyJhbGciOi.eyJzdWIiOi.c2ln expired`:             `token [redacted] expired`,
		`Authorization: Basic YWRtaW46eA==`:                    `Authorization: Basic [redacted]`,
		`required username="a" password="p w\"x";`:             `required username="a" password=[redacted];`,
		`{"clientSecret": "s3", "err":"password=\"a b\" bad"}`: `{"clientSecret": [redacted], "err":"password=[redacted] bad"}`,
		`CORDWOOD_PASSWORD=abc cordwood`:                       `CORDWOOD_PASSWORD=[redacted] cordwood`,
		`my own-password here`:                                 `my [redacted] here`,
		`key="-----BEGIN EC PRIVATE KEY-----\nMHcC\n-----END"`: `key="-----BEGIN EC PRIVATE KEY-----[redacted]`,
		`wrong user name or password: the token has no exp`:    `wrong user name or password: the token has no exp`,
		`cluster.secret_file=/etc/secret`:                      `cluster.secret_file=/etc/secret`,
	} {
		require.Equal(t, want+"\n", string(redactLog([]byte(in+"\n"), "own-password")))
	}
	ca, err := certs.NewAuthority("test", time.Now())
	require.NoError(t, err)
	key, err := ca.Key()
	require.NoError(t, err)
	for _, prefix := range []string{"", "Jan 02 03:04:05 n1 init[7]: "} {
		var log string
		for line := range strings.Lines(string(key)) {
			log += prefix + line
		}
		want := prefix + "-----BEGIN PRIVATE KEY-----\n" + strings.Repeat("[redacted]\n", 3) + prefix + "-----END PRIVATE KEY-----\nnext\n"
		require.Equal(t, want, string(redactLog([]byte(log+"next\n"), "")))
	}
}

func FuzzRedactLog(f *testing.F) {
	f.Add("a://b:c@d?e password=\"", "x\n")
	f.Fuzz(func(t *testing.T, before, after string) {
		const password = "0wn-pa55w0rd"
		require.NotContains(t, string(redactLog([]byte(before+password+after), password)), password)
	})
}
