package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
)

const aclsPerRequest = 500

// planAccess returns the ACLs to create, and checks that the cluster will enforce them.
func (r *restoration) planAccess(ctx context.Context) ([]access.Rule, error) {
	hasSchemas := r.m.topicsByName()[metadata.SchemasTopic] != nil
	r.result.Warnings = append(r.result.Warnings, logcopy.SecretsWarnings(r.m.ClusterID, hasSchemas)...)
	for _, q := range r.m.Quotas {
		change := access.QuotaChange{Entity: q.Entity, Set: q.Limits}
		if !r.opt.Quotas {
			r.warn("the quotas of %s are not restored without --quotas", logcopy.EntityName(q.Entity))
		} else if err := change.Check(); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrRefused, err)
		}
	}
	if len(r.m.ACLs) == 0 || r.opt.ACLs == logcopy.ACLsNone {
		return nil, nil
	}
	if err := r.target.CheckEnforcesACLs(ctx); err != nil {
		return nil, err
	}
	return r.selectACLs()
}

func (r *restoration) selectACLs() ([]access.Rule, error) {
	topics, groups := map[string]string{}, []string{}
	for _, t := range r.m.Topics {
		topics[t.Name] = r.newName(t.Name)
	}
	for _, o := range r.m.Offsets {
		groups = append(groups, o.Group)
	}
	for _, g := range r.m.ShareGroups {
		groups = append(groups, g.Name)
	}
	selected, omitted, err := r.opt.ACLs.Select(r.m.ACLs, topics, groups)
	r.result.Warnings = append(r.result.Warnings, omitted...)
	for _, acl := range logcopy.Unmatched(selected) {
		r.warn("%s", logcopy.UnmatchedWarning(acl))
		if acl.Permission == kmsg.ACLPermissionTypeDeny { // CreateAcls refuses it
			selected = slices.DeleteFunc(selected, func(other access.Rule) bool { return other == acl })
		}
	}
	return selected, err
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
