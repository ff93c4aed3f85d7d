package admincmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/access"
	"cordwood/transport/client"
)

// aclWhyView is an authorization decision with its reason.
type aclWhyView struct {
	APIVersion string   `json:"apiVersion"`
	Allowed    bool     `json:"allowed"`         // by the ACLs
	Enforced   bool     `json:"enforced"`        // false: all requests are allowed
	Reason     string   `json:"reason"`          // human-readable
	Rule       *aclView `json:"rule,omitempty"`  // the deciding ACL
	Grant      string   `json:"grant,omitempty"` // the command that would allow it
}

func (v *aclWhyView) Table(w io.Writer, _ bool) {
	verdict := map[bool]string{true: "YES", false: "NO"}[v.Allowed]
	fmt.Fprintf(w, "%s  %s\n", verdict, v.Reason)
	if !v.Enforced {
		fmt.Fprintln(w, "access.mode is not enforce yet: all requests are allowed")
	}
	if v.Grant != "" {
		fmt.Fprintf(w, "→ %s\n", v.Grant)
	}
}

func (v *aclWhyView) Names() []string {
	return []string{map[bool]string{true: "yes", false: "no"}[v.Allowed]}
}

func newACLWhy(a *cli.App) *cobra.Command {
	var host string
	cmd := a.Shaped(&cobra.Command{Use: "why USER OPERATION RESOURCE", Short: "Explain an authorization decision",
		Args: cli.Takes(3, 4, "a user, an operation and a resource"),
		Long: "Show whether a user is authorized for an operation, and which ACL decides. If no ACL matches, print the command that\n" +
			"adds one. RESOURCE is a topic, or group NAME, transactional-id NAME or cluster.",
		Example: "  cordwood acl why alice write orders\n  cordwood acl why billing read group billing",
		RunE: func(cmd *cobra.Command, args []string) error {
			q, err := parseAccessRequest(args[0], args[1], strings.Join(args[2:], " "))
			if err != nil {
				return err
			}
			q.Host = host
			return a.ShowResult(cmd.Context(), &aclWhyView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				authorizer, err := c.Authorizer(ctx)
				if err != nil {
					return nil, err
				}
				return viewWhy(q, authorizer), nil
			})
		}}, &aclWhyView{})
	cmd.Flags().StringVar(&host, "host", "", "Client address, for ACLs with a host")
	return cmd
}

// parseAccessRequest parses arguments such as alice write topic orders.
func parseAccessRequest(user, operation, resource string) (q access.Question, err error) {
	q.Principal = access.Principal(user)
	if q.Operation, err = kmsg.ParseACLOperation(operation); err != nil || q.Operation <= kmsg.ACLOperationAll {
		return q, cli.Usage(fmt.Sprintf(
			"unknown operation %s: write read, write, create, delete, alter, describe, describe-configs, alter-configs, "+
				"cluster-action or idempotent-write", operation))
	}
	kind, name, named := strings.Cut(resource, " ")
	if !named {
		kind, name, named = strings.Cut(resource, ":")
	}
	if !named {
		if kind, name = "topic", resource; resource == "cluster" {
			kind = resource
		}
	}
	q.Kind, err = kmsg.ParseACLResourceType(kind)
	if err != nil || q.Kind == kmsg.ACLResourceTypeAny || name == "" {
		return q, cli.Usage(fmt.Sprintf("invalid resource %s: write a topic's name; topic, group or transactional-id with a name; or cluster",
			resource))
	}
	if q.Name = name; q.Kind == kmsg.ACLResourceTypeCluster {
		q.Name = access.ClusterName
	}
	if !cli.Applies(q.Operation, q.Kind) {
		return q, cli.Usage(fmt.Sprintf("%s does not apply to a %s", operation, access.KindName(q.Kind)))
	}
	return q, nil
}

func viewWhy(q access.Question, authorizer *client.Authorizer) *aclWhyView {
	why := authorizer.Why(q)
	v := &aclWhyView{APIVersion: cli.APIVersion, Allowed: why.Allowed, Enforced: authorizer.Mode == "enforce" || authorizer.Mode == ""}
	if why.By != nil {
		r := viewACL(*why.By)
		v.Rule = &r
	}
	switch {
	case why.Super:
		v.Reason = access.UserOf(q.Principal) + " is a super user and bypasses ACLs"
	case why.By != nil:
		v.Reason = "an ACL " + why.By.String()
	case why.Uncovered != "":
		v.Reason = why.Uncovered + " has no ACL, and access.allow_everyone_if_no_acl_found is true"
	default:
		v.Reason = fmt.Sprintf("no ACL allows %s %s on %s", q.Principal, access.OperationName(q.Operation),
			access.ResourceName(q.Kind, q.Name, kmsg.ACLResourcePatternTypeLiteral))
		if authorizer.AllowIfNoACL {
			v.Reason += "; it has other ACLs, so access.allow_everyone_if_no_acl_found does not apply"
		}
	}
	if why.Allowed && !why.Super && q.Host == "" {
		if hosts := authorizer.DeniedHosts(q); len(hosts) > 0 {
			v.Reason += ", but it is denied from " + strings.Join(hosts, ", ") + ": check an address with --host"
		}
	}
	if !why.Allowed && why.By == nil {
		v.Grant = cli.GrantCommand([]access.Rule{allowACL(q)})
	}
	return v
}

// allowACL returns the ACL that allows exactly q.
func allowACL(q access.Question) access.Rule {
	return access.Rule{Principal: q.Principal, Host: access.AnyHost, Operation: q.Operation, Permission: kmsg.ACLPermissionTypeAllow,
		Kind: q.Kind, Name: q.Name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
}
