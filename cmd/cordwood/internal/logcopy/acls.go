package logcopy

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

// ACLScope selects the ACLs to copy.
type ACLScope string

// The scopes.
const (
	ACLsSelected ACLScope = "selected" // those that name a copied topic or group
	ACLsAll      ACLScope = "all"
	ACLsNone     ACLScope = "none"
)

// CheckEnforcesACLs refuses a cluster in which copied ACLs would protect nothing.
func (c *Conn) CheckEnforcesACLs(ctx context.Context) error {
	target, err := c.Authorizer(ctx)
	if errors.Is(err, kerr.SecurityDisabled) || err == nil && target.Mode != "enforce" {
		return fmt.Errorf("%w: the source has ACLs, and this cluster does not enforce any: set access.mode to enforce, or pass --acls none",
			ErrRefused)
	}
	return err
}

// Select returns the ACLs to create, sorted, and describes the others. topics maps the source's names to the new ones.
//
// It never returns an ALLOW without the DENYs that limit it. A prefixed or wildcard DENY would reach other resources of the target and
// miss a renamed topic, so it is narrowed to the copied ones.
func (s ACLScope) Select(acls []access.Rule, topics map[string]string, groups []string) (_ []access.Rule, omitted []string, _ error) {
	var selected []access.Rule
	names := map[kmsg.ACLResourceType]map[string]string{kmsg.ACLResourceTypeTopic: topics, kmsg.ACLResourceTypeGroup: {}}
	for _, group := range groups {
		names[kmsg.ACLResourceTypeGroup][group] = group
	}
	for _, acl := range acls {
		deny, before := acl.Permission == kmsg.ACLPermissionTypeDeny, len(selected)
		prefixed := acl.Pattern == kmsg.ACLResourcePatternTypePrefixed
		for from, to := range names[acl.Kind] {
			broad := prefixed && strings.HasPrefix(from, acl.Name) || !prefixed && acl.Name == access.AnyName
			if !prefixed && acl.Name == from || deny && broad && (s != ACLsAll || from != to) {
				literal := acl
				literal.Name, literal.Pattern = to, kmsg.ACLResourcePatternTypeLiteral
				selected = append(selected, literal)
			}
		}
		if s == ACLsAll {
			selected = append(selected, acl)
		}
		if len(selected) == before {
			omitted = append(omitted, fmt.Sprintf("ACL %s is not copied without --acls all", acl))
		} else if err := acl.Check(); err != nil && deny {
			return nil, nil, fmt.Errorf("%w: ACL %s cannot be copied: %w", ErrRefused, acl, err)
		} else if err != nil {
			omitted = append(omitted, fmt.Sprintf("ACL %s is not copied: %v", acl, err))
			selected = selected[:before]
		}
	}
	slices.SortFunc(selected, access.Compare)
	return slices.Compact(selected), omitted, nil
}

// Unmatched returns the ACLs whose principal no client of Cordwood has, such as a role or a group. A mirror copies them all the same: under
// access.allow_everyone_if_no_acl_found, a resource without them would be open to all.
func Unmatched(acls []access.Rule) []access.Rule {
	return slices.DeleteFunc(slices.Clone(acls), func(acl access.Rule) bool { return access.UserOf(acl.Principal) != "" })
}

// UnmatchedDetail says why such an ACL has no effect.
const UnmatchedDetail = "Cordwood matches only User principals"

// UnmatchedWarning describes an ACL that Unmatched has returned.
func UnmatchedWarning(acl access.Rule) string {
	return fmt.Sprintf("ACL %s has no effect here: %s", acl, UnmatchedDetail)
}

// AccessRules returns the ACLs that match a filter.
func (c *Conn) AccessRules(ctx context.Context, filter access.Filter) (acls []access.Rule, err error) {
	err = c.retryThrottled(ctx, func() (err error) {
		acls, err = c.Client.AccessRules(ctx, filter)
		return err
	})
	return acls, err
}
