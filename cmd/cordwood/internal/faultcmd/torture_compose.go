package faultcmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/integration/torture"
	"cordwood/integration/torture/containers"
)

// checkComposeFlags rejects flags that have no meaning beside --compose.
func (o *tortureOptions) checkComposeFlags(cmd *cobra.Command) error {
	if o.compose == "" {
		return nil
	}
	for _, flag := range []string{"nodes", "bootstrap", "keep"} {
		if cmd.Flags().Changed(flag) {
			return cli.Usage("--compose and --" + flag + " exclude each other: the file defines the nodes, and all of them are removed at the end")
		}
	}
	return nil
}

// tortureCompose returns the cluster of a compose file, not started yet.
func tortureCompose(ctx context.Context, a *cli.App, o *tortureOptions, binary, dir string) (torture.Place, error) {
	p, err := torture.NewCompose(ctx, torture.ComposeOptions{
		File: o.compose, Dir: dir, Duration: o.duration, Reap: []string{binary, "torture", "reap"},
	})
	switch {
	case errors.Is(err, containers.ErrEngine):
		return nil, &cli.Failure{Code: cli.ExitUnreachable, Err: err}
	case errors.Is(err, containers.ErrSetup):
		return nil, &cli.Failure{Code: cli.ExitConfig, Err: err}
	case err != nil:
		return nil, err
	}
	for _, project := range p.Cleared() {
		a.Note("removed the containers of %s, left behind by a killed run", project)
	}
	return p, nil
}

// newTortureHold makes the command that keeps a node's network and volume while the node is down. It runs in a container.
func newTortureHold() *cobra.Command {
	return &cobra.Command{Use: "hold FILE", Hidden: true, Args: cli.Takes(1, 1, "a file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return containers.Hold(cmd.Context(), args[0])
		}}
}

// newTortureAgent makes the command that sets firewall rules inside a container.
func newTortureAgent(a *cli.App) *cobra.Command {
	return &cobra.Command{Use: "agent", Hidden: true, Args: cli.Takes(0, 0, "no arguments"), RunE: func(*cobra.Command, []string) error {
		return containers.Agent(a.In, a.Out)
	}}
}

// newTortureReap makes the command that removes the containers of a run that was killed.
func newTortureReap(a *cli.App) *cobra.Command {
	return &cobra.Command{Use: "reap PROJECT DIRECTORY", Hidden: true, Args: cli.Takes(2, 2, "a project and a directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return containers.Reap(context.WithoutCancel(cmd.Context()), a.In, args[0], args[1])
		}}
}
