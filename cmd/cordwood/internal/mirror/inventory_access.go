package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/access"
	"cordwood/transport/client"
)

// sourceACLs returns all ACLs of the source; none if it has no authorizer.
func (l *Link) sourceACLs(ctx context.Context) ([]access.Rule, error) {
	versions, err := l.Source.Versions(ctx)
	if err != nil {
		return nil, err
	}
	if !versions.Supports(kmsg.DescribeACLs) {
		return nil, fmt.Errorf("it has no DescribeAcls: %w", kerr.UnsupportedVersion)
	}
	acls, err := l.Source.AccessRules(ctx, client.AnyRule())
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	}
	return acls, err
}

// hiddenTopics returns the names in topic ACLs of a pattern type that this user cannot describe. It leaves out literal ones that are not
// selected; any prefix may cover a selected topic.
func (l *Link) hiddenTopics(ctx context.Context, acls []access.Rule, pattern kmsg.ACLResourcePatternType) ([]string, error) {
	selects, err := l.selector()
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	for _, acl := range acls {
		named := acl.Kind == kmsg.ACLResourceTypeTopic && acl.Pattern == pattern && acl.Name != access.AnyName
		relevant := pattern == kmsg.ACLResourcePatternTypePrefixed || selects(acl.Name)
		if named && relevant && !logcopy.BrokerTopic(acl.Name) {
			names[acl.Name] = true
		}
	}
	return l.Source.Hidden(ctx, slices.Sorted(maps.Keys(names)))
}

const hiddenDetail = "the source's ACLs name it, but this user cannot describe it: grant that, or use --exclude"

// namedHiddenTopics returns the selected topics that the source's ACLs name and hide; none if it refuses to list its ACLs.
func (l *Link) namedHiddenTopics(ctx context.Context) ([]string, error) {
	acls, err := l.sourceACLs(ctx)
	if errors.As(err, new(*kerr.Error)) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the source's ACLs: %w", err)
	}
	return l.hiddenTopics(ctx, acls, kmsg.ACLResourcePatternTypeLiteral)
}

// addAccess adds the ACLs, the users, and the prefixes under which topics may be hidden.
func (v *inventory) addAccess(ctx context.Context, selects func(string) bool) {
	acls, err := v.sourceACLs(ctx)
	if err != nil {
		v.add("acl", "", VerdictFailed, "source: %v", err)
	}
	prefixes, hiddenErr := v.hiddenTopics(ctx, acls, kmsg.ACLResourcePatternTypePrefixed)
	if hiddenErr != nil {
		v.add("topic", "", VerdictFailed, "source: %v", hiddenErr)
	}
	for _, prefix := range prefixes {
		v.add("topic", prefix+"*", VerdictFailed, "the source's ACLs name this prefix, but this user cannot describe all its topics")
	}
	v.addACLs(ctx, acls, selects)
	if err == nil {
		v.addLocalACLs(ctx, acls)
	}
	v.addUsers(ctx, acls)
}

func (v *inventory) addACLs(ctx context.Context, source []access.Rule, selects func(string) bool) {
	wanted := logcopy.ACLScope(v.State.Spec.ACLs) != logcopy.ACLsNone
	var have []access.Rule
	if wanted && len(source) > 0 {
		err := v.Target.CheckEnforcesACLs(ctx)
		if err == nil {
			have, err = v.Target.AccessRules(ctx, client.AnyRule())
		}
		if errors.Is(err, logcopy.ErrRefused) {
			v.add("acl", "", VerdictDifferent, "the source has %d, and this cluster does not enforce any", len(source))
			return
		}
		if err != nil {
			v.add("acl", "", VerdictFailed, "%v", err)
			return
		}
	}
	slices.SortFunc(have, access.Compare)
	names := v.localNames()
	for _, acl := range source {
		local := acl
		namesTopic := acl.Kind == kmsg.ACLResourceTypeTopic && acl.Pattern == kmsg.ACLResourcePatternTypeLiteral && acl.Name != access.AnyName
		if namesTopic {
			local.Name = cmp.Or(names[acl.Name], acl.Name)
		}
		switch uncovered := uncoveredByRename(acl, names, have); {
		case !wanted:
			v.add("acl", acl.String(), VerdictLeftOut, "by --acls none")
		case uncovered != "":
			v.add("acl", acl.String(), VerdictDifferent, "it does not cover the renamed topic %s: add it there with cordwood acl add", uncovered)
		case access.UserOf(acl.Principal) == "" && (!namesTopic || selects(acl.Name)):
			v.add("acl", acl.String(), VerdictDifferent, "%s", logcopy.UnmatchedDetail)
		case allIn([]access.Rule{local}, have):
			v.add("acl", acl.String(), VerdictEqual, "")
		case namesTopic && !selects(acl.Name):
			v.add("acl", acl.String(), VerdictLeftOut, "its topic is not selected")
		case logcopy.ACLScope(v.State.Spec.ACLs) == logcopy.ACLsAll:
			v.add("acl", acl.String(), VerdictDifferent, "it is missing here: add it with cordwood acl add")
		default:
			v.add("acl", acl.String(), VerdictDifferent, "it is missing here: add it with cordwood acl add, or use --acls all before the promotion")
		}
	}
}

// addLocalACLs adds the ACLs of the mirror's topics that only this cluster has. An ALLOW that an operator has added, such as for the
// mirror's own user, fails no client.
func (v *inventory) addLocalACLs(ctx context.Context, source []access.Rule) {
	if logcopy.ACLScope(v.State.Spec.ACLs) == logcopy.ACLsNone {
		return
	}
	err := v.Target.CheckEnforcesACLs(ctx)
	if errors.Is(err, logcopy.ErrRefused) {
		return
	}
	var have []access.Rule
	if err == nil {
		have, err = v.Target.AccessRules(ctx, client.AnyRule())
	}
	if err != nil {
		v.add("acl", "", VerdictFailed, "%v", err)
		return
	}
	for _, acl := range have {
		covered := slices.DeleteFunc(v.State.TopicNames(), func(name string) bool { return !coversTopic(acl, name) })
		if len(covered) == 0 || slices.ContainsFunc(source, func(s access.Rule) bool { return v.isCopy(acl, s) }) {
			continue
		}
		switch {
		case acl.Permission == kmsg.ACLPermissionTypeDeny:
			v.add("acl", acl.String(), VerdictDifferent, "only this cluster has it, and it covers topic %s", covered[0])
		case allIn([]access.Rule{acl}, v.State.ACLs):
			v.add("acl", acl.String(), VerdictDifferent, "it was copied, and has been removed from the source since")
		default:
			v.add("acl", acl.String(), VerdictNotComparable, "only this cluster has it, and it covers topic %s", covered[0])
		}
	}
}

func coversTopic(acl access.Rule, topic string) bool {
	switch {
	case acl.Kind != kmsg.ACLResourceTypeTopic:
		return false
	case acl.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return strings.HasPrefix(topic, acl.Name)
	}
	return acl.Name == topic || acl.Name == access.AnyName
}

// isCopy reports whether a local ACL is one of the source, as it is or for a renamed topic.
func (l *Link) isCopy(local, source access.Rule) bool {
	t := l.State.Topics[local.Name]
	if local == source || t == nil || !coversTopic(source, t.Source) {
		return local == source
	}
	source.Name, source.Pattern = local.Name, kmsg.ACLResourcePatternTypeLiteral
	return local == source
}

// uncoveredByRename returns a topic that was renamed out of the prefix of an ACL and has no literal copy of it, or "".
func uncoveredByRename(acl access.Rule, localNames map[string]string, sorted []access.Rule) string {
	if acl.Kind != kmsg.ACLResourceTypeTopic || acl.Pattern != kmsg.ACLResourcePatternTypePrefixed {
		return ""
	}
	for _, source := range slices.Sorted(maps.Keys(localNames)) {
		literal := acl
		literal.Name, literal.Pattern = localNames[source], kmsg.ACLResourcePatternTypeLiteral
		leftPrefix := strings.HasPrefix(source, acl.Name) && !strings.HasPrefix(literal.Name, acl.Name)
		if leftPrefix && !allIn([]access.Rule{literal}, sorted) {
			return literal.Name
		}
	}
	return ""
}

// addUsers adds the source's SCRAM users, and the users that its ACLs name. No API lists those of PLAIN.
func (v *inventory) addUsers(ctx context.Context, acls []access.Rule) {
	versions, err := v.Source.Versions(ctx)
	var there []client.Account
	if err == nil && versions.Supports(kmsg.DescribeUserSCRAMCredentials) {
		there, err = v.Source.Accounts(ctx)
	} else if err == nil {
		v.add("user", "", VerdictNotComparable, "like Kafka before 2.7, the source cannot list its users, so only those with ACLs are known")
	}
	here, targetErr := v.Target.Accounts(ctx)
	if err := cmp.Or(err, targetErr); err != nil {
		v.add("user", "", VerdictFailed, "%v", err)
		return
	}
	hasSCRAM := map[string]bool{}
	for _, acl := range acls {
		if name := access.UserOf(acl.Principal); name != "" && name != access.AnyName && name != "ANONYMOUS" {
			hasSCRAM[name] = false
		}
	}
	missing := map[string][]string{} // mechanisms, by user
	for _, user := range there {
		hasSCRAM[user.Name], missing[user.Name] = true, slices.Clone(user.Mechanisms)
	}
	exists := map[string]bool{}
	for _, user := range here {
		exists[user.Name] = len(user.Mechanisms) > 0
		missing[user.Name] = slices.DeleteFunc(missing[user.Name], func(m string) bool { return slices.Contains(user.Mechanisms, m) })
	}
	for _, name := range slices.Sorted(maps.Keys(hasSCRAM)) {
		switch {
		case exists[name] && len(missing[name]) > 0:
			v.add("user", name, VerdictDifferent, "has no credential for %s here", strings.Join(missing[name], " or "))
		case exists[name]:
			v.add("user", name, VerdictNotComparable, "exists here, but passwords cannot be compared")
		case hasSCRAM[name]:
			v.add("user", name, VerdictDifferent, "must be created with cordwood user add or, from a KRaft cluster, user import")
		case strings.Contains(name, "="):
			v.add("user", name, VerdictNotComparable, "is the subject of a certificate")
		default:
			v.add("user", name, VerdictFailed, "has ACLs, and must be created with cordwood user add if it has a password, as with PLAIN")
		}
	}
}

func (v *inventory) addQuotas(ctx context.Context) {
	source, unsupported, err := v.Source.SplitQuotas(ctx)
	for _, entity := range unsupported {
		v.add("quota", entity, VerdictDifferent, "%s", logcopy.UnsupportedEntity)
	}
	if errors.Is(err, logcopy.ErrNoQuotaAPI) {
		v.add("quota", "", VerdictNotComparable, "%v", err)
		return
	}
	var target []client.Quota
	if err == nil {
		target, err = v.Target.Quotas(ctx)
	}
	if err != nil {
		v.add("quota", "", VerdictFailed, "%v", err)
		return
	}
	have := map[access.Entity]map[string]float64{}
	for _, q := range target {
		have[q.Entity] = q.Limits
	}
	for _, q := range source {
		name := logcopy.EntityName(q.Entity)
		if maps.Equal(q.Limits, have[q.Entity]) {
			v.add("quota", name, VerdictEqual, "")
		} else {
			v.add("quota", name, VerdictDifferent, "%s in the source and %s here", formatLimits(q.Limits), formatLimits(have[q.Entity]))
		}
		delete(have, q.Entity)
	}
	for entity, limits := range have {
		v.add("quota", logcopy.EntityName(entity), VerdictNotComparable, "only this cluster has it: %s", formatLimits(limits))
	}
}

func formatLimits(limits map[string]float64) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(limits)) {
		pairs = append(pairs, fmt.Sprintf("%s=%.10g", key, limits[key]))
	}
	return cmp.Or(strings.Join(pairs, ","), "none")
}

// hiddenWarnings describes the result of namedHiddenTopics.
func (l *Link) hiddenWarnings(ctx context.Context) (warnings []string) {
	hidden, err := l.namedHiddenTopics(ctx)
	if err != nil {
		return []string{err.Error()}
	}
	for _, name := range hidden {
		warnings = append(warnings, fmt.Sprintf("topic %s: %s", name, hiddenDetail))
	}
	return warnings
}

// missingACLs describes the source's ACLs that the target lacks. They cannot be copied after a promotion.
func (l *Link) missingACLs(ctx context.Context) (warnings []string) {
	selects, err := l.selector()
	if err != nil || logcopy.ACLScope(l.State.Spec.ACLs) != logcopy.ACLsSelected {
		return nil
	}
	acls, err := l.sourceACLs(ctx)
	if err != nil {
		return []string{fmt.Sprintf("the ACLs that are not copied are unknown: %v", err)}
	}
	v := &inventory{Link: l}
	v.addACLs(ctx, acls, selects)
	for _, item := range v.items {
		if item.Unexplained() && !item.unsupported() { // checkLosses reports the others
			warnings = append(warnings, fmt.Sprintf("ACL %s: %s", item.Name, item.Detail))
		}
	}
	return warnings
}
