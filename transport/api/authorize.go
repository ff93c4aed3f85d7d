package api

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// AccessMode is the ACL enforcement mode.
type AccessMode string

// The modes.
const (
	AccessOff     AccessMode = "off"     // ACLs are disabled
	AccessReport  AccessMode = "report"  // everything is allowed, but denials are reported
	AccessEnforce AccessMode = "enforce" // ACLs are enforced
)

// AccessPolicy configures authorization. Its zero value is AccessOff.
type AccessPolicy struct {
	Mode AccessMode
	// Super lists super users in addition to those in the metadata.
	Super []string
	// AllowIfNoACL allows everything on resources that no ACL covers.
	AllowIfNoACL bool
	// ACLsLoaded reports whether this node has applied the metadata that was committed when it started. nil: always.
	ACLsLoaded func() bool
	// Refused is called for each denial, also in AccessReport mode. It must not block. May be nil.
	Refused func(q access.Question, d access.Decision)
	// Refusals returns the retained denials and the number dropped. May be nil.
	Refusals func() (all []dialect.Refusal, forgotten int64)
}

// Short names for ACL resource types and operations.
const (
	onTopic   = kmsg.ACLResourceTypeTopic
	onGroup   = kmsg.ACLResourceTypeGroup
	onCluster = kmsg.ACLResourceTypeCluster
	onTxn     = kmsg.ACLResourceTypeTransactionalId

	toRead            = kmsg.ACLOperationRead
	toWrite           = kmsg.ACLOperationWrite
	toCreate          = kmsg.ACLOperationCreate
	toDelete          = kmsg.ACLOperationDelete
	toAlter           = kmsg.ACLOperationAlter
	toDescribe        = kmsg.ACLOperationDescribe
	toClusterAction   = kmsg.ACLOperationClusterAction
	toDescribeConfigs = kmsg.ACLOperationDescribeConfigs
	toAlterConfigs    = kmsg.ACLOperationAlterConfigs
	toWriteIdempotent = kmsg.ACLOperationIdempotentWrite
)

// accessMode returns the ACL mode for a request. A forwarded request uses the mode of the node that received it, so that the mode can be
// changed by a rolling restart.
func (h *Handlers) accessMode(r *transport.Request) AccessMode {
	return AccessMode(cmp.Or(r.Conn.Access, string(h.Node.Access.Mode), string(AccessOff)))
}

func (h *Handlers) aclsEnabled(r *transport.Request) bool { return h.accessMode(r) != AccessOff }

// authorize reports whether the client may perform an operation on a resource. It audits denials.
func (h *Handlers) authorize(r *transport.Request, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return h.checkACLs(r, op, kind, name, true)
}

// authorizeNoAudit is authorize for filtering responses and listing authorized operations, where a denial fails no request.
func (h *Handlers) authorizeNoAudit(r *transport.Request, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return h.checkACLs(r, op, kind, name, false)
}

// authorizeUnlessDenied is authorize for an operation that needs no ALLOW ACL on the resource, but that a DENY ACL forbids.
func (h *Handlers) authorizeUnlessDenied(r *transport.Request, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	q := access.Question{Principal: principalOf(r), Host: r.Conn.Host, Operation: op, Kind: kind, Name: name}
	denied := h.Metadata.Image().AccessRules().Decide(&q).By.Permission == kmsg.ACLPermissionTypeDeny
	return !denied || h.authorize(r, op, kind, name)
}

func (h *Handlers) authorizeCluster(r *transport.Request, op kmsg.ACLOperation) bool {
	return h.authorize(r, op, onCluster, access.ClusterName)
}

func (h *Handlers) checkACLs(r *transport.Request, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string, auditDenied bool) bool {
	if !h.aclsEnabled(r) || r.Conn.Internal {
		return true // brokers are trusted, and authorize their own clients
	}
	q := access.Question{Principal: principalOf(r), Host: r.Conn.Host, Operation: op, Kind: kind, Name: name}
	q.AllowIfNoACL = h.allowsIfNoACL()
	if h.isSuper(q.Principal) {
		return true
	}
	d := h.Metadata.Image().AccessRules().Decide(&q)
	if d.Allowed {
		return true
	}
	if auditDenied {
		h.auditDenial(r, &q)
		if h.Node.Access.Refused != nil {
			h.Node.Access.Refused(q, d)
		}
	}
	return h.accessMode(r) == AccessReport
}

// authorizeIdempotentWrite requires Write on any topic, or IdempotentWrite on the cluster (KIP-679).
func (h *Handlers) authorizeIdempotentWrite(r *transport.Request) bool {
	if !h.aclsEnabled(r) || r.Conn.Internal {
		return true
	}
	allowIfNoACL := h.allowsIfNoACL()
	principal, rules := principalOf(r), h.Metadata.Image().AccessRules()
	if allowIfNoACL && !rules.Covers(onTopic, access.AnyName) {
		return true // without a wildcard ACL, some topic name has none
	}
	return h.isSuper(principal) || rules.DecideAny(principal, r.Conn.Host, toWrite, onTopic) || h.authorizeCluster(r, toWriteIdempotent)
}

// allowsIfNoACL reports whether the absence of an ACL grants access. A starting node already serves HTTP and the inter-broker listener, but
// its image may lack the ACLs. Call it before reading the image.
func (h *Handlers) allowsIfNoACL() bool {
	p := &h.Node.Access
	return p.AllowIfNoACL && (p.ACLsLoaded == nil || p.ACLsLoaded() || h.Metadata.IsController())
}

func (h *Handlers) isSuper(principal string) bool {
	if slices.Contains(h.Node.Access.Super, principal) {
		return true
	}
	u := h.Metadata.Image().User(access.UserOf(principal))
	return u != nil && u.Super
}

func principalOf(r *transport.Request) string {
	if p := r.Conn.Principal(); p != "" {
		return p
	}
	return access.Anonymous
}

// authorizedClusterOperations is authorizedOperations for the cluster. It is empty without Describe.
func (h *Handlers) authorizedClusterOperations(r *transport.Request) int32 {
	if !h.authorizeNoAudit(r, toDescribe, onCluster, access.ClusterName) {
		return 0
	}
	return h.authorizedOperations(r, onCluster, access.ClusterName)
}

// authorizedOperations returns the bit field of operations that the client may perform on a resource (KIP-430).
func (h *Handlers) authorizedOperations(r *transport.Request, kind kmsg.ACLResourceType, name string) int32 {
	return access.Bits(kind, func(op kmsg.ACLOperation) bool { return h.authorizeNoAudit(r, op, kind, name) })
}

// aclsEnforcedFor reports whether ACLs can deny this client anything.
func (h *Handlers) aclsEnforcedFor(r *transport.Request) bool {
	return h.accessMode(r) == AccessEnforce && !r.Conn.Internal && !h.isSuper(principalOf(r))
}

// topicFor resolves a topic and authorizes op on it. A lookup by name does not reveal whether an unauthorized topic exists.
func (h *Handlers) topicFor(
	r *transport.Request, op kmsg.ACLOperation, img *metadata.Image, name string, id [16]byte, byID bool,
) (*metadata.Topic, error) {
	return findPermitted(img, name, id, byID, func(name string) bool { return h.authorize(r, op, onTopic, name) })
}

// findPermitted is findTopic with an authorization check.
func findPermitted(img *metadata.Image, name string, id [16]byte, byID bool, authorize func(name string) bool) (*metadata.Topic, error) {
	if !byID && !authorize(name) {
		return nil, errTopicAuthorization
	}
	t, err := findTopic(img, name, id, byID)
	if byID && t != nil && !authorize(t.Name) {
		return nil, errTopicAuthorization
	}
	return t, err
}

// Authorization errors. Their messages reveal no resource names.
var (
	errClusterAuthorization = apiErrorf(kerr.ClusterAuthorizationFailed, "not authorized for this operation on the cluster")
	errTopicAuthorization   = apiErrorf(kerr.TopicAuthorizationFailed, "not authorized for this operation on the topic")
	errGroupAuthorization   = apiErrorf(kerr.GroupAuthorizationFailed, "not authorized for this operation on the group")
	errTxnAuthorization     = apiErrorf(kerr.TransactionalIDAuthorizationFailed, "not authorized for this operation on the transactional id")
)
