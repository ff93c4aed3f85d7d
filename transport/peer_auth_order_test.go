package transport

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// stretchedOnce spares the tests most of the stretching. It stretches at once: on a busy machine that can outlast a handshake's timeout.
var stretchedOnce = sync.OnceValue(func() *secretSet {
	set := NewSecretWith(SecretOptions{Cluster: "c"}, []byte("admin:admin")).current.Load()
	_, _ = set.stretched() // each handshake gets the error again
	return set
})

// secretOfKind returns the same secret as from a "file", as a "password", or as a password at the level that "requires" the dialer first.
func secretOfKind(kind string) *Secret {
	s := &Secret{opt: SecretOptions{Cluster: "c", Password: kind != "file"}}
	s.current.Store(stretchedOnce())
	if kind == "requires" {
		s.RequireDialerFirst()
	}
	return s
}

// recordedConn keeps what was written. With dropOffer it hides the dialer's offer, which earlier releases ignore.
type recordedConn struct {
	net.Conn
	dropOffer bool
	sent      []byte
}

func (c *recordedConn) Write(b []byte) (int, error) {
	if c.dropOffer && len(c.sent) == 0 {
		binary.BigEndian.PutUint32(b[8:], 0)
	}
	c.sent = append(c.sent, b...)
	return c.Conn.Write(b)
}

func handshake(dialer, acceptor *Secret, dialed *recordedConn) (accepted *recordedConn, dialErr, acceptErr error) {
	accepted = &recordedConn{}
	dialed.Conn, accepted.Conn = net.Pipe()
	var wg sync.WaitGroup
	wg.Go(func() {
		acceptErr = acceptor.Check(accepted)
		_ = accepted.Close()
	})
	dialErr = dialer.Prove(dialed)
	_ = dialed.Close()
	wg.Wait()
	return accepted, dialErr, acceptErr
}

const (
	authFrameSize = 4 + peerAuthHeader + nonceSize
	nonceOnlySize = 8 + nonceSize
)

func TestEveryKindOfSecretAuthenticatesWithEveryOther(t *testing.T) {
	kinds := []string{"file", "password", "requires"}
	for _, dialer := range kinds {
		for _, acceptor := range kinds {
			accepted, dialErr, acceptErr := handshake(secretOfKind(dialer), secretOfKind(acceptor), &recordedConn{})
			require.NoError(t, dialErr, "%s to %s", dialer, acceptor)
			require.NoError(t, acceptErr, "%s to %s", dialer, acceptor)
			dialerFirst := binary.BigEndian.Uint32(accepted.sent) == nonceOnlySize-4
			require.Equal(t, dialer != "file" || acceptor == "requires", dialerFirst, "%s to %s", dialer, acceptor)
		}
	}
}

func TestAcceptorOfAPasswordSendsNoMACToAnUnauthenticatedPeer(t *testing.T) {
	accepted, dialErr, acceptErr := handshake(NewSecret([]byte("a guess")), secretOfKind("requires"), &recordedConn{})
	require.ErrorIs(t, dialErr, ErrSecret)
	require.Error(t, acceptErr)
	require.Len(t, accepted.sent, nonceOnlySize)
}

func TestDialerOfAPasswordFallsBackOnlyUntilItRequiresTheDialerFirst(t *testing.T) {
	_, dialErr, acceptErr := handshake(secretOfKind("password"), secretOfKind("file"), &recordedConn{dropOffer: true})
	require.NoError(t, dialErr)
	require.NoError(t, acceptErr)

	dialed := &recordedConn{dropOffer: true}
	_, dialErr, _ = handshake(secretOfKind("requires"), secretOfKind("file"), dialed)
	require.ErrorIs(t, dialErr, errAcceptorFirst)
	require.Len(t, dialed.sent, authFrameSize, "its nonce alone")
}

// scriptedPeer responds with fixed bytes, whatever it is sent.
type scriptedPeer struct {
	net.Conn
	io.Reader
}

func (p scriptedPeer) Read(b []byte) (int, error) { return p.Reader.Read(b) }
func (scriptedPeer) Write(b []byte) (int, error)  { return len(b), nil }

// FuzzPeerAuth: neither side accepts bytes that cannot depend on its nonce.
func FuzzPeerAuth(f *testing.F) {
	dialed := &recordedConn{}
	accepted, _, _ := handshake(secretOfKind("password"), secretOfKind("password"), dialed)
	f.Add(dialed.sent)
	f.Add(accepted.sent)
	f.Fuzz(func(t *testing.T, replayed []byte) {
		conn, _ := net.Pipe()
		require.Error(t, secretOfKind("password").Prove(scriptedPeer{conn, bytes.NewReader(replayed)}))
		require.Error(t, secretOfKind("password").Check(scriptedPeer{conn, bytes.NewReader(replayed)}))
	})
}
