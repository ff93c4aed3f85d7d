package kfaketest

import (
	"bytes"
	"io"
	"net"
)

// Listen is for kfake.ListenFn. It ends connections that begin with an HTTP request. client.Connect sends one after it has timed out, and
// kfake would take "HEAD" for a size and allocate 1.2 GB.
func Listen(network, address string) (net.Listener, error) {
	l, err := net.Listen(network, address)
	return kafkaListener{l}, err
}

type kafkaListener struct{ net.Listener }

// Accept implements net.Listener.
func (l kafkaListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &kafkaConn{Conn: conn}, err
}

type kafkaConn struct {
	net.Conn
	begun bool
}

// Read implements net.Conn.
func (c *kafkaConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.begun && bytes.HasPrefix(b[:n], []byte("HEAD")) {
		return 0, io.EOF
	}
	c.begun = true
	return n, err
}
