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
			warnOfACLNames(cmd.Context(), a, rules)
			return a.ShowResult(cmd.Context(), &aclsView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				if err := c.AddAccessRules(ctx, rules); err != nil {
					return nil, err
				}
				a.Warn(cli.ACLWarnings(rules)...)
				return viewACLs("added", rules), nil
			})
		}}, &aclsView{})
	flags.Register(a, cmd)
	return cmd
}

// warnOfACLNames warns of principals and patterns that narrowly miss what exists. What cannot be listed is not compared.
func warnOfACLNames(ctx context.Context, a *cli.App, rules []access.Rule) {
	if a.Quiet {
		return
	}
	warnings, _ := cli.Lookup(ctx, a, func(ctx context.Context, c *client.Client) ([]string, error) {
		var topics []string
		if slices.ContainsFunc(rules, cli.LooksLikeRegexp) {
			topics, _ = c.TopicNames(ctx)
		}
		return append(cli.UserCaseWarnings(rules, nil, cli.UserNames(ctx, c)), cli.PrefixWarnings(rules, topics)...), nil
	})
	a.Warn(warnings...)
}
