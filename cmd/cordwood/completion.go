package main

import (
	"context"
	"fmt"
	"strings"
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

// completePartitions offers topics, and after a slash the partitions of one.
func (a *app) completePartitions(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	topic, _, hasSlash := strings.Cut(typed, "/")
	if !hasSlash {
		topics, directive := a.completeTopics(cmd, args, typed)
		return topics, directive | cobra.ShellCompDirectiveNoSpace
	}
	return a.complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) {
		partitions, err := a.partitionsOf(ctx, c, topic, nil)
		var names []string
		for _, p := range partitions {
			names = append(names, fmt.Sprintf("%s/%d", topic, p))
		}
		return names, err
	})
}

// completeNodes offers node ids, those of dead nodes too.
func (a *app) completeNodes(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) {
		cluster, err := c.Cluster(ctx)
		if err != nil {
			return nil, err
		}
		var ids []string
		for _, n := range cluster.Nodes {
			ids = append(ids, nodeName(n.ID))
		}
		return ids, nil
	})
}

func (a *app) completeMirrors(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd.Context(), func(ctx context.Context, c *client.Client) ([]string, error) {
		mirrors, err := c.MirrorSummaries(ctx, "")
		var names []string
		for i := range mirrors {
			names = append(names, mirrors[i].Name)
		}
		return names, err
	})
}

func (a *app) completeProfiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	f, err := a.profiles()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return sortedKeys(f.Profiles), cobra.ShellCompDirectiveNoFileComp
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
