package transport

import (
	"bytes"
	"crypto/pbkdf2"
	"crypto/sha256"
	"slices"
	"sync"
	"sync/atomic"
)

// stretchIterations is what each offline guess of a password costs, in rounds of PBKDF2. Changing it changes the protocol.
const stretchIterations = 600_000

// Secret is the shared secret for inter-node authentication. During rotation there are two: the first is used, and both are accepted. A nil
// or empty Secret disables authentication. Safe for concurrent use.
type Secret struct {
	opt             SecretOptions
	current         atomic.Pointer[secretSet]
	onlyDialerFirst atomic.Bool
}

// SecretOptions describe a Secret.
type SecretOptions struct {
	Cluster  string // the cluster's name, which salts the stretched keys
	Password bool   // a person may have chosen the secret, so it can be guessed
}

// secretSet is one version of the secrets.
type secretSet struct {
	plain     [][]byte
	stretched func() ([][]byte, error) // computed once, and only if a handshake needs them
}

// NewSecret makes a Secret with the zero options.
func NewSecret(all ...[]byte) *Secret { return NewSecretWith(SecretOptions{}, all...) }

// NewSecretWith makes a Secret.
func NewSecretWith(opt SecretOptions, all ...[]byte) *Secret {
	s := &Secret{opt: opt}
	s.Set(all)
	return s
}

// Set replaces the secrets and reports whether they changed. Open connections are unaffected.
func (s *Secret) Set(all [][]byte) (changed bool) {
	if old := s.current.Load(); old != nil && slices.EqualFunc(old.plain, all, bytes.Equal) {
		return false
	}
	s.current.Store(&secretSet{plain: all, stretched: sync.OnceValues(func() ([][]byte, error) { return stretch(all, s.opt.Cluster) })})
	return true
}

func stretch(secrets [][]byte, cluster string) (keys [][]byte, err error) {
	for _, secret := range secrets {
		key, err := pbkdf2.Key(sha256.New, string(secret), []byte("cordwood-node-secret:"+cluster), stretchIterations, sha256.Size)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// RequireDialerFirst ends the use of the handshake in which the acceptor authenticates first. Call it when no node needs that any more.
func (s *Secret) RequireDialerFirst() { s.onlyDialerFirst.Store(true) }

// Known reports whether a secret is configured.
func (s *Secret) Known() bool { return len(s.list()) > 0 }

func (s *Secret) list() [][]byte {
	if s == nil || s.current.Load() == nil {
		return nil
	}
	return s.current.Load().plain
}

func (s *Secret) stretched() ([][]byte, error) { return s.current.Load().stretched() }
