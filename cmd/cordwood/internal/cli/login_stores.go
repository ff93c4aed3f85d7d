package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"

	"cordwood/cmd/cordwood/internal/kafkafile"
)

// javaStore is a truststore or keystore of a properties file.
type javaStore struct {
	location string
	password string
	pem      bool // else JKS or PKCS#12
}

// takeStore reads the properties that begin with name. A form that is not supported is an error: ignoring a truststore would trust the
// system's CAs instead.
func (c ClientProperties) takeStore(name, inline string) (javaStore, error) {
	format := strings.ToUpper(cmp.Or(c.take(name+".type"), "JKS"))
	s := javaStore{location: c.take(name + ".location"), pem: format == "PEM"}
	if !s.pem {
		s.password = c.take(name + ".password")
	}
	if c[name+"."+inline] != "" {
		return s, fmt.Errorf("%s.%s is not supported: save the PEM text in a file and set %[1]s.location", name, inline)
	}
	if s.location != "" && !s.pem && format != "JKS" && format != "PKCS12" {
		return s, fmt.Errorf("%s.type is %s, but only JKS, PKCS12 and PEM are supported", name, format)
	}
	return s, nil
}

// read returns the content of a JKS or PKCS#12 file.
func (s javaStore) read() ([]byte, error) {
	data, err := os.ReadFile(s.location)
	if err == nil && strings.Contains(string(data), "-----BEGIN ") {
		return nil, errors.New("it is a PEM file: set its type to PEM")
	}
	return data, err
}

func (c ClientProperties) applyTruststore(p *Profile) error {
	s, err := c.takeStore("ssl.truststore", "certificates")
	if err != nil {
		return err
	}
	if s.pem || s.location == "" {
		p.CA = cmp.Or(s.location, c.take("ssl.ca.location"))
		return nil
	}
	data, err := s.read()
	if err == nil {
		p.roots, err = kafkafile.Pool(data, s.password)
	}
	if err != nil {
		return fmt.Errorf("truststore %s: %w", s.location, err)
	}
	return nil
}

func (c ClientProperties) applyKeystore(p *Profile) error {
	s, err := c.takeStore("ssl.keystore", "key")
	if err != nil {
		return err
	}
	if s.pem || s.location == "" {
		p.Cert, p.Key = cmp.Or(s.location, c.take("ssl.certificate.location")), c.take("ssl.key.location")
		return nil
	}
	data, err := s.read()
	p.keyPairs = make([]tls.Certificate, 1)
	if err == nil {
		p.keyPairs[0], err = kafkafile.KeyPair(data, s.password, cmp.Or(p.keyPassword, s.password))
	}
	if err != nil {
		return fmt.Errorf("keystore %s: %w", s.location, err)
	}
	return nil
}

const endpointIdentification = "ssl.endpoint.identification.algorithm"

// applyHostCheck honours Java's empty value and librdkafka's none.
func (c ClientProperties) applyHostCheck(p *Profile) error {
	algorithm, set := c[endpointIdentification]
	delete(c, endpointIdentification)
	switch strings.ToLower(algorithm) {
	case "", "none":
		p.anyHost = set
	case "https":
	default:
		return fmt.Errorf("%s is %q, but must be https or empty", endpointIdentification, algorithm)
	}
	return nil
}

// verifyChainOnly accepts a certificate of a trusted CA, whatever host it names.
func verifyChainOnly(cfg *tls.Config) {
	cfg.InsecureSkipVerify = true // VerifyConnection replaces the default check
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		intermediates := x509.NewCertPool()
		for _, c := range state.PeerCertificates[1:] { // crypto/tls rejects a server without any
			intermediates.AddCert(c)
		}
		_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: cfg.RootCAs, Intermediates: intermediates})
		return err
	}
}
