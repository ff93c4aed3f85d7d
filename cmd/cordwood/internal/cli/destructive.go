package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// destructive describes a command that can destroy records, offsets or access to a cluster.
type destructive struct {
	action      string // of its audit records
	flag        string // that makes it destructive; empty if it always is
	clusterFlag string // without which it needs no permission on the cluster; empty if it always does
}

// destructiveCommands is compared with what the nodes check and record by TestDestructiveCommandsDoWhatTheirHelpSays.
var destructiveCommands = map[string]destructive{
	"topic delete":         {action: "delete"},
	"topic delete-records": {action: "delete records of"},
	"topic alter":          {action: "alter settings of", clusterFlag: "--replication"},
	"partition elect":      {action: "elect without a safe candidate in", flag: "--unclean"},
	"partition give-up":    {action: "give up damaged records of", flag: "--accept-data-loss"},
	"group delete":         {action: "delete"},
	"group delete-offsets": {action: "delete offsets of"},
	"group reset":          {action: "set offsets of"},
	"txn abort":            {action: "abort a transaction in"},
	"node remove":          {action: "remove"},
	"node decommission":    {action: "decommission"},
	"user remove":          {action: "remove"},
	"acl remove":           {action: "remove an access rule for"},
	"quota remove":         {action: "alter"},
	"mirror delete":        {action: "delete"},
	"mirror failover":      {action: "promote"},
	"mirror resume":        {action: "resume the mirror of"},
	"tier check":           {action: "delete unknown objects of", flag: "--delete-unknown"},
	"tier resume":          {action: "resume deletion in the object store of"},
}

// offlineNotes replace permissions and audit action for the destructive commands that reach no node.
var offlineNotes = map[string]string{
	"node reset":      "No ACL applies, and nothing is audited.",
	"backup prune":    "No ACL applies, and nothing is audited.",
	"cluster recover": "No ACL applies. The node audits it after its next start.",
	"node adopt":      "No ACL applies. The node audits it after its next start.",
}

// harmlessFlags make a destructive command only report, or stop or slow down what is running.
var harmlessFlags = []string{"--dry-run", "--status", "--wait", "--cancel", "--set-throttle"}

// GuardCluster is RefuseOtherCluster for the command lines that destructiveCommands covers. A failover is exempt: it is needed just when
// a cluster does not respond.
func (a *App) GuardCluster(cmd *cobra.Command) error {
	isSet := func(flag string) bool {
		f := cmd.Flags().Lookup(strings.TrimPrefix(flag, "--"))
		return f != nil && f.Changed && f.Value.String() != "false"
	}
	name := CommandName(cmd)
	d, listed := destructiveCommands[name]
	destroys := listed && (d.flag == "" || isSet(d.flag)) && !slices.ContainsFunc(harmlessFlags, isSet)
	if !destroys || name == "mirror failover" || a.Output == "help" {
		return nil
	}
	return a.RefuseOtherCluster(cmd.Context())
}

// DescribeSafeguards adds to the help of a destructive command which permissions it needs, and how it is audited.
func DescribeSafeguards(cmd *cobra.Command) {
	name := CommandName(cmd)
	text := offlineNotes[name]
	if d, online := destructiveCommands[name]; online {
		text = d.describe(name)
	}
	if text != "" {
		cmd.Long = cmp.Or(cmd.Long, cmd.Short+".") + "\n\n" + text
	}
}

// describe takes the permissions from requiredOperations, and writes them as acl add takes them.
func (d destructive) describe(command string) string {
	need := requiredOperations[command]
	var permissions []string
	add := func(operations, resource string) {
		if operations != "" {
			permissions = append(permissions, strings.ReplaceAll(operations, ",", " and ")+" on the "+resource)
		}
	}
	add(need.topic, "topic")
	add(need.group, "group")
	if d.clusterFlag == "" {
		add(need.cluster, "cluster")
	}
	text := fmt.Sprintf("Permissions: %s.\nAudited as %q.", strings.Join(permissions, "; "), d.action)
	if d.clusterFlag != "" {
		text += fmt.Sprintf("\n%s also needs %s on the cluster.", d.clusterFlag, need.cluster)
	}
	if d.flag != "" {
		text = "With " + d.flag + ":\n" + text
	}
	return text
}
