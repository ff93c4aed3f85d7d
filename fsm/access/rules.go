package access

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// RulesMax is the maximum number of ACLs in a cluster.
const RulesMax = 100_000

// Rules is an immutable set of ACLs, indexed by principal and resource. nil is empty.
type Rules struct {
	byPrincipal map[string]*principalACLs
	patterns    patternIndex
	count       int

	allowByAddress bool // see WithAddressMatching
}

type principalACLs struct {
	literal       map[resource][]entry
	prefixed      map[resource][]entry
	prefixLengths [kmsg.ACLResourceTypeUser + 1][]int // by resource type, ascending
}

type resource struct {
	kind kmsg.ACLResourceType
	name string
}

// Question is an authorization request. Kind and Name are the resource type and name.
type Question struct {
	Principal string
	Host      string // address of the client
	Operation kmsg.ACLOperation
	Kind      kmsg.ACLResourceType
	Name      string
	// AllowIfNoACL is Kafka's allow.everyone.if.no.acl.found: everything is allowed on a resource that no ACL covers.
	AllowIfNoACL bool
}

// Decision is an authorization result.
type Decision struct {
	Allowed bool
	By      Rule // the deciding ACL; zero if none matched
}

// Decide authorizes a request without allocating.
func (r *Rules) Decide(q *Question) (d Decision) {
	if q.AllowIfNoACL && !r.Covers(q.Kind, q.Name) {
		return Decision{Allowed: true}
	}
	if r == nil {
		return d
	}
	hosts := r.matcher(q.Host)
	for _, p := range [...]string{q.Principal, Anyone} {
		b := r.byPrincipal[p]
		if b == nil {
			continue
		}
		if d.evaluate(b.literal[resource{q.Kind, q.Name}], q.Operation, &hosts) ||
			d.evaluate(b.literal[resource{q.Kind, AnyName}], q.Operation, &hosts) {
			return d
		}
		for _, n := range b.prefixLengths[q.Kind] {
			if n > len(q.Name) {
				break
			}
			if d.evaluate(b.prefixed[resource{q.Kind, q.Name[:n]}], q.Operation, &hosts) {
				return d
			}
		}
	}
	return d
}

// evaluate applies the ACLs of one resource pattern. A denial is final.
func (d *Decision) evaluate(rules []entry, op kmsg.ACLOperation, hosts *hostMatcher) (denied bool) {
	for i := range rules {
		rule := &rules[i]
		if !hosts.matches(rule) {
			continue
		}
		if rule.Permission == kmsg.ACLPermissionTypeDeny {
			if rule.Operation == kmsg.ACLOperationAll || rule.Operation == op {
				*d = Decision{By: rule.Rule}
				return true
			}
		} else if !d.Allowed && implies(rule.Operation, op) {
			*d = Decision{Allowed: true, By: rule.Rule}
		}
	}
	return false
}

// DecideAny reports whether the operation is authorized on at least one possible resource of a type (Kafka's authorizeByResourceType).
func (r *Rules) DecideAny(principal, host string, op kmsg.ACLOperation, kind kmsg.ACLResourceType) bool {
	if r == nil {
		return false
	}
	hosts := r.matcher(host)
	for _, p := range [...]string{principal, Anyone} {
		b := r.byPrincipal[p]
		if b == nil {
			continue
		}
		for _, byResource := range [...]map[resource][]entry{b.literal, b.prefixed} {
			for key, rules := range byResource {
				if key.kind != kind {
					continue
				}
				for i := range rules {
					if rule := &rules[i]; rule.Permission == kmsg.ACLPermissionTypeAllow && hosts.matches(rule) &&
						implies(rule.Operation, op) && !r.fullyDenied(principal, host, op, &rule.Rule) {
						return true
					}
				}
			}
		}
	}
	return false
}

// fullyDenied reports whether a DENY covers everything that an ALLOW grants.
func (r *Rules) fullyDenied(principal, host string, op kmsg.ACLOperation, allow *Rule) bool {
	if allow.Name != AnyName || allow.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		// A prefixed ALLOW is covered only by a prefixed or wildcard DENY, not by a literal one.
		d := r.Decide(&Question{Principal: principal, Host: host, Operation: op, Kind: allow.Kind, Name: allow.Name})
		return !d.Allowed && d.By.Permission == kmsg.ACLPermissionTypeDeny &&
			(allow.Pattern == kmsg.ACLResourcePatternTypeLiteral || d.By.Pattern == kmsg.ACLResourcePatternTypePrefixed || d.By.Name == AnyName)
	}
	hosts := r.matcher(host)
	for _, p := range [...]string{principal, Anyone} {
		if b := r.byPrincipal[p]; b != nil {
			var d Decision
			if d.evaluate(b.literal[resource{allow.Kind, AnyName}], op, &hosts) {
				return true
			}
		}
	}
	return false
}

// Len is the number of ACLs.
func (r *Rules) Len() int {
	if r == nil {
		return 0
	}
	return r.count
}

// Has reports whether the set contains exactly this ACL.
func (r *Rules) Has(rule Rule) bool {
	if r == nil || r.byPrincipal[rule.Principal] == nil {
		return false
	}
	return slices.Contains(r.byPrincipal[rule.Principal].byResource(rule.Pattern)[resource{rule.Kind, rule.Name}], newEntry(rule))
}

// All returns the ACLs sorted by Compare.
func (r *Rules) All() []Rule {
	if r == nil {
		return nil
	}
	out := make([]Rule, 0, r.count)
	for _, b := range r.byPrincipal {
		for _, byResource := range [...]map[resource][]entry{b.literal, b.prefixed} {
			for _, rules := range byResource {
				for i := range rules {
					out = append(out, rules[i].Rule)
				}
			}
		}
	}
	slices.SortFunc(out, Compare)
	return out
}

// With returns a copy with ACLs added, ignoring duplicates. They must have passed Check.
func (r *Rules) With(added []Rule) (*Rules, error) {
	next := r.change(added, func(old []entry, rule entry) []entry {
		if slices.Contains(old, rule) {
			return old
		}
		return append(slices.Clip(old), rule) // published sets share the old slice
	})
	if next.count > RulesMax {
		return r, fmt.Errorf("%w: %d ACLs would exceed the limit of %d: use prefixed patterns", ErrInvalidRule, next.count, RulesMax)
	}
	return next, nil
}

// Without returns a copy with ACLs removed, ignoring absent ones.
func (r *Rules) Without(removed []Rule) *Rules {
	return r.change(removed, func(old []entry, rule entry) []entry {
		i := slices.Index(old, rule)
		if i < 0 {
			return old
		}
		return slices.Concat(old[:i], old[i+1:])
	})
}

// change applies edit to the list that each ACL belongs in, cloning only the affected principals.
func (r *Rules) change(rules []Rule, edit func(old []entry, rule entry) []entry) *Rules {
	next := &Rules{byPrincipal: map[string]*principalACLs{}}
	if r != nil {
		next.byPrincipal, next.count, next.allowByAddress = maps.Clone(r.byPrincipal), r.count, r.allowByAddress
		next.patterns = r.patterns.clone()
	}
	cloned := map[string]*principalACLs{}
	for _, rule := range rules {
		b := cloned[rule.Principal]
		if b == nil {
			b = next.byPrincipal[rule.Principal].clone()
			cloned[rule.Principal] = b
		}
		byResource, key := b.byResource(rule.Pattern), resource{rule.Kind, rule.Name}
		old := byResource[key]
		edited := edit(old, newEntry(rule))
		next.count += len(edited) - len(old)
		next.patterns.add(&rule, len(edited)-len(old))
		if len(edited) == 0 {
			delete(byResource, key)
		} else {
			byResource[key] = edited
		}
	}
	for p, b := range cloned {
		if len(b.literal)+len(b.prefixed) == 0 {
			delete(next.byPrincipal, p)
			continue
		}
		b.indexPrefixLengths()
		next.byPrincipal[p] = b
	}
	next.patterns.indexPrefixLengths()
	return next
}

func (b *principalACLs) clone() *principalACLs {
	if b == nil {
		return &principalACLs{literal: map[resource][]entry{}, prefixed: map[resource][]entry{}}
	}
	return &principalACLs{literal: maps.Clone(b.literal), prefixed: maps.Clone(b.prefixed)}
}

func (b *principalACLs) byResource(p kmsg.ACLResourcePatternType) map[resource][]entry {
	if p == kmsg.ACLResourcePatternTypePrefixed {
		return b.prefixed
	}
	return b.literal
}

// indexPrefixLengths lets Decide do one lookup per distinct length instead of scanning all prefixes.
func (b *principalACLs) indexPrefixLengths() {
	b.prefixLengths = [len(b.prefixLengths)][]int{}
	for key := range b.prefixed {
		if n := b.prefixLengths[key.kind]; !slices.Contains(n, len(key.name)) {
			b.prefixLengths[key.kind] = append(n, len(key.name))
		}
	}
	for _, n := range b.prefixLengths {
		slices.Sort(n)
	}
}

// Filter is Kafka's ACL binding filter. nil and the enum value ANY match everything.
type Filter struct {
	Principal, Host *string
	Operation       kmsg.ACLOperation
	Permission      kmsg.ACLPermissionType
	Kind            kmsg.ACLResourceType
	Name            *string
	Pattern         kmsg.ACLResourcePatternType
}

// Matches reports whether the filter selects an ACL.
func (f *Filter) Matches(r *Rule) bool {
	return (f.Principal == nil || *f.Principal == r.Principal) &&
		(f.Operation == kmsg.ACLOperationAny || f.Operation == r.Operation) &&
		(f.Permission == kmsg.ACLPermissionTypeAny || f.Permission == r.Permission) &&
		(f.Kind == kmsg.ACLResourceTypeAny || f.Kind == r.Kind) && f.matchesName(r) &&
		(f.Host == nil || CanonicalHost(*f.Host) == CanonicalHost(r.Host))
}

// matchesName compares resource patterns. MATCH selects every ACL that applies to the named resource.
func (f *Filter) matchesName(r *Rule) bool {
	switch f.Pattern {
	case kmsg.ACLResourcePatternTypeAny:
		return f.Name == nil || *f.Name == r.Name
	case kmsg.ACLResourcePatternTypeMatch:
		if f.Name == nil {
			return true
		}
		if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			return strings.HasPrefix(*f.Name, r.Name)
		}
		return r.Name == AnyName || r.Name == *f.Name
	}
	return f.Pattern == r.Pattern && (f.Name == nil || *f.Name == r.Name)
}

// Matching yields the selected ACLs sorted by Compare.
func (r *Rules) Matching(f *Filter) iter.Seq[Rule] {
	return func(yield func(Rule) bool) {
		for _, rule := range r.All() {
			if f.Matches(&rule) && !yield(rule) {
				return
			}
		}
	}
}
