package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cordwood/transport/client"
)

// DefaultCompletionTimeout is short, because the shell blocks meanwhile.
const DefaultCompletionTimeout = 300 * time.Millisecond

// CompletionTimeout is how long a shell waits for names. Tests raise it, so that what they are offered does not depend on the machine.
var CompletionTimeout = DefaultCompletionTimeout

// CompleteTopics offers topic names to a shell.
func (a *App) CompleteTopics(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.Complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) { return c.TopicNames(ctx) })
}

// CompletePartitions offers topics, and after a slash the partitions of one.
func (a *App) CompletePartitions(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	topic, _, hasSlash := strings.Cut(typed, "/")
	if !hasSlash {
		topics, directive := a.CompleteTopics(cmd, args, typed)
		return topics, directive | cobra.ShellCompDirectiveNoSpace
	}
	return a.Complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) {
		partitions, err := a.PartitionsOf(ctx, c, topic, nil)
		var names []string
		for _, p := range partitions {
			names = append(names, fmt.Sprintf("%s/%d", topic, p))
		}
		return names, err
	})
}

// CompleteNodes offers node ids, those of dead nodes too.
func (a *App) CompleteNodes(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.Complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) {
		cluster, err := c.Cluster(ctx)
		if err != nil {
			return nil, err
		}
		var ids []string
		for _, n := range cluster.Nodes {
			ids = append(ids, NodeName(n.ID))
		}
		return ids, nil
	})
}

// CompleteMirrors completes the names of mirrors.
func (a *App) CompleteMirrors(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.Complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) {
		mirrors, err := c.MirrorSummaries(ctx, "")
		var names []string
		for i := range mirrors {
			names = append(names, mirrors[i].Name)
		}
		return names, err
	})
}

// CompleteProfiles completes the names of profiles.
func (a *App) CompleteProfiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	f, err := a.Profiles()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return SortedKeys(f.Profiles), cobra.ShellCompDirectiveNoFileComp
}

// Complete offers names to a shell, and nothing if the cluster does not respond quickly.
func (a *App) Complete(
	ctx context.Context, list func(context.Context, *client.Client) ([]string, error),
) ([]string, cobra.ShellCompDirective) {
	a.Timeout, a.Quiet = CompletionTimeout, true
	var names []string
	err := a.WithClient(ctx, func(ctx context.Context, c *client.Client) (err error) {
		names, err = list(ctx, c)
		return err
	})
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return Sanitized(names), cobra.ShellCompDirectiveNoFileComp
}
