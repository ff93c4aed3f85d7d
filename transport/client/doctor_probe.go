package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/internal/diagnosis"
)

// DoctorHop is one step of connecting to an address.
type DoctorHop struct {
	Name   string `json:"name"` // one of DoctorHops
	Status string `json:"status"`
	Detail string `json:"detail"`
}

const (
	hopDNS      = "dns"
	hopTCP      = "tcp"
	hopTLS      = "tls"
	hopKafka    = "kafka" // the server speaks the protocol
	hopAuth     = "auth"
	hopIdentity = "identity" // it is the expected node of the expected cluster
)

// DoctorHops are the hops of every connection, in order.
var DoctorHops = []string{hopDNS, hopTCP, hopTLS, hopKafka, hopAuth, hopIdentity}

// endpoint is an address and what a client finds behind it.
type endpoint struct {
	controllers []Node // controller-only, with an address on this listener

	address string
	hops    []DoctorHop         // those before failedAt, without hopIdentity
	chain   []*x509.Certificate // verified, the leaf first; nil without TLS

	failedAt string // a hop; empty if the fields after err are valid
	err      error

	client  *Client // its anyBroker is this address
	meta    *kmsg.MetadataResponse
	node    int32 // metadata.NoNode: none of the live nodes, or unknown
	nodeErr error // why it is unknown
}

func (e *endpoint) close() {
	if e.client != nil {
		e.client.Close()
	}
}

func (e *endpoint) usable() bool { return e.failedAt == "" }

// broker returns the target for requests to this address. They are not retried.
func (e *endpoint) broker() *kgo.Broker { return e.client.localBroker.Broker }

func (e *endpoint) clusterID() string {
	if e.meta.ClusterID == nil {
		return ""
	}
	return *e.meta.ClusterID
}

func (e *endpoint) passed(hop, format string, args ...any) {
	e.hops = append(e.hops, DoctorHop{hop, StatusPassed, fmt.Sprintf(format, args...)})
}

// fail records the first hop that failed. That may be one that seemed to pass: with TLS 1.3, a server rejects a client certificate after
// the handshake.
func (e *endpoint) fail(hop string, err error) {
	e.failedAt, e.err = hop, err
	e.hops = e.hops[:min(len(e.hops), slices.Index(DoctorHops, hop))]
}

// probe connects to the address hop by hop.
func (e *endpoint) probe(ctx context.Context, o Options) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout/3)
	defer cancel()
	if e.probeTransport(ctx, &o.Security); e.usable() {
		e.probeKafka(ctx, o)
	}
	if e.usable() {
		e.node, e.nodeErr = e.identify(ctx)
	}
}

// probeTransport checks DNS, TCP and TLS, on a connection of its own.
func (e *endpoint) probeTransport(ctx context.Context, s *Security) {
	host, _, err := net.SplitHostPort(e.address)
	var ips []string
	if err == nil {
		ips, err = net.DefaultResolver.LookupHost(ctx, cmp.Or(host, "localhost"))
	}
	if err != nil {
		e.fail(hopDNS, err)
		return
	}
	e.passed(hopDNS, "%s", strings.Join(ips, ", "))
	began := time.Now()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", e.address)
	if err != nil {
		e.fail(hopTCP, err)
		return
	}
	defer func() { _ = conn.Close() }()
	e.passed(hopTCP, "%s in %s", conn.RemoteAddr(), time.Since(began).Round(10*time.Microsecond))
	if s.TLS == nil {
		e.hops = append(e.hops, DoctorHop{hopTLS, StatusUnused, "plaintext"})
		return
	}
	config := s.TLS.Clone()
	config.ServerName = cmp.Or(config.ServerName, host)
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		e.fail(hopTLS, cmp.Or(s.mismatch(ctx, e.address, err), err))
		return
	}
	state := secure.ConnectionState()
	if e.chain = state.PeerCertificates; len(state.VerifiedChains) > 0 {
		e.chain = slices.MaxFunc(state.VerifiedChains, func(a, b []*x509.Certificate) int { return chainEnd(a).Compare(chainEnd(b)) })
	}
	e.passed(hopTLS, "%s; %s, valid until %s", tls.VersionName(state.Version), e.chain[0].Subject,
		chainEnd(e.chain).UTC().Format(time.RFC3339))
}

// chainEnd returns when the first certificate of a chain expires.
func chainEnd(chain []*x509.Certificate) time.Time {
	return slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}

// probeKafka authenticates and fetches the list of brokers. It names no topic, so none can be auto-created.
func (e *endpoint) probeKafka(ctx context.Context, o Options) {
	o.Seeds = []string{e.address}
	k, err := o.open(kgo.RequestTimeoutOverhead(min(max(o.Timeout, timeoutOverhead), 15*time.Minute))) // the limits of kgo
	if err == nil {
		e.client = &Client{Client: k, opt: o, localBroker: &localBroker{Broker: k.SeedBrokers()[0]}}
		if err = o.probeSeed(ctx, e.broker(), e.address); err != nil {
			err = cmp.Or(o.webServerAmong(ctx, []seed{{address: e.address, err: err}}), err)
		}
	}
	if err == nil {
		e.meta, err = fetchMetadata(ctx, e.broker(), []string{})
	}
	hop := hopKafka
	if mismatch, ok := errors.AsType[*SecurityError](err); ok {
		hop = mismatchRules[mismatch.Reason].hop
	}
	e.passed(hopKafka, "responds to ApiVersions")
	switch {
	case err != nil:
		e.fail(hop, err)
	case o.LogsIn():
		e.passed(hopAuth, "%s", strings.TrimSpace(cmp.Or(o.Mechanism, Mechanisms[0])+" "+o.User))
	case o.TLS != nil && len(o.TLS.Certificates) > 0:
		e.hops = append(e.hops, DoctorHop{hopAuth, StatusUnused, "no SASL; the client certificate applies if the listener asks for it"})
	default:
		e.hops = append(e.hops, DoctorHop{hopAuth, StatusUnused, "anonymous"})
	}
}

func advertisedAddress(b *kmsg.MetadataResponseBroker) string {
	return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}

// findControllers adds the nodes that Metadata hides.
func (e *endpoint) findControllers(ctx context.Context) {
	cluster, _, err := describeCluster(ctx, e.broker())
	if err != nil {
		return // older versions of Kafka lack the request; a node that is missed here is reported as not checked
	}
	e.controllers = slices.DeleteFunc(diagnosis.UpNodes(cluster.Nodes), func(n Node) bool { return !n.ControllerOnly() || n.LacksListener() })
}

// identify finds out which of the brokers in its own Metadata response the server is. No response states that, but two requests fail on
// any other broker than the one they name.
func (e *endpoint) identify(ctx context.Context) (int32, error) {
	e.findControllers(ctx)
	var likely, others []int32
	for i := range e.meta.Brokers {
		if b := &e.meta.Brokers[i]; advertisedAddress(b) == e.address {
			likely = append(likely, b.NodeID)
		} else {
			others = append(others, b.NodeID)
		}
	}
	for _, n := range e.controllers {
		others = append(others, n.ID)
	}
	for _, id := range append(likely, others...) {
		if is, err := e.isNode(ctx, id); err != nil {
			return metadata.NoNode, err
		} else if is {
			return id, nil
		}
	}
	return metadata.NoNode, nil
}

// isNode uses ApiVersions v5 (KIP-1242). Older brokers get DescribeConfigs instead, which needs an ACL.
func (e *endpoint) isNode(ctx context.Context, id int32) (bool, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "cordwood", "doctor"
	req.ClusterID, req.NodeID = new(e.clusterID()), id
	resp, err := req.RequestWith(ctx, e.broker())
	switch {
	case err != nil:
		return false, err
	case resp.ErrorCode == kerr.RebootstrapRequired.Code:
		return false, nil
	case resp.Version >= 5:
		return true, Refused("", resp.ErrorCode, nil)
	}
	_, _, err = fetchBrokerConfigs(ctx, e.broker(), id, []string{"broker.id"})
	if errors.Is(err, kerr.InvalidRequest) {
		return false, nil
	}
	return err == nil, err
}
