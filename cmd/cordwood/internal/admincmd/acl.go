package admincmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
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
	v := &aclsView{APIVersion: cli.APIVersion, Status: status, Rules: []aclView{}, rules: rules}
	for _, r := range rules {
		v.Rules = append(v.Rules, viewACL(r))
	}
	return v
}

func (v *aclsView) Table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "PRINCIPAL\tPERMISSION\tOPERATIONS\tRESOURCE\tHOST")
	for _, rules := range groupByResource(v.rules) {
		rules = slices.Clone(rules)
		rules[0].Principal, rules[0].Name = access.DisplayName(rules[0].Principal), access.DisplayName(rules[0].Name)
		rules = cli.Sanitized(rules)
		r := viewACL(rules[0])
		from := "*"
		if r.Host != access.AnyHost {
			from = r.Host
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", r.Principal, r.Permission, cli.OperationList(rules), cli.FormatResource(rules[0]), from)
	}
}

func (v *aclsView) Names() []string {
	var out []string
	for _, rules := range groupByResource(v.rules) {
		out = append(out, cli.GrantCommand(rules))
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

// NewACLCommand returns the acl command.
func NewACLCommand(a *cli.App) *cobra.Command {
	return cli.Group("acl", "Manage ACLs and explain authorization decisions", []string{"acls"},
		newACLList(a), newACLAdd(a), newACLRemove(a), newACLWhy(a), newACLSuggest(a))
}

func newACLList(a *cli.App) *cobra.Command {
	var flags cli.ACLFlags
	cmd := a.Shaped(&cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List ACLs", Args: cli.Takes(0, 0, "no arguments"),
		Long:    "List ACLs, filtered by the flags. --topic NAME also selects prefixed and wildcard ACLs that match the topic.",
		Example: "  cordwood acl list --user alice\n  cordwood acl list --topic payments",
		RunE: func(cmd *cobra.Command, _ []string) error {
			selected, err := flags.Filter(true)
			if err != nil {
				return err
			}
			return a.ShowResult(cmd.Context(), &aclsView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				rules, err := c.AccessRules(ctx, client.AnyRule())
				if err != nil {
					return nil, err
				}
				return viewACLs("", slices.DeleteFunc(rules, func(r access.Rule) bool { return !selected(r) })), nil
			})
		}}, &aclsView{})
	flags.Register(a, cmd)
	return cmd
}

func newACLAdd(a *cli.App) *cobra.Command {
	var flags cli.ACLFlags
	cmd := a.Shaped(&cobra.Command{Use: "add", Short: "Add ALLOW or DENY ACLs", Args: cli.Takes(0, 0, "only flags"),
		Example: "  cordwood acl add --user alice --operation read,write --topic 'pay*'\n" +
			"  cordwood acl add --user shop --producer --topic orders\n" +
			"  cordwood acl add --user billing --consumer --topic orders --group billing\n" +
			"  cordwood acl add --user '*' --operation delete --topic '*' --deny",
		RunE: func(cmd *cobra.Command, _ []string) error {
			rules, err := flags.Rules()
			if err != nil {
				return err
			}
			return a.ShowResult(cmd.Context(), &aclsView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				if err := c.AddAccessRules(ctx, rules); err != nil {
					return nil, err
				}
				for _, same := range groupByResource(rules) {
					if reason := same[0].NeverMatches(); reason != "" {
						a.Note("warning: an ACL was stored but would never match: %s", reason)
					}
				}
				warnOfHiddenCharacters(a, rules)
				return viewACLs("added", rules), nil
			})
		}}, &aclsView{})
	flags.Register(a, cmd)
	return cmd
}

// warnOfHiddenCharacters warns once for each name that resembles another one.
func warnOfHiddenCharacters(a *cli.App, rules []access.Rule) {
	var names []string
	for _, r := range rules {
		names = append(names, r.Principal, r.Name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if access.HasHiddenCharacters(name) {
			a.Note("warning: %s has a space or an invisible character, and the ACL applies only to exactly that name", access.DisplayName(name))
		}
	}
}

func newACLRemove(a *cli.App) *cobra.Command {
	var flags cli.ACLFlags
	var yes bool
	cmd := a.Shaped(&cobra.Command{Use: "remove", Aliases: []string{"rm", "delete"}, Short: "Remove ACLs",
		Args: cli.Takes(0, 0, "only flags"),
		Long: "Remove the ACLs that match all flags: --user alice selects all ACLs of alice. --topic 'pay*' selects only\n" +
			"ACLs for exactly that prefix.",
		Example: "  cordwood acl remove --user alice --topic 'pay*'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			selected, err := flags.Filter(false)
			if err != nil {
				return err
			}
			if len(flags.Users)+len(flags.Principals)+len(flags.Topics)+len(flags.Groups)+len(flags.Transactions) == 0 && !flags.Cluster {
				return cli.Usage("specify which ACLs: --user, --topic, --group, --transactional-id or --cluster")
			}
			return removeACLs(cmd.Context(), a, selected, yes)
		}}, &aclsView{})
	flags.Register(a, cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

// removeACLs lists the matching ACLs before it prompts for confirmation.
func removeACLs(ctx context.Context, a *cli.App, selected func(access.Rule) bool, yes bool) error {
	var found []access.Rule
	err := a.WithClient(ctx, func(ctx context.Context, c *client.Client) (err error) {
		found, err = c.AccessRules(ctx, client.AnyRule())
		return err
	})
	if err != nil {
		return err
	}
	found = slices.DeleteFunc(found, func(r access.Rule) bool { return !selected(r) })
	if len(found) == 0 {
		return cli.NewFailure(cli.ExitNotFound, "no ACL matches: nothing was changed")
	}
	if !yes {
		for _, r := range found {
			a.Note("  %s", r)
		}
	}
	if err := a.Confirm(ctx, yes, "removing "+cli.Count(len(found), "ACL")); err != nil {
		return err
	}
	return a.ShowResult(ctx, &aclsView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
		removed, err := c.RemoveAccessRules(ctx, found)
		if err != nil {
			return nil, err
		}
		return viewACLs("removed", removed), nil
	})
}
