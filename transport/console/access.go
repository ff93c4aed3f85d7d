package console

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/transport/client"
)

// acl is an ACL binding, in the words of cordwood acl.
type acl struct {
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Operation    string `json:"operation"`
	Deny         bool   `json:"deny"`
	ResourceType string `json:"resourceType"`
	ResourceName string `json:"resourceName"`
	Prefixed     bool   `json:"prefixed"`
}

type aclList struct {
	ACLs []acl `json:"acls"`
}

// aclReport lists all ACLs.
type aclReport struct {
	aclList
	Mode         string `json:"mode"`         // access.mode of the responding node; if it is off, no ACLs are listed
	AllowIfNoACL bool   `json:"allowIfNoAcl"` // resources without ACLs are open to everyone
}

func (a *acl) rule() (access.Rule, error) {
	r := access.Rule{Principal: a.Principal, Host: a.Host, Name: a.ResourceName,
		Permission: kmsg.ACLPermissionTypeAllow, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	if a.Deny {
		r.Permission = kmsg.ACLPermissionTypeDeny
	}
	if a.Prefixed {
		r.Pattern = kmsg.ACLResourcePatternTypePrefixed
	}
	var err error
	if r.Operation, err = kmsg.ParseACLOperation(a.Operation); err != nil {
		return r, badRequest(fmt.Sprintf("unknown operation %q", a.Operation))
	}
	if r.Kind, err = kmsg.ParseACLResourceType(a.ResourceType); err != nil {
		return r, badRequest(fmt.Sprintf("unknown resource type %q", a.ResourceType))
	}
	if err := r.Check(); err != nil { // also rejects "any", with which a deletion would match other ACLs
		return r, badRequest(err.Error())
	}
	return r, nil
}

func (q *apiRequest) decodeRules() ([]access.Rule, error) {
	var list aclList
	if err := q.decodeBody(&list); err != nil {
		return nil, err
	}
	if len(list.ACLs) == 0 {
		return nil, badRequest("the request has no ACLs")
	}
	var rules []access.Rule
	for i := range list.ACLs {
		r, err := list.ACLs[i].rule()
		if err != nil {
			return nil, err
		}
		rules = append(rules, r)
	}
	return rules, nil
}

func serveACLs(q *apiRequest) (any, error) {
	rules, err := q.client.AccessRules(q, client.AnyRule())
	if errors.Is(err, kerr.SecurityDisabled) {
		return &aclReport{aclList: aclList{ACLs: []acl{}}, Mode: "off"}, nil
	}
	if err != nil {
		return nil, err
	}
	authorizer, err := q.client.Authorizer(q)
	if err != nil {
		return nil, err
	}
	out := &aclReport{aclList: aclList{ACLs: []acl{}}, Mode: authorizer.Mode, AllowIfNoACL: authorizer.AllowIfNoACL}
	for _, r := range rules {
		out.ACLs = append(out.ACLs, acl{
			Principal: r.Principal, Host: r.Host, Operation: access.OperationName(r.Operation), Deny: r.Permission == kmsg.ACLPermissionTypeDeny,
			ResourceType: access.KindName(r.Kind), ResourceName: r.Name, Prefixed: r.Pattern == kmsg.ACLResourcePatternTypePrefixed,
		})
	}
	return out, nil
}

func serveCreateACLs(q *apiRequest) (any, error) {
	rules, err := q.decodeRules()
	if err != nil {
		return nil, err
	}
	return Done{true}, q.client.AddAccessRules(q, rules)
}

func serveDeleteACLs(q *apiRequest) (any, error) {
	rules, err := q.decodeRules()
	if err != nil {
		return nil, err
	}
	removed, err := q.client.RemoveAccessRules(q, rules)
	if err == nil && len(removed) == 0 {
		return nil, conflict("there is no such ACL")
	}
	return Done{true}, err
}

type userList struct {
	Users []client.Account `json:"users"`
}

func serveUsers(q *apiRequest) (any, error) {
	accounts, err := q.client.Accounts(q)
	return userList{append([]client.Account{}, accounts...)}, err
}

type newUser struct {
	Name     string `json:"name"`
	Password string `json:"password"`
	Super    bool   `json:"super"`
}

func serveCreateUser(q *apiRequest) (any, error) {
	var u newUser
	if err := q.decodeBody(&u); err != nil {
		return nil, err
	}
	return Done{true}, q.client.AddUser(q, u.Name, u.Password, u.Super)
}

// userChange sets one of its fields, so that a request cannot succeed in part.
type userChange struct {
	Password *string `json:"password"`
	Super    *bool   `json:"super"`
}

func serveAlterUser(q *apiRequest) (any, error) {
	var c userChange
	if err := q.decodeBody(&c); err != nil {
		return nil, err
	}
	switch {
	case (c.Password == nil) == (c.Super == nil):
		return nil, badRequest("set either password or super")
	case c.Password != nil:
		return Done{true}, q.client.SetPassword(q, q.param("user"), *c.Password)
	}
	return Done{true}, q.client.SetSuper(q, q.param("user"), *c.Super)
}

func serveDeleteUser(q *apiRequest) (any, error) {
	return Done{true}, q.client.RemoveUser(q, q.param("user"))
}

type quotaList struct {
	Quotas []quota `json:"quotas"`
}

type quota struct {
	Entity access.Entity      `json:"entity"`
	Limits map[string]float64 `json:"limits"` // by Kafka's quota key
}

func serveQuotas(q *apiRequest) (any, error) {
	all, err := q.client.Quotas(q)
	out := &quotaList{Quotas: []quota{}}
	for _, x := range all {
		out.Quotas = append(out.Quotas, quota(x))
	}
	return out, err
}

func serveAlterQuotas(q *apiRequest) (any, error) {
	var change access.QuotaChange
	if err := q.decodeBody(&change); err != nil {
		return nil, err
	}
	if err := change.Check(); err != nil {
		return nil, badRequest(err.Error())
	}
	return Done{true}, q.client.SetQuotas(q, change)
}
