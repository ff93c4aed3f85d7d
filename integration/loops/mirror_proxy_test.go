//go:build integration

package loops

import (
	endian "encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"cordwood/integration/internal/frame"
)

// interceptor handles a request in a kafkaProxy. forward returns the node's response, or nil if the node is down. A nil result closes
// the connection. Interceptors run concurrently, and outside the test's goroutine.
type interceptor func(req kmsg.Request, forward func() kmsg.Response) kmsg.Response

// kafkaProxy stands in for a cluster of one node, so that a test can observe, delay and change its requests and responses.
type kafkaProxy struct {
	address     *net.TCPAddr
	backend     string
	observe     func(kmsg.Request) // may be nil
	interceptor atomic.Pointer[interceptor]
	fetchEdit   atomic.Pointer[fetchEdit]

	bytesPerSecond atomic.Int64 // of the responses on each connection; 0: no limit
}

func startKafkaProxy(t *testing.T, backend string, observe func(kmsg.Request)) *kafkaProxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	p := &kafkaProxy{address: listener.Addr().(*net.TCPAddr), backend: backend, observe: observe}
	var conns sync.WaitGroup
	conns.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conns.Go(func() { p.serve(conn) })
		}
	})
	t.Cleanup(func() { // the clients have exited, which ends their connections
		_ = listener.Close()
		conns.Wait()
	})
	return p
}

// intercept handles all later requests with f.
func (p *kafkaProxy) intercept(f interceptor) { p.interceptor.Store(&f) }

func (p *kafkaProxy) serve(client net.Conn) {
	defer func() { _ = client.Close() }()
	node, err := net.Dial("tcp", p.backend)
	if err != nil {
		return
	}
	defer func() { _ = node.Close() }()
	for err == nil {
		err = p.relay(client, node)
	}
}

// relay serves one request.
func (p *kafkaProxy) relay(client, node net.Conn) error {
	frame, err := readKafkaFrame(client)
	if err != nil {
		return err
	}
	r := kbin.Reader{Src: frame[4:]}
	req := kmsg.RequestForKey(r.Int16())
	req.SetVersion(r.Int16())
	correlation := r.Int32()
	if r.NullableString(); req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if err := req.ReadFrom(r.Src); err != nil {
		return err
	}
	if p.observe != nil {
		p.observe(req)
	}
	forward := func() kmsg.Response { return p.forward(node, frame, req) }
	var resp kmsg.Response
	if f := p.interceptor.Load(); f != nil {
		resp = (*f)(req, forward)
	} else {
		resp = forward()
	}
	if resp == nil {
		return errors.New("no response")
	}
	out := kbin.AppendInt32(make([]byte, 4), correlation)
	if hasHeaderTags(resp) {
		out = append(out, 0)
	}
	out = resp.AppendTo(out)
	endian.BigEndian.PutUint32(out, uint32(len(out)-4))
	return p.send(client, out)
}

func (p *kafkaProxy) send(client net.Conn, response []byte) error {
	const chunksPerSecond = 20
	size := int(p.bytesPerSecond.Load() / chunksPerSecond)
	pace := time.NewTicker(time.Second / chunksPerSecond)
	defer pace.Stop()
	for size > 0 && len(response) > size {
		if _, err := client.Write(response[:size]); err != nil {
			return err
		}
		response = response[size:]
		<-pace.C
	}
	_, err := client.Write(response)
	return err
}

// forward returns the node's response, with the proxy's address in place of the node's.
func (p *kafkaProxy) forward(node net.Conn, frame []byte, req kmsg.Request) kmsg.Response {
	if _, err := node.Write(frame); err != nil {
		return nil
	}
	frame, err := readKafkaFrame(node)
	if err != nil {
		return nil
	}
	resp, r := req.ResponseKind(), kbin.Reader{Src: frame[8:]}
	if hasHeaderTags(resp) {
		kmsg.SkipTags(&r)
	}
	if req.Key() == kmsg.ApiVersions.Int16() && endian.BigEndian.Uint16(r.Src) == uint16(kerr.UnsupportedVersion.Code) {
		resp.SetVersion(0)
	}
	if resp.ReadFrom(r.Src) != nil {
		return nil
	}
	port := int32(p.address.Port)
	switch resp := resp.(type) {
	case *kmsg.FetchResponse:
		p.fetchEdit.Load().apply(resp)
	case *kmsg.MetadataResponse:
		for i := range resp.Brokers {
			resp.Brokers[i].Port = port
		}
	case *kmsg.DescribeClusterResponse:
		for i := range resp.Brokers {
			resp.Brokers[i].Port = port
		}
	case *kmsg.FindCoordinatorResponse:
		resp.Port = port
		for i := range resp.Coordinators {
			resp.Coordinators[i].Port = port
		}
	}
	return resp
}

func hasHeaderTags(resp kmsg.Response) bool {
	return resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16()
}

// readKafkaFrame returns a frame with its size.
func readKafkaFrame(r io.Reader) ([]byte, error) { return frame.Read(r, 64<<20) }

// editFetches changes the fetched partitions of a topic from now on, also in fetches that are waiting. A nil edit ends that.
func (p *kafkaProxy) editFetches(topicID [16]byte, edit func(*kmsg.FetchResponseTopicPartition)) {
	p.fetchEdit.Store(&fetchEdit{topicID, edit})
}

type fetchEdit struct {
	topicID [16]byte
	edit    func(*kmsg.FetchResponseTopicPartition)
}

func (e *fetchEdit) apply(resp *kmsg.FetchResponse) {
	for _, topic := range resp.Topics {
		if e != nil && e.edit != nil && topic.TopicID == e.topicID {
			for i := range topic.Partitions {
				e.edit(&topic.Partitions[i])
			}
		}
	}
}

// limitVersions makes a node advertise only the APIs and versions of an older Kafka.
func limitVersions(versions *kversion.Versions) interceptor {
	return func(_ kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		resp := forward()
		if apis, ok := resp.(*kmsg.ApiVersionsResponse); ok {
			apis.ApiKeys = slices.DeleteFunc(apis.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return !versions.HasKey(k.ApiKey) })
			for i, k := range apis.ApiKeys {
				newest, _ := versions.LookupMaxKeyVersion(k.ApiKey)
				apis.ApiKeys[i].MaxVersion = min(k.MaxVersion, newest)
			}
		}
		return resp
	}
}

// heldRequest is the first request that kafkaProxy.hold has matched.
type heldRequest struct {
	reached, released chan struct{}
	response          chan kmsg.Response // the node's, after the release
}

// hold keeps the matching requests from the node until the release.
func (p *kafkaProxy) hold(t *testing.T, matches func(kmsg.Request) bool) *heldRequest {
	h := &heldRequest{make(chan struct{}), make(chan struct{}), make(chan kmsg.Response, 1)}
	var taken atomic.Bool
	p.intercept(func(req kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		if !matches(req) {
			return forward()
		}
		first := !taken.Swap(true)
		if first {
			close(h.reached)
		}
		select {
		case <-h.released:
		case <-t.Context().Done():
		}
		resp := forward()
		if first {
			h.response <- resp
		}
		return resp
	})
	return h
}

// loseResponse lets the node apply the next request that matches, calls then, and closes the connection. The channel is closed then.
func (p *kafkaProxy) loseResponse(matches func(kmsg.Request) bool, then func()) <-chan struct{} {
	lost := make(chan struct{})
	var taken atomic.Bool
	p.intercept(func(req kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		resp := forward()
		if resp == nil || !matches(req) || taken.Swap(true) {
			return resp
		}
		defer close(lost)
		then()
		return nil
	})
	return lost
}
