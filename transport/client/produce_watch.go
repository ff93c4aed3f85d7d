package client

import (
	"encoding/binary"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// produceWatchConn reports the results in the Produce responses that pass through a connection. kgo hides the errors that it retries, and
// drops the broker's message from the others.
//
// It relies on kgo writing each request in one call. It changes no byte, and ignores what it cannot parse, which kgo reports.
type produceWatchConn struct {
	net.Conn
	report func(partition int32, code int16, message *string)

	mu       sync.Mutex      // kgo writes and reads on different goroutines
	versions map[int32]int16 // of the Produce requests without a response, by correlation id

	unread []byte // the start of the next response; only the reader uses it
}

const (
	frameSizeBytes = 4
	// watchedRequestsMax is above what kgo has in flight. Requests with acks=0 get no response, and would add up.
	watchedRequestsMax = 1024
)

func (c *produceWatchConn) Write(request []byte) (int, error) {
	header := kbin.Reader{Src: request}
	header.Span(frameSizeBytes)
	key, version, correlationID := header.Int16(), header.Int16(), header.Int32()
	if header.Ok() && key == kmsg.Produce.Int16() {
		c.mu.Lock()
		if len(c.versions) >= watchedRequestsMax {
			clear(c.versions)
		}
		c.versions[correlationID] = version
		c.mu.Unlock()
	}
	return c.Conn.Write(request)
}

// Read keeps no more than one response, whose size kgo limits.
func (c *produceWatchConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.unread = append(c.unread, p[:n]...)
	for len(c.unread) >= frameSizeBytes {
		end := frameSizeBytes + int(binary.BigEndian.Uint32(c.unread))
		if len(c.unread) < end {
			break
		}
		c.inspect(c.unread[frameSizeBytes:end])
		c.unread = c.unread[end:]
	}
	return n, err
}

func (c *produceWatchConn) inspect(response []byte) {
	r := kbin.Reader{Src: response}
	correlationID := r.Int32()
	c.mu.Lock()
	version, isProduce := c.versions[correlationID]
	delete(c.versions, correlationID)
	c.mu.Unlock()
	if !isProduce {
		return
	}
	resp := kmsg.ProduceResponse{Version: version}
	if resp.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if !r.Ok() || resp.ReadFrom(r.Src) != nil {
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			c.report(p.Partition, p.ErrorCode, p.ErrorMessage)
		}
	}
}
