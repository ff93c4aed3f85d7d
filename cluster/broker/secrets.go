package broker

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"time"
	"unicode"
	"unicode/utf8"

	"cordwood/configs/textfile"
	"cordwood/transport"
	"cordwood/transport/certs"
)

const (
	maxSecretBytes      = 64 << 10
	secretsPollInterval = 5 * time.Second
	gossipKeyBytes      = 32
)

// readSecret returns the contents of a secret file without surrounding white space; nil without a file.
func readSecret(file string) ([]byte, error) {
	if file == "" {
		return nil, nil
	}
	secret, err := readFile(file, maxSecretBytes)
	if err != nil {
		return nil, err
	}
	secret = bytes.TrimSpace(secret)
	if len(bareSecret(secret)) == 0 {
		return nil, fmt.Errorf("%s is empty", file)
	}
	return secret, nil
}

// bareSecret returns what readSecret would return if the file had no byte order mark.
func bareSecret(secret []byte) []byte { return bytes.TrimSpace(textfile.TrimBOM(secret)) }

var emptyLines = regexp.MustCompile(`[ \t\r]*\n\s*\n\s*`)

// readSecrets is readSecret with rotation: two parts separated by an empty line are the primary secret and a second accepted one.
// Anything else is a single secret, since keys may be binary or span lines (openssl rand -base64 64 writes two).
func readSecrets(file string) ([][]byte, error) {
	secret, err := readSecret(file)
	if secret == nil || err != nil {
		return nil, err
	}
	binary := !utf8.Valid(secret) || bytes.ContainsFunc(secret, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) })
	parts := emptyLines.Split(string(secret), -1)
	if !binary && len(parts) == 2 {
		if slices.ContainsFunc(parts, func(p string) bool { return len(bareSecret([]byte(p))) == 0 }) {
			return nil, fmt.Errorf("one of the two secrets in %s is empty except for a byte order mark: remove the blank lines", file)
		}
		return [][]byte{[]byte(parts[0]), []byte(parts[1])}, nil
	}
	return [][]byte{secret}, nil
}

// gossipKeys returns the gossip encryption keys: those in gossip.secret_file, or keys derived from the cluster secrets.
func (b *Broker) gossipKeys() ([][]byte, error) {
	if file := b.cfg.Gossip.SecretFile; file != "" {
		keys, err := readSecrets(file)
		if err != nil {
			return nil, fmt.Errorf("gossip.secret_file: %w", err)
		}
		// A byte order mark stays only if it completes a valid AES key: a running cluster may use that key.
		if !slices.Contains([]int{16, 24, 32}, len(keys[0])) {
			keys[0] = bareSecret(keys[0])
		}
		return slices.CompactFunc(keys, bytes.Equal), nil
	}
	if !b.cfg.Cluster.TLS.On() {
		return nil, nil
	}
	secrets, err := b.clusterSecrets()
	var keys [][]byte
	for _, s := range secrets {
		key, err := hkdf.Key(sha256.New, s, nil, "cordwood gossip", gossipKeyBytes)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, err
}

func (b *Broker) clusterSecrets() ([][]byte, error) {
	if b.secretIsPassword() {
		return [][]byte{[]byte(b.opt.JAAS.NodeSecret)}, nil
	}
	all, err := readSecrets(b.cfg.Cluster.SecretFile)
	if err != nil {
		return nil, fmt.Errorf("cluster.secret_file: %w", err)
	}
	return withBOMVariants(all), nil
}

// withBOMVariants adds each secret with and without a byte order mark, so that files which differ only in it are equivalent. The first
// secret, which is the one sent, stays as it is in the file: nodes of earlier releases accept no other form.
func withBOMVariants(secrets [][]byte) (all [][]byte) {
	for _, s := range secrets {
		bare := bareSecret(s)
		for _, variant := range [][]byte{s, bare, append([]byte("\uFEFF"), bare...)} {
			if !slices.ContainsFunc(all, func(b []byte) bool { return bytes.Equal(b, variant) }) {
				all = append(all, variant)
			}
		}
	}
	return all
}

// openTrust loads the credentials for inter-node authentication and checks the CAs of external services.
func (b *Broker) openTrust() error {
	if err := b.checkOutboundCAs(); err != nil {
		return err
	}
	secrets, err := b.clusterSecrets()
	if err != nil {
		return err
	}
	b.secret = transport.NewSecretWith(transport.SecretOptions{Cluster: b.cfg.Cluster.Name, Password: b.secretIsPassword()}, secrets...)
	if err := b.recallDialerFirst(); err != nil {
		return err
	}
	t := b.cfg.Cluster.TLS
	if !t.On() {
		return nil
	}
	files := certs.Files{Cert: t.CertFile, Key: t.KeyFile, CA: t.CAFile, Peer: t.PeerName, KeyPassword: t.KeyPasswordFile}
	if b.nodes, err = certs.OpenNodes(files, certs.Mode(t.Mode), readPEM); err != nil {
		return fmt.Errorf("cluster.tls: %w", err)
	}
	b.certs[files] = b.nodes.Store
	return nil
}

// watchSecrets reloads the secrets until ctx ends, keeping the old ones while a file is invalid. It also serves Options.Reload.
func (b *Broker) watchSecrets(ctx context.Context) {
	tick := time.NewTicker(secretsPollInterval)
	defer tick.Stop()
	logged := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-b.opt.Reload:
			b.reloadCertificates()
		}
		changed, err := b.reloadSecrets()
		switch {
		case err != nil && err.Error() != logged:
			logged = err.Error()
			b.log.Warn("the new secret cannot be used: keeping the old one", "err", err)
		case err == nil:
			logged = ""
		}
		if changed {
			b.log.Info("inter-node secrets reloaded")
		}
	}
}

func (b *Broker) reloadSecrets() (changed bool, err error) {
	secrets, err := b.clusterSecrets()
	if err != nil {
		return false, err
	}
	keys, err := b.gossipKeys()
	if err != nil {
		return false, err
	}
	again, err := b.members.SetKeys(keys)
	if err != nil {
		return false, err
	}
	return b.secret.Set(secrets) || again, nil
}
