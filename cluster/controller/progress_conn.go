package controller

import (
	"net"
	"time"
)

// progressBytes is how much of a raft request must be sent within its timeout.
const progressBytes = 16 << 10

// progressConn renews the deadline of an outgoing raft connection while a request is being sent. Raft sets one deadline for a whole
// exchange and then retries the same entries or snapshot, which on a slow link would never arrive. Like raft without pipelining, it uses
// a connection from one goroutine at a time.
type progressConn struct {
	net.Conn
	timeout time.Duration // not positive without a deadline
}

func (c *progressConn) SetDeadline(t time.Time) error {
	c.timeout = time.Until(t)
	return c.Conn.SetDeadline(t)
}

func (c *progressConn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = c.Conn.Write(b[written:min(len(b), written+progressBytes)])
		written += n
		if err == nil && c.timeout > 0 {
			err = c.Conn.SetDeadline(time.Now().Add(c.timeout))
		}
	}
	return written, err
}
