package kafkafile

import (
	"bytes"
	"crypto"
	"crypto/sha1" //nolint:gosec // the format prescribes it
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

var (
	jksMagic = []byte{0xfe, 0xed, 0xfe, 0xed}

	errPassword = errors.New("the password is wrong, or the file is damaged")
)

// Pool returns the certificates of a truststore. As in Java, a JKS file needs no password.
func Pool(data []byte, password string) (*x509.CertPool, error) {
	read := pkcs12Certificates
	if bytes.HasPrefix(data, jksMagic) {
		read = jksCertificates
	}
	certificates, err := read(data, password)
	if err != nil {
		return nil, err
	}
	if len(certificates) == 0 {
		return nil, errors.New("it holds no certificate")
	}
	pool := x509.NewCertPool()
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return pool, nil
}

// KeyPair returns the one private key of a keystore, with its chain. A PKCS#12 file must use the same password for both.
func KeyPair(data []byte, password, keyPassword string) (tls.Certificate, error) {
	if bytes.HasPrefix(data, jksMagic) {
		return jksKeyPair(data, password, keyPassword)
	}
	key, first, others, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		return tls.Certificate{}, pkcs12Error(err)
	}
	return pair(key, append([]*x509.Certificate{first}, others...))
}

// pair puts the key's certificate first. A PKCS#12 file may list trusted certificates before it.
func pair(key any, certificates []*x509.Certificate) (tls.Certificate, error) {
	type publicKey interface{ Equal(crypto.PublicKey) bool }
	signer, ok := key.(crypto.Signer)
	leaf := slices.IndexFunc(certificates, func(c *x509.Certificate) bool {
		public, canCompare := c.PublicKey.(publicKey)
		return ok && canCompare && public.Equal(signer.Public())
	})
	if leaf < 0 {
		return tls.Certificate{}, errors.New("no certificate belongs to its private key")
	}
	result := tls.Certificate{PrivateKey: key, Leaf: certificates[leaf]}
	for _, c := range slices.Concat(certificates[leaf:], certificates[:leaf]) {
		result.Certificate = append(result.Certificate, c.Raw)
	}
	return result, nil
}

// pkcs12Certificates also accepts a keystore, which often serves as the truststore too.
func pkcs12Certificates(data []byte, password string) ([]*x509.Certificate, error) {
	certificates, err := pkcs12.DecodeTrustStore(data, password)
	if err != nil && strings.Contains(err.Error(), "no MAC in data") { // Java's own cacerts has none, and opens with any password
		certificates, err = pkcs12.DecodeTrustStore(data, "")
	}
	if err == nil {
		return certificates, nil
	}
	if _, first, others, keyErr := pkcs12.DecodeChain(data, password); keyErr == nil {
		return append(others, first), nil
	}
	return nil, pkcs12Error(err)
}

func pkcs12Error(err error) error {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) || errors.Is(err, pkcs12.ErrDecryption) {
		return errPassword
	}
	return fmt.Errorf("it cannot be read as JKS or PKCS#12: %w", err)
}

// loadJKS checks the file's digest before the library trusts the sizes in it. Without a password Java skips that check, which the library
// cannot, so it then gets a digest that matches.
func loadJKS(data []byte, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases())
	content := data[:max(0, len(data)-sha1.Size)]
	latin1, err := jksPassword(password)
	if err != nil {
		return store, err
	}
	var salt []byte
	for _, b := range latin1 {
		salt = append(salt, 0, b)
	}
	digest := sha1.Sum(slices.Concat(salt, []byte("Mighty Aphrodite"), content)) //nolint:gosec // see the import
	if password != "" && !bytes.HasSuffix(data, digest[:]) {
		return store, errPassword
	}
	if err := store.Load(bytes.NewReader(slices.Concat(content, digest[:])), latin1); err != nil {
		return store, fmt.Errorf("it cannot be read as JKS: %w", err)
	}
	return store, nil
}

// jksPassword encodes a password for the library, which takes each byte for one of Java's characters.
func jksPassword(password string) (latin1 []byte, err error) {
	for _, r := range password {
		if r > unicode.MaxLatin1 {
			return nil, errors.New("a JKS password with characters beyond Latin-1 is not supported")
		}
		latin1 = append(latin1, byte(r))
	}
	return latin1, nil
}

// jksCertificates returns the trusted certificates, and that of each private key.
func jksCertificates(data []byte, password string) ([]*x509.Certificate, error) {
	store, err := loadJKS(data, password)
	if err != nil {
		return nil, err
	}
	var all []keystore.Certificate
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			all = append(all, entry.Certificate)
		} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil {
			all = append(all, chain[:min(1, len(chain))]...)
		}
	}
	return parseCertificates(all)
}

func jksKeyPair(data []byte, password, keyPassword string) (tls.Certificate, error) {
	store, err := loadJKS(data, password)
	if err != nil {
		return tls.Certificate{}, err
	}
	aliases := slices.DeleteFunc(store.Aliases(), func(alias string) bool { return !store.IsPrivateKeyEntry(alias) })
	if len(aliases) != 1 {
		return tls.Certificate{}, fmt.Errorf("it must hold one private key, and holds %d", len(aliases))
	}
	latin1, err := jksPassword(keyPassword)
	if err != nil {
		return tls.Certificate{}, err
	}
	entry, err := store.GetPrivateKeyEntry(aliases[0], latin1)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("the password of its private key is wrong: %w", err)
	}
	key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	chain, err := parseCertificates(entry.CertificateChain)
	if err != nil {
		return tls.Certificate{}, err
	}
	return pair(key, chain)
}

func parseCertificates(entries []keystore.Certificate) (certificates []*x509.Certificate, err error) {
	for _, entry := range entries {
		c, err := x509.ParseCertificate(entry.Content)
		if err != nil {
			return nil, err
		}
		certificates = append(certificates, c)
	}
	return certificates, nil
}
