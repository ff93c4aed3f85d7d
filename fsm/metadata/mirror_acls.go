package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
)

// setMirrorACLs adds the wanted ACLs that are missing, and removes those that the mirror created and no longer wants.
func (s *State) setMirrorACLs(m *Mirror, wanted []access.Rule) error {
	wanted = slices.SortedFunc(slices.Values(wanted), access.Compare)
	var change AlterAccessRules
	for _, acl := range m.ACLs {
		if _, stays := slices.BinarySearchFunc(wanted, acl, access.Compare); !stays {
			change.Remove = append(change.Remove, acl)
		}
	}
	for _, acl := range wanted {
		if !s.head.rules.Has(acl) {
			change.Add = append(change.Add, acl)
		}
	}
	if m.AnyPromoted() {
		m.limitToReadOnlyTopics(&change, s.head.rules)
	}
	if len(change.Add)+len(change.Remove) == 0 {
		return nil
	}
	if err := s.alterAccessRules(&change); err != nil {
		return err
	}
	owned := slices.DeleteFunc(slices.Concat(m.ACLs, change.Add), func(acl access.Rule) bool { return !s.head.rules.Has(acl) })
	slices.SortFunc(owned, access.Compare)
	m.ACLs = slices.Compact(owned)
	return nil
}

// limitToReadOnlyTopics drops the changes of all but the literal ACLs of read-only topics. Once a topic is promoted, clients depend on this
// cluster's ACLs, and dismantling the source must not lock them out.
//
// If a dropped change would have restricted access to a read-only topic, the changes that widen it are dropped too. Otherwise the topic
// would allow what the source never did.
func (m *Mirror) limitToReadOnlyTopics(change *AlterAccessRules, current *access.Rules) {
	frozen := func(acl access.Rule) bool {
		t := m.Topics[acl.Name]
		return acl.Kind != kmsg.ACLResourceTypeTopic || acl.Pattern != kmsg.ACLResourcePatternTypeLiteral || t == nil || t.Promoted
	}
	allows := func(acl access.Rule) bool { return acl.Permission == kmsg.ACLPermissionTypeAllow }
	restrictions := slices.Concat(
		slices.DeleteFunc(slices.Clone(change.Add), func(acl access.Rule) bool { return !frozen(acl) || allows(acl) }),
		slices.DeleteFunc(slices.Clone(change.Remove), func(acl access.Rule) bool { return !frozen(acl) || !allows(acl) || !current.Has(acl) }))
	restricted := func(topic string) bool {
		f := access.Filter{Operation: kmsg.ACLOperationAny, Permission: kmsg.ACLPermissionTypeAny, Kind: kmsg.ACLResourceTypeTopic,
			Name: &topic, Pattern: kmsg.ACLResourcePatternTypeMatch}
		return slices.ContainsFunc(restrictions, func(acl access.Rule) bool { return f.Matches(&acl) })
	}
	change.Add = slices.DeleteFunc(change.Add, func(acl access.Rule) bool { return frozen(acl) || allows(acl) && restricted(acl.Name) })
	change.Remove = slices.DeleteFunc(change.Remove, func(acl access.Rule) bool { return frozen(acl) || !allows(acl) && restricted(acl.Name) })
}
