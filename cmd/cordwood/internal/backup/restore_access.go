package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
)

// ACLScope selects the ACLs to restore.
type ACLScope string

// The scopes.
const (
	ACLsSelected ACLScope = "selected" // those that name a restored topic or group
	ACLsAll      ACLScope = "all"
	ACLsNone     ACLScope = "none"
)

const aclsPerRequest = 500

// planAccess returns the ACLs to create, and checks that the cluster will enforce them.
func (r *restoration) planAccess(ctx context.Context) ([]access.Rule, error) {
	for _, q := range r.m.Quotas {
		change := access.QuotaChange{Entity: q.Entity, Set: q.Limits}
		if !r.opt.Quotas {
			r.warn("the quotas of %v are not restored without --quotas", q.Entity)
		} else if err := change.Check(); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrRefused, err)
		}
	}
	if len(r.m.ACLs) == 0 || r.opt.ACLs == ACLsNone {
		return nil, nil
	}
	target, err := r.target.Authorizer(ctx)
	if errors.Is(err, kerr.SecurityDisabled) || err == nil && target.Mode != "enforce" {
		err = fmt.Errorf("%w: the source had ACLs, and this cluster does not enforce any: set access.mode to enforce, or pass --acls none",
			ErrRefused)
	}
	if err != nil {
		return nil, err
	}
	return r.selectACLs()
}

// selectACLs never returns an ALLOW without the DENYs that limit it. A prefixed or wildcard DENY would reach other resources of the
// target and miss a renamed topic, so it is narrowed to the restored ones.
func (r *restoration) selectACLs() (selected []access.Rule, err error) {
	names := map[kmsg.ACLResourceType]map[string]string{kmsg.ACLResourceTypeTopic: {}, kmsg.ACLResourceTypeGroup: {}} // old to new
	for _, t := range r.m.Topics {
		names[kmsg.ACLResourceTypeTopic][t.Name] = r.newName(t.Name)
	}
	for _, o := range r.m.Offsets {
		names[kmsg.ACLResourceTypeGroup][o.Group] = o.Group
	}
	for _, acl := range r.m.ACLs {
		deny, before := acl.Permission == kmsg.ACLPermissionTypeDeny, len(selected)
		prefixed := acl.Pattern == kmsg.ACLResourcePatternTypePrefixed
		for from, to := range names[acl.Kind] {
			broad := prefixed && strings.HasPrefix(from, acl.Name) || !prefixed && acl.Name == access.AnyName
			if !prefixed && acl.Name == from || deny && broad && (r.opt.ACLs != ACLsAll || from != to) {
				literal := acl
				literal.Name, literal.Pattern = to, kmsg.ACLResourcePatternTypeLiteral
				selected = append(selected, literal)
			}
		}
		if r.opt.ACLs == ACLsAll {
			selected = append(selected, acl)
		}
		if len(selected) == before {
			r.warn("ACL %s is not restored without --acls all", acl)
		} else if err := acl.Check(); err != nil && deny {
			return nil, fmt.Errorf("%w: ACL %s cannot be restored: %w", ErrRefused, acl, err)
		} else if err != nil {
			r.warn("ACL %s is not restored: %v", acl, err)
			selected = selected[:before]
		}
	}
	slices.SortFunc(selected, access.Compare)
	return slices.Compact(selected), nil
}

// restoreAccess creates the DENYs before the ALLOWs, and then the quotas.
func (r *restoration) restoreAccess(ctx context.Context, acls []access.Rule) error {
	for _, permission := range []kmsg.ACLPermissionType{kmsg.ACLPermissionTypeDeny, kmsg.ACLPermissionTypeAllow} {
		of := slices.DeleteFunc(slices.Clone(acls), func(acl access.Rule) bool { return acl.Permission != permission })
		for some := range slices.Chunk(of, aclsPerRequest) {
			if err := r.target.AddAccessRules(ctx, some); err != nil {
				return err
			}
			r.result.ACLs += len(some)
		}
	}
	if !r.opt.Quotas {
		return nil
	}
	for _, q := range r.m.Quotas {
		if err := r.target.SetQuotas(ctx, access.QuotaChange{Entity: q.Entity, Set: q.Limits}); err != nil {
			return err
		}
		r.result.Quotas++
	}
	return nil
}
