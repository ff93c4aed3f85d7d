package dev

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/frame"
)

const (
	maxRequestBytes  = 100 << 20 // the nodes' limits.request_max_bytes
	maxResponseBytes = 1 << 30
	maxPending       = 128 // requests of one connection that await their responses
	dialTimeout      = 5 * time.Second
)

// conn relays one client connection to a node.
type conn struct {
	cluster      *Cluster
	client, node net.Conn
	ctx          context.Context
	close        context.CancelFunc // closes both sockets
	pending      chan exchange      // in request order
}

// exchange says how to respond to one request.
type exchange struct {
	request *request            // nil if it could not be decoded
	local   bool                // the node has not received it
	edit    func(kmsg.Response) // may be nil
	drop    *fault              // closes the connection instead of responding; may be nil
}

func (c *Cluster) serveConn(client net.Conn, backend string) {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = client.Close() })
	node, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", backend)
	if err != nil {
		return // the node has just died
	}
	context.AfterFunc(ctx, func() { _ = node.Close() })
	k := &conn{cluster: c, client: client, node: node, ctx: ctx, close: cancel, pending: make(chan exchange, maxPending)}
	responses, nodeClosed := make(chan []byte), make(chan struct{})
	var loops sync.WaitGroup
	loops.Go(k.relayRequests)
	loops.Go(func() {
		defer close(nodeClosed)
		k.readResponses(responses)
	})
	k.relayResponses(responses, nodeClosed)
	cancel()
	loops.Wait()
}

// relayRequests ends with a half-close, so that the node still serves what it has received, including writes with acks=0.
func (k *conn) relayRequests() {
	defer func() { _ = k.node.(*net.TCPConn).CloseWrite() }()
	for in := bufio.NewReader(k.client); ; {
		raw, err := frame.Read(in, maxRequestBytes)
		if err != nil || !k.relayRequest(raw) {
			return
		}
	}
}

// relayRequest applies the fault that fires for a request, if any. It returns false if the connection must end.
func (k *conn) relayRequest(raw []byte) bool {
	q, err := decodeRequest(raw[frame.SizeBytes:], k.cluster.directory.topicName)
	if err != nil {
		return k.send(exchange{}, raw) // the node responds or closes the connection
	}
	x := exchange{request: q}
	if fetch, ok := q.body.(*kmsg.FetchRequest); ok {
		// Decline the fetch session (KIP-227), as a broker with a full cache does: incremental requests omit the partitions to match.
		if fetch.SessionEpoch == 0 {
			fetch.SessionEpoch = -1
			raw = q.encode()
		}
	}
	f := k.cluster.faults.fire(q)
	if f == nil {
		return k.send(x, raw)
	}
	k.cluster.onRequest(k.ctx, f, q)
	switch f.Action {
	case actionClose:
		k.close()
		return false
	case actionDelay:
		k.wait(f)
	case actionDropResponse:
		x.drop = f
	case actionError:
		edit, forward := injectError(q, f.rule)
		x.edit, x.local = edit, !forward
		// With acks=0, Kafka reports an error by closing the connection.
		return k.send(x, q.encode()) && q.expectsResponse()
	}
	return k.send(x, raw)
}

// wait waits for the delay of a fault, unless that is cleared first.
func (k *conn) wait(f *fault) {
	select {
	case <-time.After(f.delay):
	case <-f.cleared:
	case <-k.ctx.Done():
	}
}

func (k *conn) send(x exchange, raw []byte) bool {
	if x.request == nil || x.request.expectsResponse() {
		select {
		case k.pending <- x:
		case <-k.ctx.Done():
			return false
		}
	}
	if x.local {
		return true
	}
	_, err := k.node.Write(raw)
	return err == nil
}

func (k *conn) readResponses(responses chan<- []byte) {
	for in := bufio.NewReader(k.node); ; {
		raw, err := frame.Read(in, maxResponseBytes)
		if err != nil {
			return
		}
		select {
		case responses <- raw:
		case <-k.ctx.Done():
			return
		}
	}
}

func (k *conn) relayResponses(responses <-chan []byte, nodeClosed <-chan struct{}) {
	for {
		var x exchange
		var raw []byte
		select {
		case x = <-k.pending:
		case <-nodeClosed:
			return
		}
		if !x.local {
			select {
			case raw = <-responses:
			case <-nodeClosed:
				return
			}
		}
		if x.drop != nil {
			k.wait(x.drop)
			return // a later response on this connection would be out of order
		}
		raw, err := k.response(x, raw)
		if err != nil {
			k.cluster.event("closing a connection: %v", err)
			return
		}
		if _, err := k.client.Write(raw); err != nil {
			return
		}
	}
}

// response returns the frame for the client, given the node's. There is none from the node if the exchange is local.
func (k *conn) response(x exchange, raw []byte) ([]byte, error) {
	q := x.request
	if q == nil || x.edit == nil && !namesNodes(q.body) {
		return raw, nil
	}
	resp := q.body.ResponseKind()
	if !x.local {
		r := kbin.Reader{Src: raw}
		r.Span(frame.SizeBytes + 4) // and the correlation id
		if resp.IsFlexible() {
			kmsg.SkipTags(&r)
		}
		if err := resp.ReadFrom(r.Src); err != nil {
			return nil, fmt.Errorf("decode the %s response: %w", q.key().Name(), err)
		}
	}
	changed := k.cluster.directory.rewrite(resp, k.client.LocalAddr().(*net.TCPAddr).IP.String())
	if x.edit != nil {
		x.edit(resp)
	} else if !changed {
		return raw, nil
	}
	raw = kbin.AppendInt32(make([]byte, frame.SizeBytes), q.correlation)
	if resp.IsFlexible() {
		raw = append(raw, 0) // no tagged fields in the header
	}
	raw = resp.AppendTo(raw)
	if raw == nil {
		return nil, fmt.Errorf("encode the changed %s response: it has a string above 32,767 bytes", q.key().Name())
	}
	binary.BigEndian.PutUint32(raw, uint32(len(raw)-frame.SizeBytes))
	return raw, nil
}
