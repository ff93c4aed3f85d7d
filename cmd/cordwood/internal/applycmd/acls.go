package applycmd

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/access"
	"cordwood/transport/client"
)

// planACLs adds all ACLs in one request, and removes all in another. Between single ACLs, the caller could lack a permission that it has
// both before and after.
func (p *planner) planACLs(ctx context.Context) error {
	have, err := p.conn.AccessRules(ctx, client.AnyRule())
	switch {
	case errors.Is(err, kerr.SecurityDisabled) && p.file.needsACLs == nil:
		return nil
	case errors.Is(err, kerr.SecurityDisabled):
		return p.file.needsACLs.errorf("the cluster has no ACLs: set access.mode to enforce or report")
	case err != nil:
		return err
	}
	exists, wanted, named := map[access.Rule]bool{}, map[access.Rule]bool{}, map[string]bool{}
	for _, r := range have {
		exists[canonical(r)] = true
	}
	var declared, added, kept, removed []access.Rule
	for _, entry := range p.file.ACLs {
		named[entry.Principal] = true
		declared = append(declared, entry.rules...)
		for _, r := range entry.rules {
			hasTwoWildcards := strings.EqualFold(entry.Pattern, "prefixed") && strings.HasSuffix(r.Name, "*")
			if hasTwoWildcards && isDeny(r) && !exists[canonical(r)] { // an export must still match its cluster
				return entry.errorf("this DENY would match only names with a *: remove either the * or the pattern")
			}
			if !exists[canonical(r)] && !wanted[canonical(r)] {
				added = append(added, r)
			}
			wanted[canonical(r)] = true
		}
	}
	p.warnings = append(p.warnings, cli.ACLWarnings(declared)...)
	p.warnOfACLNames(ctx, declared, have)
	slices.SortFunc(added, access.Compare)
	revoked := map[string]int{} // by user
	for _, r := range have {
		owner := p.file.Users[access.UserOf(r.Principal)]
		isOtherGrant := !wanted[canonical(r)] && !isDeny(r)
		isRevoked := isOtherGrant && owner != nil && owner.CompleteACLs
		if isRevoked {
			revoked[access.UserOf(r.Principal)]++
		}
		if isRevoked || !wanted[canonical(r)] && p.prunesACL(r) {
			removed = append(removed, r)
			continue
		}
		kept = append(kept, r)
		if isOtherGrant && (owner != nil || named[r.Principal]) {
			p.note("the file lacks an ACL that %s; it stays without completeAcls", r)
		}
	}
	p.warnOfRevocations(revoked)
	if len(added)+len(removed) == 0 {
		return nil
	}
	after := slices.Concat(kept, added)
	if err := p.checkOwnPermissions(ctx, have, after); err != nil {
		return err
	}
	if len(added) > 0 {
		p.add(&change{Action: actionCreate, Kind: "acls", Details: describeACLs(added),
			run: func(ctx context.Context) error { return p.conn.AddAccessRules(ctx, added) }})
	}
	if len(removed) > 0 {
		p.add(&change{Action: actionDelete, Kind: "acls", Details: describeACLs(removed), Risks: removalRisks(removed, after),
			run: func(ctx context.Context) error {
				_, err := p.conn.RemoveAccessRules(ctx, removed)
				return err
			}})
	}
	return nil
}

func isDeny(r access.Rule) bool { return r.Permission == kmsg.ACLPermissionTypeDeny }

func canonical(r access.Rule) access.Rule {
	r.Host = access.CanonicalHost(r.Host)
	return r
}

// prunesACL reports whether an ACL covers only names that have the prefix, and is not that of a topic which pruning skips.
func (p *planner) prunesACL(r access.Rule) bool {
	spared := r.Kind == kmsg.ACLResourceTypeTopic && r.Pattern == kmsg.ACLResourcePatternTypeLiteral && p.sparedTopics[r.Name]
	return r.Kind != kmsg.ACLResourceTypeCluster && r.Name != access.AnyName && p.prunes(r.Name) && !spared
}

func describeACLs(rules []access.Rule) (lines []string) {
	for _, r := range rules {
		lines = append(lines, r.String())
	}
	return lines
}

// removalRisks names the removed ACLs that restrict access. A resource's last ACL does, because a node may allow everyone on a resource
// that has none.
func removalRisks(removed, remaining []access.Rule) (found []string) {
	covered := map[string]bool{}
	for _, r := range remaining {
		covered[access.ResourceName(r.Kind, r.Name, r.Pattern)] = true
	}
	for _, r := range removed {
		if isDeny(r) {
			found = append(found, "it removes an ACL that "+r.String())
		}
		if resource := access.ResourceName(r.Kind, r.Name, r.Pattern); !covered[resource] {
			found = append(found, "it removes the last ACL of "+resource)
			covered[resource] = true
		}
	}
	return found
}
