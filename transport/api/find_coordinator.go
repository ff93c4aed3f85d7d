package api

import (
	"context"
	"encoding/base64"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport"
)

// Types of coordinator keys.
const (
	keyGroup       int8 = 0
	keyTransaction int8 = 1
	keyShare       int8 = 2
)

// internalTopicMillis bounds how long a FindCoordinator request waits for its internal topic to be created.
const internalTopicMillis = 5000

// coordinatorElectionTimeout bounds how long it waits for the election of a transaction coordinator.
const coordinatorElectionTimeout = 3 * time.Second

// handleFindCoordinator returns the coordinator of each key, creating its internal topic on first use. Keys that Kafka rejects are
// rejected here too.
//
// v1 adds the type of the key: group or transaction.
// v4 batches keys (KIP-699).
// v6 adds share coordinators (KIP-932), which only Kafka's brokers look for.
func handleFindCoordinator(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.FindCoordinatorRequest)
	if req.CoordinatorType == keyTransaction && !h.transactionsEnabled() {
		return body(h.coordinators(r, req, h.rejectTransactions(r)))
	}
	if h.electingTxnCoordinator(req) {
		return wait(func(ctx context.Context) kmsg.Response {
			h.awaitTxnCoordinator(ctx, req)
			return h.coordinators(r, req, nil)
		})
	}
	img := h.Metadata.Image()
	route, supported := coordinatorRoutes[req.CoordinatorType]
	if leaders := route.leaders(img, coordinatorKeys(req)...); h.leadersChanging(leaders) {
		return wait(func(ctx context.Context) kmsg.Response {
			h.awaitLeaderChanges(ctx, leaders...)
			return h.coordinators(r, req, nil)
		})
	}
	if !supported || img.Topic(route.topic) != nil || !h.mayFindSome(r, req, route.resource) {
		return body(h.coordinators(r, req, nil))
	}
	if err := metadata.CheckLevel(img.Level(), route.level); err != nil {
		// With a retriable error, clients would hang silently.
		return body(h.coordinators(r, req, apiErrorf(kerr.UnsupportedVersion, "%s: %v", route.feature, err)))
	}
	return h.onController(r, timeout(internalTopicMillis), func(ctx context.Context) kmsg.Response {
		ctx, cancel := withTimeoutMillis(ctx, internalTopicMillis)
		defer cancel()
		return h.coordinators(r, req, h.createInternal(ctx, route.topic))
	}, func(err error) kmsg.Response {
		return h.coordinators(r, req, apiErrorf(kerr.CoordinatorNotAvailable, "%s does not exist yet: %v", route.topic, err))
	})
}

// electingTxnCoordinator reports whether a quorum election is about to choose the coordinator of a requested transactional id.
func (h *Handlers) electingTxnCoordinator(req *kmsg.FindCoordinatorRequest) bool {
	if req.CoordinatorType != keyTransaction {
		return false
	}
	img := h.Metadata.Image()
	return slices.ContainsFunc(coordinatorKeys(req), func(key string) bool {
		p := coordinatorRoutes[keyTransaction].partition(img, key)
		return p != nil && electing(img, p)
	})
}

// awaitTxnCoordinator waits a bounded time for that election. Under the quorum rule even a planned transfer leaves a partition without
// a leader for a moment, which never happens in Kafka. franz-go fails its transaction on COORDINATOR_NOT_AVAILABLE if it was looking
// for the coordinator to send AddPartitionsToTxn.
func (h *Handlers) awaitTxnCoordinator(ctx context.Context, req *kmsg.FindCoordinatorRequest) {
	ctx, cancel := context.WithTimeout(ctx, coordinatorElectionTimeout)
	defer cancel()
	for backoff := minBackoff; h.electingTxnCoordinator(req); backoff = min(2*backoff, maxBackoff) {
		if !sleep(ctx, backoff) {
			return
		}
	}
}

func coordinatorKeys(req *kmsg.FindCoordinatorRequest) []string {
	if req.Version < 4 {
		return []string{req.CoordinatorKey}
	}
	return req.CoordinatorKeys
}

// mayFindSome reports whether a client may find the coordinator of any requested key.
func (h *Handlers) mayFindSome(r *transport.Request, req *kmsg.FindCoordinatorRequest, resource kmsg.ACLResourceType) bool {
	return slices.ContainsFunc(coordinatorKeys(req), func(key string) bool { return h.authorizeNoAudit(r, toDescribe, resource, key) })
}

// createInternal creates an internal topic and waits until its leaders are serving, or ctx ends. It runs on the controller.
func (h *Handlers) createInternal(ctx context.Context, name string) error {
	t, err := metadata.NewInternalTopicWithID(h.Metadata.Image(), record.NewTopicID(), name, h.Node.InternalRule, rand.Uint64())
	if err == nil {
		if n := h.Node.InternalPartitions; n > 0 && n < len(t.Assignment) {
			t.Assignment = t.Assignment[:n]
		}
		var res metadata.Result
		if res, err = h.propose(ctx, &metadata.CreateTopics{Topics: []metadata.NewTopic{t}}); err == nil {
			err = itemError(res, 0)
		}
	}
	if isRetriable(err) {
		return err
	}
	if err != nil && !errors.Is(err, metadata.ErrTopicExists) {
		h.log.Warn("failed to create an internal topic, the next client that needs it tries again", "topic", name, "err", err)
		return apiErrorf(kerr.CoordinatorNotAvailable, "failed to create %s: %v", name, err)
	}
	if err == nil {
		h.log.Info("internal topic created", "topic", name, "partitions", len(t.Assignment), "replicas", len(t.Assignment[0]),
			"commitRule", t.Rule)
	}
	if t := h.Metadata.Image().Topic(name); t != nil {
		h.awaitLeaders(ctx, t.ID, 0)
	}
	return nil
}

// coordinators builds the response. A non-nil failed is the error for every key.
func (h *Handlers) coordinators(r *transport.Request, req *kmsg.FindCoordinatorRequest, failed error) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if req.Version < 4 {
		c := h.coordinatorOf(r, req, req.CoordinatorKey, failed)
		resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Host, resp.Port = c.ErrorCode, c.ErrorMessage, c.NodeID, c.Host, c.Port
		return resp
	}
	for _, key := range req.CoordinatorKeys {
		resp.Coordinators = append(resp.Coordinators, h.coordinatorOf(r, req, key, failed))
	}
	return resp
}

func (h *Handlers) coordinatorOf(
	r *transport.Request, req *kmsg.FindCoordinatorRequest, key string, failed error,
) kmsg.FindCoordinatorResponseCoordinator {
	c := kmsg.NewFindCoordinatorResponseCoordinator()
	c.Key, c.NodeID, c.Port = key, metadata.NoNode, -1
	err := h.mayFind(r, req.CoordinatorType, key)
	if err == nil {
		err = checkCoordinatorKey(req, key)
	}
	if err == nil {
		err = failed
	}
	switch {
	case err != nil:
	case req.CoordinatorType == keyTransaction && !h.transactionsEnabled(): // rejected later, by InitProducerID
		at, _, _ := endpoint(h.Metadata.Image(), h.Node.ID, r.Conn.Listener)
		c.NodeID, c.Host, c.Port = h.Node.ID, at.Host, at.Port
	default:
		c.NodeID, c.Host, c.Port, err = h.locate(coordinatorRoutes[req.CoordinatorType], key, r.Conn.Listener)
	}
	c.ErrorCode, c.ErrorMessage = code(err), message(err)
	if err == nil {
		none := "NONE" // Kafka's text for no error
		c.ErrorMessage = &none
	}
	return c
}

// mayFind returns an error unless a client may find the coordinator of a key.
func (h *Handlers) mayFind(r *transport.Request, kind int8, key string) error {
	switch {
	case kind == keyGroup && !h.authorize(r, toDescribe, onGroup, key):
		return errGroupAuthorization
	case kind == keyTransaction && !h.authorize(r, toDescribe, onTxn, key):
		return errTxnAuthorization
	case kind == keyShare && !h.authorizeCluster(r, toClusterAction):
		return errClusterAuthorization
	}
	return nil
}

// locate returns the coordinator of a key and its address on a listener.
func (h *Handlers) locate(c coordinatorRoute, key, listener string) (node int32, host string, port int32, err error) {
	img := h.Metadata.Image()
	p := c.partition(img, key)
	if p == nil {
		return metadata.NoNode, "", -1, apiErrorf(kerr.CoordinatorNotAvailable, "%s does not exist yet", c.topic)
	}
	at, _, ok := endpoint(img, p.Leader, listener)
	if _, isolated := h.isolatedFor(p.ID); !ok || isolated {
		return metadata.NoNode, "", -1, apiErrorf(kerr.CoordinatorNotAvailable,
			"partition %d of %s has no leader that is reachable on this listener", p.ID.Partition, c.topic)
	}
	return p.Leader, at.Host, at.Port, nil
}

// checkCoordinatorKey returns an error if no node can coordinate a key of this type.
func checkCoordinatorKey(req *kmsg.FindCoordinatorRequest, key string) error {
	switch req.CoordinatorType {
	case keyGroup, keyTransaction:
		return nil
	case keyShare:
		switch {
		case req.Version < 6:
			return apiErrorf(kerr.InvalidRequest, "share coordinators need version 6")
		case !shareKey(key):
			return apiErrorf(kerr.InvalidRequest, "the key of a share coordinator must be group:topic id:partition")
		}
		return apiErrorf(kerr.UnsupportedVersion, "there are no share coordinators: the group coordinator stores the state of a share group")
	}
	return apiErrorf(kerr.InvalidRequest, "coordinator type %d is unknown", req.CoordinatorType)
}

// shareKey reports whether key is group:topic id:partition.
func shareKey(key string) bool {
	parts := strings.Split(key, ":")
	if len(parts) < 3 {
		return false
	}
	id, err := base64.RawURLEncoding.DecodeString(parts[len(parts)-2])
	n, bad := strconv.ParseInt(parts[len(parts)-1], 10, 32)
	return err == nil && len(id) == 16 && bad == nil && n >= 0
}
