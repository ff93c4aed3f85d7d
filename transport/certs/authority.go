package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"time"
)

// Authority is a CA for development clusters and tests.
type Authority struct {
	PEM  []byte // its own certificate
	cert *x509.Certificate
	key  crypto.PrivateKey
}

// Leaf describes a certificate for a node or a client.
type Leaf struct {
	Subject    pkix.Name
	Hosts      []string // names and IP addresses
	From, Till time.Time
}

// clockSkew is how far the clock of another machine may be behind.
const clockSkew = time.Hour

// NewAuthority generates a self-signed CA.
func NewAuthority(name string, notAfter time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-clockSkew), NotAfter: notAfter,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	a := &Authority{cert: c, key: key}
	if a.PEM, err = a.sign(c, &key.PublicKey); err != nil {
		return nil, err
	}
	block, _ := pem.Decode(a.PEM)
	a.cert, err = x509.ParseCertificate(block.Bytes)
	return a, err
}

// LoadAuthority parses the PEM certificate and the unencrypted private key of an existing CA.
func LoadAuthority(cert, key []byte) (*Authority, error) {
	pair, err := KeyPair(cert, key, nil)
	if err != nil {
		return nil, err
	}
	if !pair.Leaf.IsCA {
		return nil, errors.New("the certificate is not a CA's")
	}
	return &Authority{PEM: cert, cert: pair.Leaf, key: pair.PrivateKey}, nil
}

// NotAfter returns when the CA expires, and with it every certificate that it has issued.
func (a *Authority) NotAfter() time.Time { return a.cert.NotAfter }

// Issue generates a PEM certificate and key, valid for both server and client authentication, as nodes require.
func (a *Authority) Issue(l Leaf) (cert, key []byte, err error) {
	leafKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if l.From.IsZero() {
		l.From = time.Now().Add(-clockSkew)
	}
	c := &x509.Certificate{
		Subject: l.Subject, NotBefore: l.From, NotAfter: l.Till, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, h := range l.Hosts {
		if ip := net.ParseIP(h); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, h)
		}
	}
	if cert, err = a.sign(c, &leafKey.PublicKey); err != nil {
		return nil, nil, err
	}
	key, err = keyPEM(leafKey)
	return cert, key, err
}

// Key returns the CA's own key as PEM.
func (a *Authority) Key() ([]byte, error) { return keyPEM(a.key) }

func keyPEM(key crypto.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

func (a *Authority) sign(c *x509.Certificate, public *ecdsa.PublicKey) ([]byte, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	c.SerialNumber = serial
	der, err := x509.CreateCertificate(rand.Reader, c, a.cert, public, a.key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}
