package access

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// Anyone is the wildcard principal.
	Anyone = "User:*"
	// Anonymous is the principal of unauthenticated clients.
	Anonymous = "User:ANONYMOUS"
	// AnyHost is the wildcard host.
	AnyHost = "*"
	// AnyName is the wildcard resource name. It is a wildcard only in a literal pattern.
	AnyName = "*"
	// ClusterName is the name of the cluster resource.
	ClusterName = "kafka-cluster"

	userPrefix = "User:"
)

// Principal returns the principal of a user.
func Principal(user string) string { return userPrefix + user }

// UserOf returns the name of a User principal, or "" for other principal types.
func UserOf(principal string) string {
	user, ok := strings.CutPrefix(principal, userPrefix)
	if !ok {
		return ""
	}
	return user
}

// Rule is an ACL binding. Kind is the resource type; enums have Kafka's codes.
type Rule struct {
	Principal  string // type:name, such as User:alice
	Host       string // an IP address, a CIDR block or AnyHost
	Operation  kmsg.ACLOperation
	Permission kmsg.ACLPermissionType
	Kind       kmsg.ACLResourceType
	Name       string
	Pattern    kmsg.ACLResourcePatternType // literal or prefixed
}

// storedRule is an ACL in the metadata log and in snapshots. It avoids kmsg's enum types, whose text form loses unknown values.
type storedRule struct {
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Operation  int8   `json:"operation"`
	Permission int8   `json:"permission"`
	Kind       int8   `json:"kind"`
	Name       string `json:"name"`
	Pattern    int8   `json:"pattern"`
}

// MarshalJSON writes the enums as Kafka's numbers.
func (r Rule) MarshalJSON() ([]byte, error) {
	return json.Marshal(storedRule{r.Principal, r.Host, int8(r.Operation), int8(r.Permission), int8(r.Kind), r.Name, int8(r.Pattern)})
}

// UnmarshalJSON is the inverse of MarshalJSON and rejects unknown fields.
func (r *Rule) UnmarshalJSON(b []byte) error {
	var s storedRule
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&s); err != nil {
		return err
	}
	*r = Rule{s.Principal, s.Host, kmsg.ACLOperation(s.Operation), kmsg.ACLPermissionType(s.Permission), kmsg.ACLResourceType(s.Kind),
		s.Name, kmsg.ACLResourcePatternType(s.Pattern)}
	return nil
}

// ErrInvalidRule is wrapped by all ACL validation errors.
var ErrInvalidRule = errors.New("invalid ACL")

// nameMax bounds names, which every node keeps in memory.
const nameMax = 1000

// Check validates the ACL. The resource need not exist, nor support the operation.
func (r *Rule) Check() error {
	_, _, typed := strings.Cut(r.Principal, ":")
	switch {
	case r.Kind < kmsg.ACLResourceTypeTopic || r.Kind > kmsg.ACLResourceTypeUser:
		return fmt.Errorf("%w: unknown resource type %d", ErrInvalidRule, r.Kind)
	case r.Pattern != kmsg.ACLResourcePatternTypeLiteral && r.Pattern != kmsg.ACLResourcePatternTypePrefixed:
		return fmt.Errorf("%w: the pattern type must be literal or prefixed", ErrInvalidRule)
	case r.Operation < kmsg.ACLOperationAll || r.Operation > lastOperation:
		return fmt.Errorf("%w: unknown operation %d", ErrInvalidRule, r.Operation)
	case r.Permission != kmsg.ACLPermissionTypeAllow && r.Permission != kmsg.ACLPermissionTypeDeny:
		return fmt.Errorf("%w: the permission type must be ALLOW or DENY", ErrInvalidRule)
	case r.Name == "":
		return fmt.Errorf("%w: the resource name is empty", ErrInvalidRule)
	case r.Kind == kmsg.ACLResourceTypeCluster && r.Name != ClusterName:
		return fmt.Errorf("%w: the cluster resource must be named %s, not %q", ErrInvalidRule, ClusterName, r.Name)
	case !typed:
		return fmt.Errorf("%w: principal %q is not type:name, such as User:alice", ErrInvalidRule, r.Principal)
	case r.Host == "":
		return fmt.Errorf("%w: the host is empty; use * for any host", ErrInvalidRule)
	case len(r.Principal) > nameMax || len(r.Host) > nameMax || len(r.Name) > nameMax:
		return fmt.Errorf("%w: the principal, host or resource name exceeds %d bytes", ErrInvalidRule, nameMax)
	}
	return nil
}

// Compare orders ACLs by resource, then by principal.
func Compare(a, b Rule) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern),
		cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Operation, b.Operation),
		cmp.Compare(a.Host, b.Host))
}

// String describes the ACL for display.
func (r Rule) String() string {
	verb := "allows"
	if r.Permission == kmsg.ACLPermissionTypeDeny {
		verb = "denies"
	}
	from := ""
	if r.Host != AnyHost {
		from = " from " + r.Host
	}
	return fmt.Sprintf("%s %s %s on %s%s", verb, DisplayName(r.Principal),
		OperationName(r.Operation), ResourceName(r.Kind, r.Name, r.Pattern), from)
}

// ResourceName describes a resource pattern, such as "topic orders" or "topics that start with pay".
func ResourceName(kind kmsg.ACLResourceType, name string, pattern kmsg.ACLResourcePatternType) string {
	what := KindName(kind)
	switch {
	case kind == kmsg.ACLResourceTypeCluster:
		return "the cluster"
	case pattern == kmsg.ACLResourcePatternTypePrefixed:
		return what + "s that start with " + DisplayName(name)
	case name == AnyName:
		return "all " + what + "s"
	}
	return what + " " + DisplayName(name)
}

// KindName is the name of a resource type on the command line.
func KindName(kind kmsg.ACLResourceType) string {
	return strings.ReplaceAll(strings.ToLower(kind.String()), "_", "-")
}

// OperationName is the name of an operation on the command line.
func OperationName(op kmsg.ACLOperation) string {
	return strings.ReplaceAll(strings.ToLower(op.String()), "_", "-")
}
