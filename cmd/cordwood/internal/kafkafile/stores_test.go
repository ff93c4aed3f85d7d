package kafkafile

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"testing"

	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"
)

func TestTruststoreWithoutAPasswordAndWithANegativeSerialNumber(t *testing.T) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(0x7abcdef0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	der[bytes.Index(der, template.SerialNumber.Bytes())] |= 0x80
	ca, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	require.Negative(t, ca.SerialNumber.Sign())
	want := x509.NewCertPool()
	want.AddCert(ca)

	cacerts, err := pkcs12.Passwordless.EncodeTrustStore([]*x509.Certificate{ca}, "")
	require.NoError(t, err)
	for _, password := range []string{"", "changeit"} {
		pool, err := Pool(cacerts, password)
		require.NoError(t, err)
		require.True(t, want.Equal(pool))
	}
	protected, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{ca}, "right")
	require.NoError(t, err)
	_, err = Pool(protected, "wrong")
	require.ErrorIs(t, err, errPassword)
}
