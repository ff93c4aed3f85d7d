package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// accessScenarios need a cluster with SASL and ACLs, on which ANONYMOUS is a super user. Each changes the rules of the whole
// cluster, so they run one after another. Their recorded responses have a directory of their own.
var accessScenarios = map[string]scenario{}

// listsUsers is the scenario that lists all users of the cluster: those of the others may not exist yet.
const listsUsers = "17-credentials"

// testUsers returns who authenticates in the scenarios.
func testUsers() []string {
	names := []string{"alice", "bob", "carol", "nobody"}
	for _, x := range aclOperations {
		names = append(names, "cluster-"+x.name)
	}
	return names
}

// authenticateUser authenticates the user of this run on a new connection, without recording it. Passwords are equal to the names.
func (r *run) authenticateUser() {
	user := r.user
	r.user = ""
	defer func() { r.user = user }()
	shake := kmsg.NewPtrSASLHandshakeRequest()
	shake.Mechanism = "PLAIN"
	r.requestUnrecorded(1, shake)
	login := kmsg.NewPtrSASLAuthenticateRequest()
	login.SASLAuthBytes = []byte("\x00" + user + "\x00" + user)
	if a, ok := r.requestUnrecorded(2, login).(*kmsg.SASLAuthenticateResponse); !ok || a.ErrorCode != 0 {
		panic("no login as " + user)
	}
}

// asUser returns a run with a connection on which a user has authenticated. The connection of this run belongs to a super user.
func (r *run) asUser(user string) *run {
	p := r.secondConn()
	p.addr, p.user = r.saslAddr, user
	return p
}

const (
	allow = kmsg.ACLPermissionTypeAllow
	deny  = kmsg.ACLPermissionTypeDeny
)

// A binding is one ACL.
type binding struct {
	kind       kmsg.ACLResourceType
	name       string
	pattern    kmsg.ACLResourcePatternType // 0 = literal
	principal  string
	host       string // "" = all
	op         kmsg.ACLOperation
	permission kmsg.ACLPermissionType // 0 = allow
}

func allowACL(user string, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) binding {
	return binding{kind: kind, name: name, principal: "User:" + user, op: op}
}

func (b binding) denied() binding { b.permission = deny; return b }

func (b binding) prefixed() binding { b.pattern = kmsg.ACLResourcePatternTypePrefixed; return b }

func createACLsRequest(bs ...binding) *kmsg.CreateACLsRequest {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, b := range bs {
		c := kmsg.NewCreateACLsRequestCreation()
		c.ResourceType, c.ResourceName, c.ResourcePatternType = b.kind, b.name, b.pattern
		c.Principal, c.Host, c.Operation, c.PermissionType = b.principal, b.host, b.op, b.permission
		if b.pattern == 0 {
			c.ResourcePatternType = kmsg.ACLResourcePatternTypeLiteral
		}
		if b.host == "" {
			c.Host = "*"
		}
		if b.permission == 0 {
			c.PermissionType = allow
		}
		req.Creations = append(req.Creations, c)
	}
	return req
}

// allACLs is a filter that matches all ACLs.
func allACLs() *kmsg.DescribeACLsRequest {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	return req
}

// countACLs counts the ACLs.
func (r *run) countACLs() (n int) {
	a, ok := r.requestUnrecorded(3, allACLs()).(*kmsg.DescribeACLsResponse)
	if !ok || a.ErrorCode != 0 {
		panic(fmt.Sprint("no access rules: ", a))
	}
	for _, x := range a.Resources {
		n += len(x.ACLs)
	}
	return n
}

// createACLs creates ACLs, without recording it, and returns when the broker knows them.
func (r *run) createACLs(bs ...binding) {
	want := r.countACLs() + len(bs)
	a, ok := r.requestUnrecorded(3, createACLsRequest(bs...)).(*kmsg.CreateACLsResponse)
	if !ok {
		panic("no answer to new access rules")
	}
	for _, x := range a.Results {
		if x.ErrorCode != 0 {
			panic(fmt.Sprint("a refused access rule: ", x))
		}
	}
	r.until("new access rules", func() bool { return r.countACLs() == want })
}

// deleteACLs deletes all ACLs, without recording it.
func (r *run) deleteACLs() {
	req := kmsg.NewPtrDeleteACLsRequest()
	f := kmsg.NewDeleteACLsRequestFilter()
	f.ResourceType, f.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	f.Operation, f.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	req.Filters = append(req.Filters, f)
	r.requestUnrecorded(3, req)
	r.until("no access rules", func() bool { return r.countACLs() == 0 })
}

// An aclOperation is an ACL operation with its name in the names of topics, groups and users.
type aclOperation struct {
	name string
	op   kmsg.ACLOperation
}

var aclOperations = []aclOperation{
	{"read", kmsg.ACLOperationRead}, {"write", kmsg.ACLOperationWrite}, {"create", kmsg.ACLOperationCreate},
	{"delete", kmsg.ACLOperationDelete}, {"alter", kmsg.ACLOperationAlter}, {"describe", kmsg.ACLOperationDescribe},
	{"action", kmsg.ACLOperationClusterAction}, {"describe-configs", kmsg.ACLOperationDescribeConfigs},
	{"alter-configs", kmsg.ACLOperationAlterConfigs}, {"idempotent-write", kmsg.ACLOperationIdempotentWrite}, {"all", kmsg.ACLOperationAll},
}

// createACLMatrix returns names of resources: alice has a different permission on each, and a mixture on some. It creates the rules.
func (r *run) createACLMatrix(kind kmsg.ACLResourceType) []string {
	all, describe := kmsg.ACLOperationAll, kmsg.ACLOperationDescribe
	names := []string{r.topic("none")}
	var bs []binding
	for _, x := range aclOperations {
		if x.name == "action" || x.name == "idempotent-write" {
			continue
		}
		names = append(names, r.topic("may-"+x.name))
		bs = append(bs, allowACL("alice", x.op, kind, r.topic("may-"+x.name)))
	}
	names = append(names, r.topic("prefix-all"), r.topic("all-but-all"), r.topic("all-but-describe"), r.topic("read-but-describe"),
		r.topic("prefix-but-name"))
	bs = append(bs, allowACL("alice", all, kind, r.topic("prefix-")).prefixed(),
		allowACL("alice", all, kind, r.topic("all-but-all")), allowACL("alice", all, kind, r.topic("all-but-all")).denied(),
		allowACL("alice", all, kind, r.topic("all-but-describe")), allowACL("alice", describe, kind, r.topic("all-but-describe")).denied(),
		allowACL("alice", kmsg.ACLOperationRead, kind, r.topic("read-but-describe")),
		allowACL("alice", describe, kind, r.topic("read-but-describe")).denied(),
		allowACL("alice", all, kind, r.topic("prefix-but-name")).denied())
	r.createACLs(bs...)
	return names
}

// oneRecord is a batch for requests where only the Write permission matters.
var oneRecord = batchSpec{values: []string{"0"}}
