package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"time"

	"cordwood/transport/internal/codec"
)

// ProxiedClient is the client on whose behalf a node has opened a connection, such as a console user. The connection takes on the client's
// identity: inter-broker APIs are rejected on it, and the client's ACLs apply.
type ProxiedClient struct {
	Principal string // such as User:alice; "" if unauthenticated
	Host      string // address of the client
}

// The proxy frame has a private API key, version 0 and correlation id 0, followed by both fields as int16-prefixed strings. The response
// has no body. Older nodes close the connection.
const (
	proxyKey     int16 = 31002
	proxyHeader        = 10 // key, version, correlation id, null client id
	proxyTimeout       = 5 * time.Second
)

// Introduce sends the client's identity on a new connection that has passed inter-node authentication. The caller closes conn after an
// error.
func (a ProxiedClient) Introduce(conn net.Conn) error {
	b := binary.BigEndian.AppendUint32(nil, 0)
	b = binary.BigEndian.AppendUint16(b, uint16(proxyKey))
	b = append(b, 0, 0, 0, 0, 0, 0, 0xff, 0xff)
	for _, s := range []string{a.Principal, a.Host} {
		if len(s) > codec.MaxString {
			return fmt.Errorf("client principal or address too long: %d bytes", len(s))
		}
		b = binary.BigEndian.AppendUint16(b, uint16(len(s)))
		b = append(b, s...)
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	_ = conn.SetDeadline(time.Now().Add(proxyTimeout))
	defer func() { _ = conn.SetDeadline(time.Time{}) }()
	if _, err := conn.Write(b); err != nil {
		return err
	}
	_, err := readAuthResponse(conn, 0, 0)
	var timeout net.Error
	switch {
	case errors.As(err, &timeout) && timeout.Timeout():
		return fmt.Errorf("the node accepts connections but does not respond: %w", err)
	case err != nil:
		return fmt.Errorf("the node rejected a proxied client connection; it may run an older version: %w", err)
	}
	return nil
}

func isProxyFrame(frame []byte) bool {
	return len(frame) >= 2 && int16(binary.BigEndian.Uint16(frame)) == proxyKey
}

// decodeProxiedClient decodes the frame that Introduce sends, without its size prefix.
func decodeProxiedClient(frame []byte) (a ProxiedClient, err error) {
	bad := badFrame("asker", "malformed proxy frame of %d bytes", len(frame))
	if len(frame) < proxyHeader {
		return a, bad
	}
	rest := frame[proxyHeader:]
	for _, s := range []*string{&a.Principal, &a.Host} {
		if len(rest) < 2 || len(rest) < 2+int(binary.BigEndian.Uint16(rest)) {
			return a, bad
		}
		n := 2 + int(binary.BigEndian.Uint16(rest))
		*s, rest = string(rest[2:n]), rest[n:]
	}
	if len(rest) > 0 {
		return a, bad
	}
	return a, nil
}

// assumeClientIdentity irreversibly turns an inter-broker connection into a client connection. It runs on the reader goroutine; others read
// Host and Remote only after classifyPeer has published that the peer is a client.
func (c *conn) assumeClientIdentity(frame []byte) error {
	a, err := decodeProxiedClient(frame)
	switch {
	case err != nil:
		return err
	case !c.info.Internal:
		return badFrame("asker", "only nodes may proxy for a client")
	}
	c.info.Internal, c.info.Host = false, a.Host
	c.info.Remote = &net.TCPAddr{IP: net.ParseIP(a.Host)}
	if a.Principal != "" {
		c.info.Identify(a.Principal)
	}
	resp := appendResponseHeader(nil, 0, false)
	binary.BigEndian.PutUint32(resp, uint32(len(resp)-4))
	return c.out.bytes(resp)
}
