package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/transport/client"
)

// aclView is an ACL as the command line shows it.
type aclView struct {
	Principal  string `json:"principal"`
	Permission string `json:"permission"` // allow or deny
	Operation  string `json:"operation"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"` // literal or prefixed
	Host       string `json:"host"`
}

func viewACL(r access.Rule) aclView {
	return aclView{Principal: r.Principal, Permission: strings.ToLower(r.Permission.String()), Operation: access.OperationName(r.Operation),
		Kind: access.KindName(r.Kind), Name: r.Name, Pattern: strings.ToLower(r.Pattern.String()), Host: r.Host}
}

type aclsView struct {
	APIVersion string    `json:"apiVersion"`
	Status     string    `json:"status,omitempty"` // added or removed; absent: only listed
	Rules      []aclView `json:"rules"`

	rules []access.Rule
}

func viewACLs(status string, rules []access.Rule) *aclsView {
	v := &aclsView{APIVersion: apiVersion, Status: status, Rules: []aclView{}, rules: rules}
	for _, r := range rules {
		v.Rules = append(v.Rules, viewACL(r))
	}
	return v
}

func (v *aclsView) table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "PRINCIPAL\tPERMISSION\tOPERATIONS\tRESOURCE\tHOST")
	for _, rules := range groupByResource(v.rules) {
		rules = sanitized(rules)
		r := viewACL(rules[0])
		from := "*"
		if r.Host != access.AnyHost {
			from = r.Host
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", r.Principal, r.Permission, operationList(rules), formatResource(rules[0]), from)
	}
}

func (v *aclsView) names() []string {
	var out []string
	for _, rules := range groupByResource(v.rules) {
		out = append(out, grantCommand(rules))
	}
	return out
}

// groupByResource groups ACLs that differ only in the operation.
func groupByResource(rules []access.Rule) (out [][]access.Rule) {
	at := map[access.Rule]int{}
	for _, r := range rules {
		key := r
		key.Operation = 0
		if i, known := at[key]; known {
			out[i] = append(out[i], r)
			continue
		}
		at[key] = len(out)
		out = append(out, []access.Rule{r})
	}
	return out
}

func operationList(rules []access.Rule) string {
	var names []string
	for _, r := range rules {
		names = append(names, access.OperationName(r.Operation))
	}
	return strings.Join(names, ",")
}

// formatResource formats a resource as the flags of acl add take it, such as topic pay*.
func formatResource(r access.Rule) string {
	switch {
	case r.Kind == kmsg.ACLResourceTypeCluster:
		return "cluster"
	case r.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return access.KindName(r.Kind) + " " + r.Name + "*"
	}
	return access.KindName(r.Kind) + " " + r.Name
}

// grantCommand returns the command that adds ACLs which differ only in the operation.
func grantCommand(rules []access.Rule) string {
	r := rules[0]
	principalList := "--principal " + shellQuote(r.Principal)
	if user := access.UserOf(r.Principal); user != "" {
		principalList = "--user " + shellQuote(user)
	}
	text := "cordwood acl add " + principalList + " --operation " + operationList(rules)
	if r.Kind == kmsg.ACLResourceTypeCluster {
		text += " --cluster"
	} else {
		kind, name, _ := strings.Cut(formatResource(r), " ")
		text += " --" + kind + " " + shellQuote(name)
	}
	if r.Permission == kmsg.ACLPermissionTypeDeny {
		text += " --deny"
	}
	if r.Host != access.AnyHost {
		text += " --host " + r.Host
	}
	return text
}

// shellQuote quotes s for a POSIX shell if necessary.
func shellQuote(s string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-/:@%+,=", r)
	}
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool { return !plain(r) }) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// aclFlags describe or select ACLs.
type aclFlags struct {
	users, principals  []string
	operations         []string
	topics, groups     []string
	transactions       []string
	cluster            bool
	hosts              []string
	deny               bool
	producer, consumer bool
}

func (r *aclFlags) register(a *app, cmd *cobra.Command) {
	f := cmd.Flags()
	a.registerAs(cmd)
	f.StringArrayVar(&r.users, "user", nil, "User that the ACLs apply to; '*': all users; ANONYMOUS: unauthenticated clients; may be repeated")
	f.StringArrayVar(&r.principals, "principal", nil, "Principal with its type, such as User:alice; may be repeated")
	f.StringSliceVar(&r.operations, "operation", nil, "Operations, separated by commas: read, write, create, delete, alter, describe,\n"+
		"describe-configs, alter-configs, cluster-action, idempotent-write, all")
	f.StringArrayVar(&r.topics, "topic", nil, "Topic name, prefix ('pay*') or wildcard ('*'); may be repeated")
	f.StringArrayVar(&r.groups, "group", nil, "Consumer group name, prefix or wildcard")
	f.StringArrayVar(&r.transactions, "transactional-id", nil, "Transactional id, prefix or wildcard")
	f.BoolVar(&r.cluster, "cluster", false, "The cluster resource")
	f.StringSliceVar(&r.hosts, "host", nil, "Only for clients at these IP addresses or CIDR blocks")
	f.BoolVar(&r.deny, "deny", false, "DENY ACLs, which take precedence over ALLOW ACLs")
	f.BoolVar(&r.producer, "producer", false, "ACLs for a producer: write, create and describe on --topic and --transactional-id")
	f.BoolVar(&r.consumer, "consumer", false, "ACLs for a consumer: read and describe on --topic, read on --group")
}

// resource is what a flag names, and the operations that --producer and --consumer mean on it.
type resource struct {
	kind     kmsg.ACLResourceType
	name     string
	pattern  kmsg.ACLResourcePatternType
	producer []kmsg.ACLOperation
	consumer []kmsg.ACLOperation
}

func (r *aclFlags) resources() (out []resource, err error) {
	add := func(kind kmsg.ACLResourceType, names []string, producer, consumer []kmsg.ACLOperation) {
		for _, name := range names {
			if name == "" {
				err = usage("--" + access.KindName(kind) + " is empty")
			}
			x := resource{kind, name, kmsg.ACLResourcePatternTypeLiteral, producer, consumer}
			if begin, ok := strings.CutSuffix(name, "*"); ok && begin != "" {
				x.name, x.pattern = begin, kmsg.ACLResourcePatternTypePrefixed
			}
			out = append(out, x)
		}
	}
	const read, write, create, describe = kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDescribe
	add(kmsg.ACLResourceTypeTopic, r.topics, []kmsg.ACLOperation{write, create, describe}, []kmsg.ACLOperation{read, describe})
	add(kmsg.ACLResourceTypeGroup, r.groups, nil, []kmsg.ACLOperation{read})
	add(kmsg.ACLResourceTypeTransactionalId, r.transactions, []kmsg.ACLOperation{write, describe}, nil)
	if r.cluster {
		add(kmsg.ACLResourceTypeCluster, []string{access.ClusterName}, nil, nil)
	}
	return out, err
}

func (r *aclFlags) principalList() ([]string, error) {
	principalList := slices.Clone(r.principals)
	for _, p := range principalList {
		if kind, name, ok := strings.Cut(p, ":"); !ok || kind == "" || name == "" {
			return nil, usage(fmt.Sprintf("--principal %s: include the principal type, such as User:%s", p, p))
		}
	}
	for _, u := range r.users {
		if u == "" {
			return nil, usage("--user is empty")
		}
		principalList = append(principalList, access.Principal(u))
	}
	return principalList, nil
}

// operationsFor lists the operations that the flags select on a resource.
func (r *aclFlags) operationsFor(x *resource) ([]kmsg.ACLOperation, error) {
	var out []kmsg.ACLOperation
	for _, word := range r.operations {
		op, err := kmsg.ParseACLOperation(word)
		if err != nil || op == kmsg.ACLOperationAny {
			return nil, usage(fmt.Sprintf("--operation %s: write read, write, create, delete, alter, describe, describe-configs, alter-configs, "+
				"cluster-action, idempotent-write or all", word))
		}
		if x != nil && !applies(op, x.kind) {
			return nil, usage(fmt.Sprintf("--operation %s does not apply to a %s", word, access.KindName(x.kind)))
		}
		out = append(out, op)
	}
	if x != nil && r.producer {
		out = append(out, x.producer...)
	}
	if x != nil && r.consumer {
		out = append(out, x.consumer...)
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// applies reports whether an operation is valid for a resource type. Unknown types accept all.
func applies(op kmsg.ACLOperation, kind kmsg.ACLResourceType) bool {
	known := access.Bits(kind, func(kmsg.ACLOperation) bool { return true })
	return known == 0 || op == kmsg.ACLOperationAll || known&(1<<op) != 0
}

// rules expands the flags into ACLs.
func (r *aclFlags) rules() ([]access.Rule, error) {
	principalList, err := r.principalList()
	if err != nil {
		return nil, err
	}
	resources, err := r.resources()
	if err != nil {
		return nil, err
	}
	hosts := r.hosts
	if len(hosts) == 0 {
		hosts = []string{access.AnyHost}
	}
	permission := kmsg.ACLPermissionTypeAllow
	if r.deny {
		permission = kmsg.ACLPermissionTypeDeny
	}
	switch {
	case len(principalList) == 0:
		return nil, usage("specify a principal: --user NAME")
	case len(resources) == 0:
		return nil, usage("specify a resource: --topic, --group, --transactional-id or --cluster")
	case len(r.operations) == 0 && !r.producer && !r.consumer:
		return nil, usage("specify an operation: --operation, --producer or --consumer")
	case (r.producer || r.consumer) && r.deny:
		return nil, usage("--producer and --consumer only create ALLOW ACLs: specify the --operation to deny")
	case r.consumer && (len(r.groups) == 0 || len(r.topics) == 0):
		return nil, usage("--consumer needs --topic and --group")
	case r.producer && len(r.topics) == 0:
		return nil, usage("--producer needs --topic")
	}
	var out []access.Rule
	for i := range resources {
		x := &resources[i]
		operations, err := r.operationsFor(x)
		if err != nil {
			return nil, err
		}
		for _, p := range principalList {
			for _, host := range hosts {
				for _, op := range operations {
					out = append(out, access.Rule{Principal: p, Host: host, Operation: op, Permission: permission, Kind: x.kind, Name: x.name,
						Pattern: x.pattern})
				}
			}
		}
	}
	return out, nil
}

// filter returns a predicate for the ACLs that match every given flag. With covering, prefixed and wildcard ACLs that cover a named
// resource match too.
func (r *aclFlags) filter(covering bool) (func(access.Rule) bool, error) {
	principalList, err := r.principalList()
	if err != nil {
		return nil, err
	}
	resources, err := r.resources()
	if err != nil {
		return nil, err
	}
	if _, err := r.operationsFor(nil); err != nil {
		return nil, err
	}
	return func(rule access.Rule) bool {
		sameHost := func(host string) bool { return access.CanonicalHost(host) == access.CanonicalHost(rule.Host) }
		if len(principalList) > 0 && !slices.Contains(principalList, rule.Principal) ||
			len(r.hosts) > 0 && !slices.ContainsFunc(r.hosts, sameHost) ||
			r.deny && rule.Permission != kmsg.ACLPermissionTypeDeny {
			return false
		}
		if len(resources) == 0 {
			operations, _ := r.operationsFor(nil) // checked above
			return len(operations) == 0 || slices.Contains(operations, rule.Operation)
		}
		return slices.ContainsFunc(resources, func(x resource) bool {
			f := client.AnyRule()
			f.Kind, f.Name, f.Pattern = x.kind, &x.name, x.pattern
			if covering && x.pattern == kmsg.ACLResourcePatternTypeLiteral {
				f.Pattern = kmsg.ACLResourcePatternTypeMatch
			}
			if !f.Matches(&rule) {
				return false
			}
			operations, err := r.operationsFor(&x)
			return err == nil && (len(operations) == 0 || slices.Contains(operations, rule.Operation))
		})
	}, nil
}

func newACLCommand(a *app) *cobra.Command {
	return group("acl", "Manage ACLs and explain authorization decisions", []string{"acls"},
		newACLList(a), newACLAdd(a), newACLRemove(a), newACLWhy(a), newACLSuggest(a))
}

func newACLList(a *app) *cobra.Command {
	var flags aclFlags
	cmd := a.shaped(&cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List ACLs", Args: takes(0, 0, "no arguments"),
		Long:    "List ACLs, filtered by the flags. --topic NAME also selects prefixed and wildcard ACLs that match the topic.",
		Example: "  cordwood acl list --user alice\n  cordwood acl list --topic payments",
		RunE: func(cmd *cobra.Command, _ []string) error {
			selected, err := flags.filter(true)
			if err != nil {
				return err
			}
			return a.showResult(cmd.Context(), &aclsView{}, func(ctx context.Context, c *client.Client) (view, error) {
				rules, err := c.AccessRules(ctx, client.AnyRule())
				if err != nil {
					return nil, err
				}
				return viewACLs("", slices.DeleteFunc(rules, func(r access.Rule) bool { return !selected(r) })), nil
			})
		}}, &aclsView{})
	flags.register(a, cmd)
	return cmd
}

func newACLAdd(a *app) *cobra.Command {
	var flags aclFlags
	cmd := a.shaped(&cobra.Command{Use: "add", Short: "Add ALLOW or DENY ACLs", Args: takes(0, 0, "only flags"),
		Example: "  cordwood acl add --user alice --operation read,write --topic 'pay*'\n" +
			"  cordwood acl add --user shop --producer --topic orders\n" +
			"  cordwood acl add --user billing --consumer --topic orders --group billing\n" +
			"  cordwood acl add --user '*' --operation delete --topic '*' --deny",
		RunE: func(cmd *cobra.Command, _ []string) error {
			rules, err := flags.rules()
			if err != nil {
				return err
			}
			return a.showResult(cmd.Context(), &aclsView{}, func(ctx context.Context, c *client.Client) (view, error) {
				if err := c.AddAccessRules(ctx, rules); err != nil {
					return nil, err
				}
				for _, same := range groupByResource(rules) {
					if reason := same[0].NeverMatches(); reason != "" {
						a.note("warning: an ACL was stored but would never match: %s", reason)
					}
				}
				return viewACLs("added", rules), nil
			})
		}}, &aclsView{})
	flags.register(a, cmd)
	return cmd
}

func newACLRemove(a *app) *cobra.Command {
	var flags aclFlags
	var yes bool
	cmd := a.shaped(&cobra.Command{Use: "remove", Aliases: []string{"rm", "delete"}, Short: "Remove ACLs",
		Args: takes(0, 0, "only flags"),
		Long: "Remove the ACLs that match all flags: --user alice selects all ACLs of alice. --topic 'pay*' selects only\n" +
			"ACLs for exactly that prefix.",
		Example: "  cordwood acl remove --user alice --topic 'pay*'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			selected, err := flags.filter(false)
			if err != nil {
				return err
			}
			if len(flags.users)+len(flags.principals)+len(flags.topics)+len(flags.groups)+len(flags.transactions) == 0 && !flags.cluster {
				return usage("specify which ACLs: --user, --topic, --group, --transactional-id or --cluster")
			}
			return a.removeACLs(cmd.Context(), selected, yes)
		}}, &aclsView{})
	flags.register(a, cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

// removeACLs lists the matching ACLs before it prompts for confirmation.
func (a *app) removeACLs(ctx context.Context, selected func(access.Rule) bool, yes bool) error {
	var found []access.Rule
	err := a.withClient(ctx, func(ctx context.Context, c *client.Client) (err error) {
		found, err = c.AccessRules(ctx, client.AnyRule())
		return err
	})
	if err != nil {
		return err
	}
	found = slices.DeleteFunc(found, func(r access.Rule) bool { return !selected(r) })
	if len(found) == 0 {
		return newFailure(exitNotFound, "no ACL matches: nothing was changed")
	}
	if !yes {
		for _, r := range found {
			a.note("  %s", r)
		}
	}
	if err := a.confirm(ctx, yes, "removing "+count(len(found), "ACL")); err != nil {
		return err
	}
	return a.showResult(ctx, &aclsView{}, func(ctx context.Context, c *client.Client) (view, error) {
		removed, err := c.RemoveAccessRules(ctx, found)
		if err != nil {
			return nil, err
		}
		return viewACLs("removed", removed), nil
	})
}
