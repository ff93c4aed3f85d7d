package admincmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/copycmd"
	"cordwood/fsm/access"
	"cordwood/transport/client"
)

type accountView struct {
	Name       string   `json:"name"`
	Super      bool     `json:"super"`
	Mechanisms []string `json:"mechanisms"` // SASL mechanisms
}

type accountsView struct {
	APIVersion string        `json:"apiVersion"`
	Users      []accountView `json:"users"`
}

func (v *accountsView) Table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "USER\tSUPER\tMECHANISMS")
	for _, u := range v.Users {
		fmt.Fprintf(w, "%s\t%s\t%s\n", access.DisplayName(u.Name), cli.YesNo(u.Super), cli.Dash(strings.Join(u.Mechanisms, ",")))
	}
}

func (v *accountsView) Names() []string {
	var out []string
	for _, u := range v.Users {
		out = append(out, u.Name)
	}
	return out
}

type userDoneView struct {
	APIVersion string `json:"apiVersion"`
	Name       string `json:"name"`
	Status     string `json:"status"` // added, changed or removed
}

func (v *userDoneView) Table(w io.Writer, _ bool) {
	fmt.Fprintf(w, "USER\tSTATUS\n%s\t%s\n", v.Name, v.Status)
}

func (v *userDoneView) Names() []string { return []string{v.Name} }

// NewUserCommand returns the user command.
func NewUserCommand(a *cli.App) *cobra.Command {
	return cli.Group("user", "Add and remove users, and set their passwords", []string{"users"},
		newUserList(a), newUserAdd(a), newUserPassword(a), newUserSuper(a), newUserRemove(a), copycmd.NewUserImportCommand(a))
}

func newUserList(a *cli.App) *cobra.Command {
	return &cobra.Command{Use: "list [NAME...]", Aliases: []string{"ls"}, Short: "List the users and their SASL mechanisms",
		Args: cli.Takes(0, -1, "names of users"), ValidArgsFunction: completeUsers(a),
		RunE: func(cmd *cobra.Command, names []string) error {
			return a.ShowResult(cmd.Context(), &accountsView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				all, err := c.Accounts(ctx)
				if err != nil {
					return nil, err
				}
				v := &accountsView{APIVersion: cli.APIVersion, Users: []accountView{}}
				for _, u := range all {
					if len(names) == 0 || slices.Contains(names, u.Name) {
						v.Users = append(v.Users, accountView{u.Name, u.Super, append([]string{}, u.Mechanisms...)})
					}
				}
				for _, name := range names {
					if !slices.Contains(v.Names(), name) {
						return nil, cli.NewFailure(cli.ExitNotFound, "there is no user %q", name)
					}
				}
				return v, nil
			})
		}}
}

// changeUser applies a change to one user and prints status on success.
func changeUser(ctx context.Context, a *cli.App, name, status string, change func(context.Context, *client.Client) error) error {
	return a.ShowResult(ctx, &userDoneView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
		if err := change(ctx, c); err != nil {
			return nil, err
		}
		return &userDoneView{cli.APIVersion, name, status}, nil
	})
}

// passwordFlag supplies the target user's password, never the caller's.
const passwordFlag = "new-password-file"

// newPassword reads a password from a file, or prompts twice. The caller's own password is prompted for first, to avoid mixing them up.
func newPassword(ctx context.Context, a *cli.App, file, user string) (string, error) {
	if _, err := a.ClientOptions(ctx); err != nil {
		return "", err
	}
	if file != "" {
		password, err := cli.ReadPassword(file)
		return a.CleanPassword(password), err
	}
	first, err := a.PromptPassword(ctx, "New password of "+user+": ")
	var missing *cli.Failure
	if errors.As(err, &missing) && missing.Hint != "" {
		missing.Hint = "give --" + passwordFlag
	}
	if err != nil {
		return "", err
	}
	again, err := a.PromptPassword(ctx, "Repeat the password: ")
	if err == nil && again != first {
		err = cli.Usage("the passwords differ: nothing was changed")
	}
	return first, err
}

func newUserAdd(a *cli.App) *cobra.Command {
	var super bool
	var file string
	cmd := a.Shaped(&cobra.Command{Use: "add NAME", Short: "Add a SASL user", Args: cli.Takes(1, 1, "the name of the user"),
		Long: "Add a SASL user. The password is asked for twice, or read from a file. It stays on this machine:\n" +
			"the cluster receives only salted credentials, for all mechanisms.\n\n" +
			"With access.mode enforce a new user has no permissions: see cordwood acl add.",
		Example: "  cordwood user add alice\n  cordwood user add backup --new-password-file backup.password",
		RunE: func(cmd *cobra.Command, args []string) error {
			password, err := newPassword(cmd.Context(), a, file, args[0])
			if err != nil {
				return err
			}
			return changeUser(cmd.Context(), a, args[0], "added", func(ctx context.Context, c *client.Client) error {
				return c.AddUser(ctx, args[0], password, super)
			})
		}}, &userDoneView{})
	cmd.Flags().BoolVar(&super, "super", false, "Make it a super user, which bypasses ACLs")
	cmd.Flags().StringVar(&file, passwordFlag, "", "File with the password of the new user")
	return cmd
}

func newUserPassword(a *cli.App) *cobra.Command {
	var file string
	cmd := a.Shaped(&cobra.Command{Use: "password NAME", Short: "Set the password of a user", Args: cli.Takes(1, 1, "the name of the user"),
		Long: "Set the password of a user. New connections need it on every node within a second. Connections that are open stay;\n" +
			"to end them, remove the user and add it again.",
		ValidArgsFunction: completeUsers(a),
		RunE: func(cmd *cobra.Command, args []string) error {
			password, err := newPassword(cmd.Context(), a, file, args[0])
			if err != nil {
				return err
			}
			return changeUser(cmd.Context(), a, args[0], "changed", func(ctx context.Context, c *client.Client) error {
				return c.SetPassword(ctx, args[0], password)
			})
		}}, &userDoneView{})
	cmd.Flags().StringVar(&file, passwordFlag, "", "File with the new password")
	return cmd
}

func newUserSuper(a *cli.App) *cobra.Command {
	var revoke bool
	cmd := a.Shaped(&cobra.Command{Use: "super NAME", Short: "Make a user a super user, which bypasses ACLs",
		Args: cli.Takes(1, 1, "the name of the user"), ValidArgsFunction: completeUsers(a),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeUser(cmd.Context(), a, args[0], "changed", func(ctx context.Context, c *client.Client) error {
				return c.SetSuper(ctx, args[0], !revoke)
			})
		}}, &userDoneView{})
	cmd.Flags().BoolVar(&revoke, "revoke", false, "Revoke super user status, so that ACLs apply again")
	return cmd
}

func newUserRemove(a *cli.App) *cobra.Command {
	var yes bool
	cmd := a.Shaped(&cobra.Command{Use: "remove NAME", Aliases: []string{"rm", "delete"}, Short: "Remove a user and end its connections",
		Long: "Remove a user. All nodes close its connections within 5 seconds. Its ACLs remain, and apply to a new\n" +
			"user of that name: cordwood acl remove --user NAME.",
		Args: cli.Takes(1, 1, "the name of the user"), ValidArgsFunction: completeUsers(a),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.Confirm(cmd.Context(), yes, cli.Step{Action: "removing user " + args[0]}); err != nil {
				return err
			}
			return changeUser(cmd.Context(), a, args[0], "removed", func(ctx context.Context, c *client.Client) error {
				return c.RemoveUser(ctx, args[0])
			})
		}}, &userDoneView{})
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

// completeUsers offers the names of users to a shell.
func completeUsers(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) {
			all, err := c.Accounts(ctx)
			var names []string
			for _, u := range all {
				names = append(names, u.Name)
			}
			return names, err
		})
	}
}
