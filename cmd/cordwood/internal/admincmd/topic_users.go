package admincmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

type usersView struct {
	APIVersion string `json:"apiVersion"`
	client.TopicUsers

	now time.Time
}

func (v *usersView) Table(w io.Writer, _ bool) {
	if len(v.Users) > 0 {
		fmt.Fprintln(w, "USE\tCLIENT\tHOST\tSOFTWARE\tGROUP\tFIRST\tLAST")
		for _, u := range v.Users {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", u.Use, cli.Dash(u.ClientID), u.Host, cli.Dash(u.Software),
				cli.Dash(strings.Join(u.Groups, ",")), client.Ago(u.First), client.Ago(u.Last))
		}
		if v.Forgotten > 0 {
			fmt.Fprintf(w, "and %s that the nodes no longer track\n", cli.Count(v.Forgotten, "earlier user"))
		}
		fmt.Fprintln(w)
	}
	if len(v.Groups) > 0 {
		fmt.Fprintln(w, "GROUP\tMEMBERS\tOFFSETS")
		for _, g := range v.Groups {
			offsets := "kept"
			if g.Expires > 0 {
				offsets = "expire in " + client.Roughly(time.UnixMilli(g.Expires).Sub(v.now))
			}
			fmt.Fprintf(w, "%s\t%d\t%s\n", g.Name, g.Members, offsets)
		}
		fmt.Fprintln(w)
	}
	verdict := map[string]string{
		client.TopicUnused: "Safe to delete", client.TopicUsed: "Not safe to delete", client.TopicUnknown: "Not known to be safe to delete",
	}[v.Verdict]
	fmt.Fprintf(w, "%s: %s.\n", verdict, v.Reason)
}

func (v *usersView) Names() []string {
	var out []string
	for _, u := range v.Users {
		out = append(out, u.ClientID)
	}
	return out
}

func newTopicUsers(a *cli.App) *cobra.Command {
	var watched time.Duration
	cmd := &cobra.Command{Use: "users NAME", Short: "Show who uses a topic, and whether it can be deleted",
		Args: cli.Takes(1, 1, "a topic"),
		Long: `Show which clients write to a topic and read from it, and whether it is safe to delete.

A topic is safe to delete if no client has used it since the nodes started, and no group is subscribed to it or keeps offsets
in it, and it has no deletion.protection. Nodes track clients in memory, so a restart resets the observation period. The verdict
names that period, and is "not known" while a node does not respond, or if the nodes have watched for less than --watched.

Reading with ` + "`cordwood consume`" + ` counts as use. Replication and metadata requests do not.

The exit code is 0 if the topic is safe to delete, and 7 if it is not, or if that is not known.`,
		Example:           "  cordwood topic users orders\n  cordwood topic users orders --watched 168h && cordwood topic delete orders",
		ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			if watched < 0 {
				return cli.Usage("--watched must not be negative")
			}
			return a.ShowResult(cmd.Context(), &usersView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				u, err := c.TopicUsers(ctx, args[0], watched)
				if err != nil {
					return nil, err
				}
				v := &usersView{cli.APIVersion, *u, time.Now()}
				if u.Verdict != client.TopicUnused {
					return v, cli.Exit(cli.ExitRefused)
				}
				return v, nil
			})
		}}
	cmd.Flags().DurationVar(&watched, "watched", time.Hour, "How long all nodes must have watched before a topic counts as unused")
	return a.Shaped(cmd, &usersView{})
}
