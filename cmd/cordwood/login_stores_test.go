package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"testing"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"

	"cordwood/cmd/cordwood/internal/clitest"
)

// javaStores returns the paths of a CA and a key pair in each format. The password of the stores is "store", and that of a JKS key "key".
func javaStores(t *testing.T, caFile, certFile, keyFile string) (trustJKS, trustP12, keyJKS, keyP12 string) {
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	require.NoError(t, err)
	ca := firstCertificate(t, caFile)
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	require.NoError(t, err)
	save := func(data []byte, err error) string {
		require.NoError(t, err)
		return clitest.FileWith(t, "store", data)
	}
	saveJKS := func(s keystore.KeyStore) string {
		var out bytes.Buffer
		err := s.Store(&out, []byte("store"))
		return save(out.Bytes(), err)
	}
	trust, keys := keystore.New(), keystore.New()
	require.NoError(t, trust.SetTrustedCertificateEntry("ca",
		keystore.TrustedCertificateEntry{Certificate: keystore.Certificate{Type: "X.509", Content: ca.Raw}}))
	require.NoError(t, keys.SetPrivateKeyEntry("me",
		keystore.PrivateKeyEntry{PrivateKey: key, CertificateChain: []keystore.Certificate{{Type: "X.509", Content: pair.Leaf.Raw}}},
		[]byte("key")))
	return saveJKS(trust), save(pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{ca}, "store")),
		saveJKS(keys), save(pkcs12.LegacyDES.Encode(pair.PrivateKey, pair.Leaf, []*x509.Certificate{ca}, "store"))
}

func firstCertificate(t *testing.T, file string) *x509.Certificate {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	block, _ := pem.Decode(text)
	c, err := x509.ParseCertificate(block.Bytes)
	require.NoError(t, err)
	return c
}
