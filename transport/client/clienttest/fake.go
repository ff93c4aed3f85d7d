// Package clienttest provides a fake broker: it serves Kafka requests over a real socket, without a cluster.
package clienttest

import (
	"bufio"
	"encoding/binary"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Fake is a broker that keeps logs in memory. Safe for concurrent use.
type Fake struct {
	Addr string // where it listens

	t        testing.TB
	listener net.Listener
	wg       sync.WaitGroup

	mu        sync.Mutex
	grown     chan struct{} // closed and replaced at each append
	conns     map[net.Conn]bool
	hangUps   int // connections to close without a response
	topics    map[string]*Topic
	handlers  map[int16]func(kmsg.Request) kmsg.Response
	requested []string // names of the requests, in order
}

// versions are the ranges that the fake advertises. Those of Fetch name topics, not ids.
var versions = map[kmsg.Key][2]int16{
	kmsg.ApiVersions: {0, 4}, kmsg.Metadata: {0, 12}, kmsg.Produce: {3, 11}, kmsg.Fetch: {4, 12}, kmsg.ListOffsets: {1, 7},
	kmsg.InitProducerID: {0, 4}, kmsg.OffsetForLeaderEpoch: {2, 4},
	kmsg.CreateTopics: {2, 7}, kmsg.DeleteTopics: {1, 6}, kmsg.CreatePartitions: {0, 3},
	kmsg.DescribeConfigs: {1, 4}, kmsg.IncrementalAlterConfigs: {0, 1},
	kmsg.DescribeCluster: {0, 2}, kmsg.DescribeTopicPartitions: {0, 0}, kmsg.DescribeQuorum: {0, 2},
	kmsg.FindCoordinator: {4, 4}, kmsg.ListGroups: {0, 5}, kmsg.DescribeGroups: {0, 5}, kmsg.OffsetFetch: {8, 9},
	kmsg.ConsumerGroupDescribe: {0, 1},
	kmsg.DescribeLogDirs:       {1, 5},
	kmsg.DescribeClientQuotas:  {0, 1}, kmsg.AlterClientQuotas: {0, 1}, kmsg.DescribeACLs: {1, 3},
	kmsg.DescribeProducers: {0, 0}, kmsg.DescribeTransactions: {0, 0}, kmsg.ListTransactions: {0, 1},
	kmsg.UnregisterBroker: {0, 0}, kmsg.UpdateFeatures: {0, 2}, kmsg.AlterPartitionAssignments: {0, 1}, kmsg.ElectLeaders: {0, 2},
	kmsg.ListPartitionReassignments: {0, 0},
}

// Start listens on addr, such as 127.0.0.1:0 for any port, until the test ends.
func Start(t testing.TB, addr string) *Fake {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	f := &Fake{
		t: t, Addr: l.Addr().String(), listener: l,
		grown: make(chan struct{}), conns: map[net.Conn]bool{}, topics: map[string]*Topic{},
	}
	f.handlers = map[int16]func(kmsg.Request) kmsg.Response{
		kmsg.ApiVersions.Int16(): f.apiVersions, kmsg.Metadata.Int16(): f.metadata, kmsg.ListOffsets.Int16(): f.listOffsets,
		kmsg.Produce.Int16(): f.produce, kmsg.Fetch.Int16(): f.fetch, kmsg.InitProducerID.Int16(): f.initProducerID,
		kmsg.OffsetForLeaderEpoch.Int16(): func(r kmsg.Request) kmsg.Response { return r.ResponseKind() },
	}
	f.wg.Go(f.accept)
	t.Cleanup(f.close)
	return f
}

func (f *Fake) close() {
	f.listener.Close()
	f.mu.Lock()
	for c := range f.conns {
		c.Close()
	}
	f.mu.Unlock()
	f.wg.Wait()
}

// Handle replaces the handler of an API key. It returns the previous one, or nil.
func (f *Fake) Handle(key kmsg.Key, fn func(kmsg.Request) kmsg.Response) (before func(kmsg.Request) kmsg.Response) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before = f.handlers[key.Int16()]
	f.handlers[key.Int16()] = fn
	return before
}

// Asked reports whether a request for the named API was received.
func (f *Fake) Asked(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.requested, name)
}

// Topic creates a topic with empty partitions, led by node 1 in epoch 3.
func (f *Fake) Topic(name string, partitions int) *Topic {
	f.mu.Lock()
	defer f.mu.Unlock()
	t := &Topic{}
	copy(t.id[:], name+"................")
	for range partitions {
		t.Partitions = append(t.Partitions, &Log{})
	}
	f.topics[name] = t
	return t
}

// HangUp closes all connections, and the next n after their first request: like the proxy of a container that was killed.
func (f *Fake) HangUp(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hangUps = n
	for c := range f.conns {
		c.Close()
	}
}

func (f *Fake) accept() {
	for {
		c, err := f.listener.Accept()
		if err != nil {
			return
		}
		f.mu.Lock()
		f.conns[c] = true
		f.mu.Unlock()
		f.wg.Go(func() {
			f.serve(c)
			c.Close()
		})
	}
}

// maxRequestBytes rejects the HTTP and TLS probes that a client sends to an unresponsive node: as a size, "HEAD" is 1.2 GB.
const maxRequestBytes = 100 << 20

func (f *Fake) serve(c net.Conn) {
	r := bufio.NewReader(c)
	for {
		var size [4]byte
		if _, err := io.ReadFull(r, size[:]); err != nil || binary.BigEndian.Uint32(size[:]) > maxRequestBytes {
			return
		}
		body := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(r, body); err != nil {
			return
		}
		req, corr := f.decode(body)
		f.mu.Lock()
		if f.hangUps > 0 {
			f.hangUps--
			f.mu.Unlock()
			return
		}
		f.requested = append(f.requested, kmsg.NameForKey(req.Key()))
		h := f.handlers[req.Key()]
		f.mu.Unlock()
		if h == nil {
			f.t.Errorf("fake: no handler for %s", kmsg.NameForKey(req.Key()))
			return
		}
		resp := h(req)
		if resp == nil {
			continue
		}
		resp.SetVersion(req.GetVersion())
		out := binary.BigEndian.AppendUint32(make([]byte, 4), corr)
		if resp.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
			out = append(out, 0)
		}
		out = resp.AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := c.Write(out); err != nil {
			return
		}
	}
}

func (f *Fake) decode(b []byte) (kmsg.Request, uint32) {
	key, version, corr := int16(binary.BigEndian.Uint16(b)), int16(binary.BigEndian.Uint16(b[2:])), binary.BigEndian.Uint32(b[4:])
	id := max(int16(binary.BigEndian.Uint16(b[8:])), 0)
	b = b[10+id:]
	req := kmsg.RequestForKey(key)
	req.SetVersion(version)
	if req.IsFlexible() {
		b = b[1:]
	}
	if err := req.ReadFrom(b); err != nil {
		f.t.Errorf("fake: %s v%d: %v", kmsg.NameForKey(key), version, err)
	}
	return req, corr
}

func (f *Fake) apiVersions(r kmsg.Request) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.ApiVersionsResponse)
	for k, v := range versions {
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: k.Int16(), MinVersion: v[0], MaxVersion: v[1]})
	}
	return resp
}

func (f *Fake) hostPort() (string, int32) {
	host, port, _ := net.SplitHostPort(f.Addr)
	n, _ := strconv.Atoi(port)
	return host, int32(n)
}

func (f *Fake) metadata(r kmsg.Request) kmsg.Response {
	f.mu.Lock()
	defer f.mu.Unlock()
	req, resp := r.(*kmsg.MetadataRequest), r.ResponseKind().(*kmsg.MetadataResponse)
	host, port := f.hostPort()
	resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: host, Port: port}}
	resp.ControllerID = 1
	resp.ClusterID = kmsg.StringPtr("fake-cluster")
	var names []string
	for _, t := range req.Topics {
		if t.Topic != nil {
			names = append(names, *t.Topic)
		}
	}
	if req.Topics == nil {
		names = slices.Sorted(maps.Keys(f.topics))
	}
	for _, name := range names {
		mt := kmsg.NewMetadataResponseTopic()
		mt.Topic = kmsg.StringPtr(name)
		t := f.topics[name]
		if t == nil {
			mt.ErrorCode = kerr.UnknownTopicOrPartition.Code
			resp.Topics = append(resp.Topics, mt)
			continue
		}
		mt.TopicID = t.id
		for p := range t.Partitions {
			mp := kmsg.NewMetadataResponseTopicPartition()
			mp.Partition, mp.Leader, mp.LeaderEpoch, mp.Replicas, mp.ISR = int32(p), 1, 3, []int32{1}, []int32{1}
			mt.Partitions = append(mt.Partitions, mp)
		}
		resp.Topics = append(resp.Topics, mt)
	}
	return resp
}
