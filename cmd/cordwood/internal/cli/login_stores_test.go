package cli

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAnEmptyAlgorithmAcceptsAnotherHostAndNeverAnotherCA(t *testing.T) {
	server := httptest.NewUnstartedServer(nil) // its certificate is not for the name below
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	trusted := x509.NewCertPool()
	trusted.AddCert(server.Certificate())
	handshake := func(properties ClientProperties, roots *x509.CertPool) error {
		p := &Profile{TLS: true, roots: roots}
		require.NoError(t, properties.applyHostCheck(p))
		cfg, err := (&App{Err: io.Discard}).TLSConfig(p)
		require.NoError(t, err)
		cfg.ServerName = "another.invalid"
		conn, err := tls.Dial("tcp", server.Listener.Addr().String(), cfg)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	require.ErrorAs(t, handshake(ClientProperties{}, trusted), new(x509.HostnameError))
	require.ErrorAs(t, handshake(ClientProperties{endpointIdentification: "HTTPS"}, trusted), new(x509.HostnameError))
	require.NoError(t, handshake(ClientProperties{endpointIdentification: ""}, trusted))
	require.ErrorAs(t, handshake(ClientProperties{endpointIdentification: ""}, x509.NewCertPool()), new(x509.UnknownAuthorityError))
}
