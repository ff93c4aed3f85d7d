package copycmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/kafkafile"
	"cordwood/fsm/access"
	"cordwood/transport/client"
)

type importedUserView struct {
	Name       string   `json:"name"`
	Mechanisms []string `json:"mechanisms"`
	Status     string   `json:"status"` // added, replaced, skipped or failed
	Detail     string   `json:"detail,omitempty"`
}

type usersImportedView struct {
	APIVersion string             `json:"apiVersion"`
	DryRun     bool               `json:"dryRun"`
	Users      []importedUserView `json:"users"`
}

func (v *usersImportedView) Table(w io.Writer, _ bool) {
	_, _ = fmt.Fprintln(w, "USER\tMECHANISMS\tSTATUS\tDETAIL")
	for _, u := range v.Users {
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", u.Name, strings.Join(u.Mechanisms, ","), u.Status, cli.Dash(u.Detail))
	}
	if v.DryRun {
		_, _ = fmt.Fprintln(w, "dry run: nothing was changed")
	}
}

func (v *usersImportedView) Names() (users []string) {
	for _, u := range v.Users {
		users = append(users, u.Name)
	}
	return users
}

// userImportFlags are the flags of user import.
type userImportFlags struct {
	dir             string
	replace, dryRun bool
}

// NewUserImportCommand returns the user import command.
func NewUserImportCommand(a *cli.App) *cobra.Command {
	var f userImportFlags
	cmd := a.Shaped(&cobra.Command{Use: "import --from-kafka-metadata DIR", Short: "Import Kafka's SCRAM users with their passwords",
		Long: "Read the SCRAM credentials in a copy of a KRaft node's directory __cluster_metadata-0, and add its users. They keep their " +
			"passwords and mechanisms. Existing users, including super users, are skipped. Exits with 8 if a user cannot be imported.",
		Example: "  cordwood user import --from-kafka-metadata ./__cluster_metadata-0 --dry-run", Args: cli.Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.dir == "" {
				return cli.Usage("--from-kafka-metadata must name a directory")
			}
			if _, err := os.Stat(f.dir); err != nil {
				return cli.PathError(err)
			}
			users, err := kafkafile.Users(os.DirFS(f.dir))
			if err != nil {
				return fmt.Errorf("nothing was imported: %s: %w", f.dir, err)
			}
			return showOnce(cmd.Context(), a, func(ctx context.Context) (cli.View, error) {
				c, err := a.Connect(ctx)
				if err != nil {
					return nil, err
				}
				defer c.Close()
				return importUsers(ctx, a, c, users, &f)
			})
		}}, &usersImportedView{})
	cmd.Flags().StringVar(&f.dir, "from-kafka-metadata", "", "Copy of Kafka's directory __cluster_metadata-0")
	cmd.Flags().BoolVar(&f.replace, "replace", false, "Replace the credentials of existing users")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "Only show what would be imported")
	return cmd
}

// importUsers applies --timeout to each user, because there may be thousands.
func importUsers(ctx context.Context, a *cli.App, c *client.Client, users []access.User, f *userImportFlags) (cli.View, error) {
	lookup, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	existing, err := c.KnownUsers(lookup)
	if err != nil {
		return nil, err
	}
	v := &usersImportedView{APIVersion: cli.APIVersion, DryRun: f.dryRun, Users: []importedUserView{}}
	for _, user := range users {
		row := importedUserView{Name: user.Name, Status: "added"}
		for _, credential := range user.Credentials {
			row.Mechanisms = append(row.Mechanisms, credential.Mechanism.String())
		}
		old, exists := existing[user.Name]
		if exists {
			row.Status = "replaced"
		}
		if exists && !f.replace {
			row.Status, row.Detail = "skipped", "it exists; see --replace"
		} else if err := importUser(ctx, a, c, user, old, f); err != nil {
			row.Status, row.Detail = "failed", err.Error()
		}
		v.Users = append(v.Users, row)
	}
	if slices.ContainsFunc(v.Users, func(u importedUserView) bool { return u.Status == "failed" }) {
		return v, cli.Exit(cli.ExitPartial)
	}
	return v, nil
}

func importUser(ctx context.Context, a *cli.App, c *client.Client, user access.User, old client.Account, f *userImportFlags) error {
	if err := user.Check(); err != nil || f.dryRun {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	old.Name = user.Name
	return c.ReplaceCredentials(ctx, old, user.Credentials)
}
