package transport

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"
)

// With a cluster secret, nodes authenticate each other by challenge-response before the first inter-broker request. It takes two round
// trips, in Kafka framing with a private API key:
//
//	→ key 31000 version 0, correlation id 0, client id null, 32 random bytes C
//	← correlation id 0, 32 random bytes S, HMAC-SHA256(secret, "server" C S)
//	→ key 31000 version 1, correlation id 1, client id null, HMAC-SHA256(secret, "client" S C)
//	← correlation id 1
//
// Each side includes its role in the MAC, which prevents reflection. Later traffic is neither encrypted nor signed. A connection that skips
// the handshake is served as a client. With mutual TLS, certificates replace the handshake.
//
// That order gives anybody who connects a MAC with which to test guesses offline. It is harmless for a random secret, but not for a
// password. So there is a second order, in which the dialer authenticates first, and both use a key that is stretched from the secret:
//
//	→ key 31000 version 0, correlation id 2, client id null, C
//	← correlation id 0, S
//	→ key 31000 version 1, correlation id 1, client id null, HMAC-SHA256(key, "client" S C)
//	← correlation id 1, HMAC-SHA256(key, "server" C S)
//
// The dialer of a password offers it with the correlation id, which earlier releases ignore. The acceptor chooses by the length of its
// first response. After Secret.RequireDialerFirst, an acceptor always chooses it, and a dialer refuses the other order.
const (
	dialerFirstOffer       = 2 // as the correlation id of the first frame
	peerAuthKey      int16 = 31000
	nonceSize              = 32
	peerAuthHeader         = 10 // key, version, correlation id, null client id
	peerAuthTimeout        = 10 * time.Second
)

// ErrSecret means that a peer failed authentication with the cluster secret.
var ErrSecret = errors.New("the peer does not know the cluster's secret: check cluster.secret_file on both nodes")

// errAcceptorFirst means that a peer chose the handshake that this node no longer uses.
var errAcceptorFirst = fmt.Errorf("%w: it uses the handshake of 0.5.0 and earlier, which the cluster's metadata level has ended", ErrSecret)

// challenge is the server's state between the two exchanges.
type challenge struct {
	client, server [nonceSize]byte
	begun          bool
	dialerFirst    bool
}

func isPeerAuth(frame []byte) bool {
	return len(frame) >= 2 && int16(binary.BigEndian.Uint16(frame)) == peerAuthKey
}

// matchSecret returns the secret that produced a MAC, or nil.
func (c *challenge) matchSecret(secrets [][]byte, proof []byte, role string, first, second [nonceSize]byte) []byte {
	for _, s := range secrets {
		if hmac.Equal(proof, c.mac(s, role, first, second)) {
			return s
		}
	}
	return nil
}

func (c *challenge) mac(secret []byte, role string, first, second [nonceSize]byte) []byte {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(role))
	mac.Write(first[:])
	mac.Write(second[:])
	return mac.Sum(nil)
}

// step processes one handshake frame from the dialer and returns the response.
func (c *challenge) step(secret *Secret, frame []byte) (resp []byte, authenticated bool, err error) {
	if len(frame) != peerAuthHeader+nonceSize {
		return nil, false, badFrame("secret", "malformed inter-node authentication frame of %d bytes", len(frame))
	}
	step := binary.BigEndian.Uint16(frame[2:])
	given := [nonceSize]byte(frame[peerAuthHeader:])
	resp = appendResponseHeader(nil, int32(step), false)
	switch {
	case step == 0 && !c.begun:
		c.client, c.begun = given, true
		c.dialerFirst = binary.BigEndian.Uint32(frame[4:]) == dialerFirstOffer || secret.onlyDialerFirst.Load()
		if _, err := rand.Read(c.server[:]); err != nil {
			return nil, false, err
		}
		resp = append(resp, c.server[:]...)
		if !c.dialerFirst {
			resp = append(resp, c.mac(secret.list()[0], "server", c.client, c.server)...)
		}
	case step == 1 && c.begun:
		keys := secret.list()
		if c.dialerFirst {
			keys, err = secret.stretched()
		}
		if err != nil {
			return nil, false, err
		}
		key := c.matchSecret(keys, given[:], "client", c.server, c.client)
		if key == nil {
			return nil, false, badFrame("secret", "a node with another cluster secret")
		}
		if c.dialerFirst {
			resp = append(resp, c.mac(key, "server", c.client, c.server)...)
		}
		authenticated = true
	default:
		return nil, false, badFrame("secret", "inter-node authentication frames out of order")
	}
	binary.BigEndian.PutUint32(resp, uint32(len(resp)-4))
	return resp, authenticated, nil
}

// authenticatePeer is the server side of the handshake. It runs on the reader goroutine.
func (c *conn) authenticatePeer(frame []byte) error {
	secret := c.server.opt.Secret
	switch {
	case !secret.Known():
		return badFrame("secret", "a peer authenticates with a cluster secret, but this node has none configured (cluster.secret_file)")
	case c.server.opt.Nodes != nil && c.info.TLS:
		return badFrame("secret", "a cluster secret from a client with TLS: nodes authenticate by certificate instead")
	case c.challenge == nil:
		c.challenge = &challenge{}
	}
	resp, authenticated, err := c.challenge.step(secret, frame)
	if err != nil {
		return err
	}
	if authenticated {
		c.challenge, c.info.Internal = nil, true
	}
	return c.out.bytes(resp)
}

// Check is the server side of the handshake outside a Server. The caller sets a deadline, and closes conn after an error.
func (s *Secret) Check(conn net.Conn) error {
	if !s.Known() {
		return fmt.Errorf("%w: this node has none", ErrSecret)
	}
	var c challenge
	for authenticated := false; !authenticated; {
		var frame [4 + peerAuthHeader + nonceSize]byte
		if _, err := io.ReadFull(conn, frame[:]); err != nil {
			return err
		}
		if int(binary.BigEndian.Uint32(frame[:])) != len(frame)-4 || !isPeerAuth(frame[4:]) {
			return ErrSecret
		}
		resp, done, err := c.step(s, frame[4:])
		if err != nil {
			return err
		}
		if _, err := conn.Write(resp); err != nil {
			return err
		}
		authenticated = done
	}
	return nil
}

// Prove calls the function Prove with s.
func (s *Secret) Prove(conn net.Conn) error { return Prove(conn, s) }

// Prove is the dialer's side of the handshake. It returns ErrSecret if either side rejects the other.
func Prove(conn net.Conn, secrets *Secret) error {
	_ = conn.SetDeadline(time.Now().Add(peerAuthTimeout))
	defer func() { _ = conn.SetDeadline(time.Time{}) }()
	if !secrets.Known() {
		return fmt.Errorf("%w: this node has none", ErrSecret)
	}
	var c challenge
	if _, err := rand.Read(c.client[:]); err != nil {
		return err
	}
	var correlationID uint32
	if secrets.opt.Password {
		correlationID = dialerFirstOffer
	}
	if err := writeAuthFrame(conn, 0, correlationID, c.client[:]); err != nil {
		return err
	}
	resp, err := readAuthResponse(conn, 0, nonceSize, 2*nonceSize)
	if err != nil {
		return err
	}
	c.server = [nonceSize]byte(resp)
	switch serverMAC := resp[nonceSize:]; {
	case len(serverMAC) == 0:
		return c.proveFirst(conn, secrets)
	case secrets.onlyDialerFirst.Load():
		return errAcceptorFirst
	default:
		return c.proveSecond(conn, secrets, serverMAC)
	}
}

// proveFirst authenticates with the stretched primary secret, then verifies the server's MAC.
func (c *challenge) proveFirst(conn net.Conn, secrets *Secret) error {
	keys, err := secrets.stretched()
	if err != nil {
		return err
	}
	if err := writeAuthFrame(conn, 1, 1, c.mac(keys[0], "client", c.server, c.client)); err != nil {
		return err
	}
	serverMAC, err := readAuthResponse(conn, 1, nonceSize)
	if err == nil && c.matchSecret(keys[:1], serverMAC, "server", c.client, c.server) == nil {
		return ErrSecret
	}
	return err
}

// proveSecond verifies the server's MAC, then authenticates with the same secret.
func (c *challenge) proveSecond(conn net.Conn, secrets *Secret, serverMAC []byte) error {
	secret := c.matchSecret(secrets.list(), serverMAC, "server", c.client, c.server)
	if secret == nil {
		return ErrSecret
	}
	if err := writeAuthFrame(conn, 1, 1, c.mac(secret, "client", c.server, c.client)); err != nil {
		return err
	}
	_, err := readAuthResponse(conn, 1, 0)
	return err
}

func writeAuthFrame(conn net.Conn, step uint16, correlationID uint32, body []byte) error {
	b := binary.BigEndian.AppendUint32(nil, uint32(peerAuthHeader+len(body)))
	b = binary.BigEndian.AppendUint16(b, uint16(peerAuthKey))
	b = binary.BigEndian.AppendUint16(b, step)
	b = binary.BigEndian.AppendUint32(b, correlationID)
	b = append(b, 0xff, 0xff)
	_, err := conn.Write(append(b, body...))
	return err
}

// readAuthResponse returns the body of a handshake response, which must have one of these sizes.
func readAuthResponse(conn net.Conn, step uint32, sizes ...int) ([]byte, error) {
	var header [8]byte // size and correlation id
	if err := readAuthBytes(conn, header[:]); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint32(header[:])) - 4
	if !slices.Contains(sizes, size) || binary.BigEndian.Uint32(header[4:]) != step {
		return nil, ErrSecret
	}
	body := make([]byte, size)
	return body, readAuthBytes(conn, body)
}

func readAuthBytes(conn net.Conn, b []byte) error {
	_, err := io.ReadFull(conn, b)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("no response to inter-node authentication: %w", err)
	case err != nil: // a server rejects a secret by closing the connection
		return fmt.Errorf("%w: %w", ErrSecret, err)
	}
	return nil
}
