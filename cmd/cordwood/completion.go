package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"cordwood/transport/client"
)

const defaultCompletionTimeout = 300 * time.Millisecond

// completionTimeout is how long a shell waits for names. Tests raise it, so that what they are offered does not depend on the machine.
var completionTimeout = defaultCompletionTimeout

// completeTopics offers topic names to a shell.
func (a *app) completeTopics(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) { return c.TopicNames(ctx) })
}

// complete offers names to a shell, and nothing if the cluster does not respond quickly.
func (a *app) complete(
	ctx context.Context, list func(context.Context, *client.Client) ([]string, error),
) ([]string, cobra.ShellCompDirective) {
	a.timeout, a.quiet = completionTimeout, true
	var names []string
	err := a.withClient(ctx, func(ctx context.Context, c *client.Client) (err error) {
		names, err = list(ctx, c)
		return err
	})
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return sanitized(names), cobra.ShellCompDirectiveNoFileComp
}
