package main

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/integration/harness"
	"cordwood/transport/client"
)

const (
	credentialsDir = "testdata/credentials/"
	passwordBOM    = credentialsDir + "password-bom.txt"
)

// serveListener starts a node with one more listener, and returns its address and that of a plaintext listener.
func serveListener(t *testing.T, settings, listener string) (address, plaintext string) {
	t.Helper()
	ports, err := harness.FreePorts(1)
	require.NoError(t, err)
	address = fmt.Sprintf("localhost:%d", ports[0])
	plaintext, _ = serveNode(t, settings, fmt.Sprintf("more: { bind: %q, advertise: %[1]q, %s }", address, listener))
	return address, plaintext
}

func TestCredentialFilesWithBOM(t *testing.T) {
	t.Parallel()
	keys, token := signedToken(t, "admin")
	idp := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, keys) }))
	defer idp.Close()
	ca := clitest.FileWith(t, "ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: idp.Certificate().Raw}))
	sasl, plaintext := serveListener(t, fmt.Sprintf("cluster: { secret_file: %ssecret-bom.txt }\n"+
		"access: { first_user_file: %[1]sfirst-user-bom.txt, tokens: { keys: %q, ca_file: %q, issuer: idp, audience: cordwood } }",
		credentialsDir, idp.URL, ca), "login: { mechanisms: [SCRAM-SHA-512, OAUTHBEARER], without_tls: true }")
	require.Equal(t, cli.ExitDone, cordwood(t, plaintext, "", "user", "add", "new", "--new-password-file", passwordBOM).code)
	require.Equal(t, cli.ExitDone, cordwood(t, plaintext, "", "user", "add", "old", "--new-password-file", passwordBOM).code)
	c, err := client.Connect(t.Context(), client.Options{Seeds: []string{plaintext}, Timeout: 20 * time.Second})
	require.NoError(t, err)
	defer c.Close()
	require.NoError(t, c.SetPassword(t.Context(), "old", "\uFEFFexample-password"))

	plain, tokenFile := clitest.FileWith(t, "plain", []byte("example-password")),
		clitest.FileWith(t, "token", []byte("\uFEFF\r\n"+token+" \r\n"))
	for name, args := range map[string][]string{
		"first user":             {"--user", "admin", "--password-file", plain},
		"new password":           {"--user", "new", "--password-file", plain},
		"password":               {"--user", "admin", "--password-file", passwordBOM},
		"stored with BOM":        {"--user", "old", "--password-file", passwordBOM},
		"token and a private CA": {"--mechanism", "OAUTHBEARER", "--password-file", tokenFile},
	} {
		t.Run(name, func(t *testing.T) {
			r := cordwood(t, sasl, "", append(args, "user", "list")...)
			require.Equal(t, cli.ExitDone, r.code, r.err)
			require.NotContains(t, r.err, string(client.WrongPassword))
		})
	}
	require.Equal(t, cli.ExitUnauthorised, cordwood(t, sasl, "", "--user", "nobody", "--password-file", passwordBOM, "user", "list").code)
	require.Contains(t, cordwood(t, plaintext, "", "--ca", credentialsDir+"ca-bom.pem", "user", "list").err, string(client.NoTLS))
}

func TestSPIFFECertificateWithAnEncryptedKey(t *testing.T) {
	t.Parallel()
	const cert, key = "../../transport/certs/testdata/pkcs8/cert.pem", "../../transport/certs/testdata/pkcs8/aes256-sha256.pem"
	mutual, _ := serveListener(t, "cluster: { secret_file: "+credentialsDir+"secret-bom.txt }\n"+
		`access: { mode: enforce, super_users: ["User:spiffe://example.org/billing"] }`,
		fmt.Sprintf("tls: { cert_file: %s, client_ca_file: %[1]s, key_file: %s, key_password_file: %s, client_auth: required }",
			cert, key, passwordBOM))
	args := []string{"user", "list", "--ca", cert, "--cert", cert, "--key", key}
	require.Contains(t, cordwood(t, mutual, "", args...).err, "--key-password-file")
	properties := clitest.FileWith(t, "client.properties", []byte("security.protocol=SSL\nssl.key.password=example-password\n"))
	cordwood(t, mutual, "", append(args, "--command-config", properties)...).succeeded(t)
	r := cordwood(t, mutual, "", append(args, "--key-password-file", passwordBOM)...)
	require.Equal(t, cli.ExitDone, r.code, r.err)
}

// The system's roots are loaded once, so the test needs a process of its own.
func TestHasRootCertificatesWhereTheSystemHasNone(t *testing.T) {
	if os.Getenv("SSL_CERT_FILE") == os.DevNull {
		roots, err := x509.SystemCertPool()
		require.NoError(t, err)
		require.False(t, roots.Equal(x509.NewCertPool()))
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", t.Name())
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+os.DevNull, "SSL_CERT_DIR="+t.TempDir())
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
