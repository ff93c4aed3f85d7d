package dev

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type endpoint struct {
	host string
	port int32
}

// parseEndpoints parses one host:port per node.
func parseEndpoints(addresses []string, nodes int) ([]endpoint, error) {
	if len(addresses) != nodes {
		return nil, fmt.Errorf("got %d addresses to advertise, want one host:port per node (%d)", len(addresses), nodes)
	}
	var all []endpoint
	for _, address := range addresses {
		host, port, err := net.SplitHostPort(address)
		number, badPort := strconv.ParseUint(port, 10, 16)
		if err != nil || badPort != nil || number == 0 || host == "" || len(host) > 255 || strings.ContainsAny(host, " /") ||
			net.ParseIP(host).IsUnspecified() {
			return nil, fmt.Errorf("cannot advertise %q: want a host:port that clients can reach", address)
		}
		all = append(all, endpoint{host, int32(number)})
	}
	return all, nil
}

// directory is what all proxies know about the cluster: the addresses to advertise and the topic names. Safe for concurrent use.
type directory struct {
	ports []int // of the proxies, by node id - 1; never changes

	mu         sync.Mutex
	advertised []endpoint // by node id - 1. nil: the proxy's port on the interface that the client connected to
	topics     map[[16]byte]string
}

func newDirectory(ports []int) *directory {
	return &directory{ports: ports, topics: map[[16]byte]string{}}
}

func (d *directory) advertise(addresses []string) error {
	endpoints, err := parseEndpoints(addresses, len(d.ports))
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.advertised = endpoints
	return nil
}

// topicName knows every id that a client can send, because clients learn ids from Metadata responses.
func (d *directory) topicName(id [16]byte) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.topics[id]
}

// namesNodes reports whether the response to a request can contain addresses.
func namesNodes(req kmsg.Request) bool {
	switch kmsg.Key(req.Key()) {
	case kmsg.Metadata, kmsg.FindCoordinator, kmsg.DescribeCluster, kmsg.ShareFetch, kmsg.ShareAcknowledge:
		return true
	case kmsg.Produce:
		return req.GetVersion() >= 10 // KIP-951
	case kmsg.Fetch:
		return req.GetVersion() >= 16
	}
	return false
}

// rewrite replaces the nodes' own addresses in a response, so that the client never bypasses the proxies. It reports whether there
// were any. localHost is the address that the client connected to.
func (d *directory) rewrite(resp kmsg.Response, localHost string) (changed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	replace := func(node int32, host *string, port *int32) {
		if node < 1 || int(node) > len(d.ports) || *host == "" {
			return
		}
		e := endpoint{localHost, int32(d.ports[node-1])}
		if d.advertised != nil {
			e = d.advertised[node-1]
		}
		*host, *port, changed = e.host, e.port, true
	}
	switch r := resp.(type) {
	case *kmsg.MetadataResponse:
		for i, b := range r.Brokers {
			replace(b.NodeID, &r.Brokers[i].Host, &r.Brokers[i].Port)
		}
		for _, t := range r.Topics {
			if t.Topic != nil && t.TopicID != [16]byte{} {
				d.topics[t.TopicID] = *t.Topic
			}
		}
	case *kmsg.FindCoordinatorResponse:
		replace(r.NodeID, &r.Host, &r.Port)
		for i, c := range r.Coordinators {
			replace(c.NodeID, &r.Coordinators[i].Host, &r.Coordinators[i].Port)
		}
	case *kmsg.DescribeClusterResponse:
		for i, b := range r.Brokers {
			replace(b.NodeID, &r.Brokers[i].Host, &r.Brokers[i].Port)
		}
	case *kmsg.ProduceResponse:
		for i, b := range r.Brokers {
			replace(b.NodeID, &r.Brokers[i].Host, &r.Brokers[i].Port)
		}
	case *kmsg.FetchResponse:
		for i, b := range r.Brokers {
			replace(b.NodeID, &r.Brokers[i].Host, &r.Brokers[i].Port)
		}
	case *kmsg.ShareFetchResponse:
		for i, n := range r.NodeEndpoints {
			replace(n.NodeID, &r.NodeEndpoints[i].Host, &r.NodeEndpoints[i].Port)
		}
	case *kmsg.ShareAcknowledgeResponse:
		for i, n := range r.NodeEndpoints {
			replace(n.NodeID, &r.NodeEndpoints[i].Host, &r.NodeEndpoints[i].Port)
		}
	}
	return changed
}
