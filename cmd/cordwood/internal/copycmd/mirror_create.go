package copycmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/mirror"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// mirrorCreateFlags are the flags of mirror create. parse completes the options from the others.
type mirrorCreateFlags struct {
	mirror.CreateOptions
	source           sourceFlags
	renames, configs []string
}

func (f *mirrorCreateFlags) parse(name string) (err error) {
	if metadata.CheckTopicName(name) != nil {
		return cli.Usage("a mirror's name may have letters, digits, '.', '_' and '-'")
	}
	if _, err = topicSelection(f.Spec.Topics); err != nil {
		return err
	}
	if _, err = logcopy.NewSelection(f.Spec.Exclude); err != nil {
		return cli.Usage("--exclude: " + err.Error())
	}
	if f.Spec.Rename, err = keyValueMap("--rename", f.renames); err != nil {
		return err
	}
	if f.Spec.Configs, err = keyValueMap("-c", f.configs); err != nil {
		return err
	}
	for key, value := range f.Spec.Rename {
		if err := metadata.CheckTopicName(value); err != nil {
			return cli.Usage(fmt.Sprintf("--rename %s: %v", key, err))
		}
	}
	if f.Spec.Replication < 0 {
		return cli.Usage("--replication must be at least 1")
	}
	f.Spec.Profile = f.source.profile
	_, err = aclScope(f.Spec.ACLs)
	return err
}

func newMirrorCreate(a *cli.App) *cobra.Command {
	var f mirrorCreateFlags
	cmd := a.Shaped(&cobra.Command{Use: "create NAME", Short: "Check and define a mirror of a Kafka or Cordwood cluster",
		Long: "Check both clusters and store the definition of a mirror, without credentials. cordwood mirror run then creates read-only " +
			"topics and copies into them. Exits with 7, and changes nothing, if the check finds a problem.",
		Example: "  cordwood mirror create old --from kafka --topics 'orders.*' --dry-run\n" +
			"  cordwood mirror create old --from-config client.properties --acls all --quotas",
		Args: cli.Takes(1, 1, "a name for the mirror"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.parse(args[0]); err != nil {
				return err
			}
			return showOnce(cmd.Context(), a, func(ctx context.Context) (cli.View, error) {
				v, err := withCopyConn(ctx, a, func(target *logcopy.Conn) (cli.View, error) { return createMirror(ctx, a, &f, args[0], target) })
				return v, mirrorFailure(err)
			})
		}}, &mirrorPlanView{})
	flags := cmd.Flags()
	flags.StringVar(&f.Spec.Topics, "topics", "", "Regular expression that matches whole topic names, also of later topics (default: all)")
	flags.StringVar(&f.Spec.Exclude, "exclude", "", "Regular expression for the topics to leave out")
	flags.StringArrayVar(&f.renames, "rename", nil, "Mirror a topic under another name, OLD=NEW; repeatable")
	flags.StringArrayVarP(&f.configs, "config", "c", nil, "Override a config of every mirrored topic, KEY=VALUE; repeatable")
	flags.Int16VarP(&f.Spec.Replication, "replication", "r", 0, "Replication factor (default: that of the source)")
	flags.StringVar(&f.Spec.ACLs, "acls", string(logcopy.ACLsSelected), "ACLs to copy: selected (of the topics and their groups), all or none")
	flags.BoolVar(&f.Spec.Quotas, "quotas", false, "Also copy client quotas, replacing values that are set")
	flags.BoolVar(&f.AllowUnmatchedACLs, "allow-unmatched-acls", false, unmatchedUsage)
	flags.BoolVar(&f.Replace, "replace", false, "Replace the definition of an existing mirror; the topics that it has stay mirrored")
	flags.BoolVar(&f.DryRun, "dry-run", false, "Only check")
	return f.source.register(cmd)
}

func createMirror(ctx context.Context, a *cli.App, f *mirrorCreateFlags, name string, target *logcopy.Conn) (cli.View, error) {
	o, err := a.ClientOptions(ctx)
	if err != nil {
		return nil, err
	}
	source, err := connectSource(ctx, a, &f.source, "")
	if err != nil {
		return nil, err
	}
	defer source.Close()
	warnOfTopicPattern(ctx, a, source, "--topics", f.Spec.Topics)
	warnOfTopicPattern(ctx, a, source, "--exclude", f.Spec.Exclude)
	f.User = o.User
	plan, err := (&mirror.Link{Name: name, Source: source, Target: target}).Create(ctx, f.CreateOptions)
	if err != nil {
		return nil, err
	}
	if f.source.mechanism == client.AWSMSKIAM {
		plan.Warnings = append(plan.Warnings, "IAM policies are not ACLs, and none are copied: create users and ACLs for the source's clients")
	}
	switch {
	case len(plan.Problems) > 0:
		err = cli.NewFailure(cli.ExitRefused, "the check found %s, and nothing was changed", cli.Count(len(plan.Problems), "problem"))
	case plan.Created:
		a.Note("start copying with cordwood mirror run %s", name)
	}
	return &mirrorPlanView{cli.APIVersion, *plan}, err
}

type mirrorPlanView struct {
	APIVersion string `json:"apiVersion"`
	mirror.Plan
}

func (v *mirrorPlanView) Table(w io.Writer, _ bool) {
	_, _ = fmt.Fprintln(w, "TOPIC\tFROM\tPARTITIONS")
	for _, t := range v.Topics {
		_, _ = fmt.Fprintf(w, "%s\t%s\t%d\n", t.Name, t.Source, t.Partitions)
	}
	for _, warning := range v.Warnings {
		_, _ = fmt.Fprintln(w, "warning:", warning)
	}
	for _, problem := range v.Problems {
		_, _ = fmt.Fprintln(w, "problem:", problem)
	}
	verb := "checked"
	if v.Created {
		verb = "created"
	}
	_, _ = fmt.Fprintf(w, "%s mirror %s of cluster %s: %s, %s and %s\n", verb, v.Name, v.ClusterID, cli.Count(len(v.Topics), "topic"),
		cli.Count(v.Groups, "group"), cli.Count(v.ACLs, "ACL"))
}

func (v *mirrorPlanView) Names() (topics []string) {
	for _, t := range v.Topics {
		topics = append(topics, t.Name)
	}
	return topics
}
