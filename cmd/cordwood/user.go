package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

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

func (v *accountsView) table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "USER\tSUPER\tMECHANISMS")
	for _, u := range v.Users {
		fmt.Fprintf(w, "%s\t%s\t%s\n", u.Name, yesNo(u.Super), dash(strings.Join(u.Mechanisms, ",")))
	}
}

func (v *accountsView) names() []string {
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

func (v *userDoneView) table(w io.Writer, _ bool) {
	fmt.Fprintf(w, "USER\tSTATUS\n%s\t%s\n", v.Name, v.Status)
}

func (v *userDoneView) names() []string { return []string{v.Name} }

func newUserCommand(a *app) *cobra.Command {
	return group("user", "Add and remove users, and set their passwords", []string{"users"},
		newUserList(a), newUserAdd(a), newUserPassword(a), newUserSuper(a), newUserRemove(a), newUserImport(a))
}

func newUserList(a *app) *cobra.Command {
	return &cobra.Command{Use: "list [NAME...]", Aliases: []string{"ls"}, Short: "List the users and their SASL mechanisms",
		Args: takes(0, -1, "names of users"), ValidArgsFunction: a.completeUsers,
		RunE: func(cmd *cobra.Command, names []string) error {
			return a.showResult(cmd.Context(), &accountsView{}, func(ctx context.Context, c *client.Client) (view, error) {
				all, err := c.Accounts(ctx)
				if err != nil {
					return nil, err
				}
				v := &accountsView{APIVersion: apiVersion, Users: []accountView{}}
				for _, u := range all {
					if len(names) == 0 || slices.Contains(names, u.Name) {
						v.Users = append(v.Users, accountView{u.Name, u.Super, append([]string{}, u.Mechanisms...)})
					}
				}
				for _, name := range names {
					if !slices.Contains(v.names(), name) {
						return nil, newFailure(exitNotFound, "there is no user %q", name)
					}
				}
				return v, nil
			})
		}}
}

// changeUser applies a change to one user and prints status on success.
func (a *app) changeUser(ctx context.Context, name, status string, change func(context.Context, *client.Client) error) error {
	return a.showResult(ctx, &userDoneView{}, func(ctx context.Context, c *client.Client) (view, error) {
		if err := change(ctx, c); err != nil {
			return nil, err
		}
		return &userDoneView{apiVersion, name, status}, nil
	})
}

// passwordFlag supplies the target user's password, never the caller's.
const passwordFlag = "new-password-file"

// newPassword reads a password from a file, or prompts twice. The caller's own password is prompted for first, to avoid mixing them up.
func (a *app) newPassword(ctx context.Context, file, user string) (string, error) {
	if _, err := a.clientOptions(ctx); err != nil {
		return "", err
	}
	if file != "" {
		password, err := readPassword(file)
		return a.cleanPassword(password), err
	}
	first, err := a.promptPassword(ctx, "New password of "+user+": ")
	var missing *failure
	if errors.As(err, &missing) && missing.hint != "" {
		missing.hint = "give --" + passwordFlag
	}
	if err != nil {
		return "", err
	}
	again, err := a.promptPassword(ctx, "Repeat the password: ")
	if err == nil && again != first {
		err = usage("the passwords differ: nothing was changed")
	}
	return first, err
}

func newUserAdd(a *app) *cobra.Command {
	var super bool
	var file string
	cmd := a.shaped(&cobra.Command{Use: "add NAME", Short: "Add a SASL user", Args: takes(1, 1, "the name of the user"),
		Long: "Add a SASL user. The password is asked for twice, or read from a file. It stays on this machine:\n" +
			"the cluster receives only salted credentials, for all mechanisms.\n\n" +
			"With access.mode enforce a new user has no permissions: see cordwood acl add.",
		Example: "  cordwood user add alice\n  cordwood user add backup --new-password-file backup.password",
		RunE: func(cmd *cobra.Command, args []string) error {
			password, err := a.newPassword(cmd.Context(), file, args[0])
			if err != nil {
				return err
			}
			return a.changeUser(cmd.Context(), args[0], "added", func(ctx context.Context, c *client.Client) error {
				return c.AddUser(ctx, args[0], password, super)
			})
		}}, &userDoneView{})
	cmd.Flags().BoolVar(&super, "super", false, "Make it a super user, which bypasses ACLs")
	cmd.Flags().StringVar(&file, passwordFlag, "", "File with the password of the new user")
	return cmd
}

func newUserPassword(a *app) *cobra.Command {
	var file string
	cmd := a.shaped(&cobra.Command{Use: "password NAME", Short: "Set the password of a user", Args: takes(1, 1, "the name of the user"),
		Long: "Set the password of a user. New connections need it on every node within a second. Connections that are open stay;\n" +
			"to end them, remove the user and add it again.",
		ValidArgsFunction: a.completeUsers,
		RunE: func(cmd *cobra.Command, args []string) error {
			password, err := a.newPassword(cmd.Context(), file, args[0])
			if err != nil {
				return err
			}
			return a.changeUser(cmd.Context(), args[0], "changed", func(ctx context.Context, c *client.Client) error {
				return c.SetPassword(ctx, args[0], password)
			})
		}}, &userDoneView{})
	cmd.Flags().StringVar(&file, passwordFlag, "", "File with the new password")
	return cmd
}

func newUserSuper(a *app) *cobra.Command {
	var revoke bool
	cmd := a.shaped(&cobra.Command{Use: "super NAME", Short: "Make a user a super user, which bypasses ACLs",
		Args: takes(1, 1, "the name of the user"), ValidArgsFunction: a.completeUsers,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.changeUser(cmd.Context(), args[0], "changed", func(ctx context.Context, c *client.Client) error {
				return c.SetSuper(ctx, args[0], !revoke)
			})
		}}, &userDoneView{})
	cmd.Flags().BoolVar(&revoke, "revoke", false, "Revoke super user status, so that ACLs apply again")
	return cmd
}

func newUserRemove(a *app) *cobra.Command {
	var yes bool
	cmd := a.shaped(&cobra.Command{Use: "remove NAME", Aliases: []string{"rm", "delete"}, Short: "Remove a user and end its connections",
		Long: "Remove a user. All nodes close its connections within 5 seconds. Its ACLs remain, and apply to a new\n" +
			"user of that name: cordwood acl remove --user NAME.",
		Args: takes(1, 1, "the name of the user"), ValidArgsFunction: a.completeUsers,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.confirm(cmd.Context(), yes, "removing user "+args[0]); err != nil {
				return err
			}
			return a.changeUser(cmd.Context(), args[0], "removed", func(ctx context.Context, c *client.Client) error {
				return c.RemoveUser(ctx, args[0])
			})
		}}, &userDoneView{})
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

// completeUsers offers the names of users to a shell.
func (a *app) completeUsers(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) {
		all, err := c.Accounts(ctx)
		var names []string
		for _, u := range all {
			names = append(names, u.Name)
		}
		return names, err
	})
}
