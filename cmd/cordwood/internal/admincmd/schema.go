package admincmd

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/schemaclient"
)

// schemaCommands holds what the subcommands share.
type schemaCommands struct {
	app      *cli.App
	registry cli.RegistryFlag
}

// NewSchemaCommand returns the schema command.
func NewSchemaCommand(a *cli.App) *cobra.Command {
	c := &schemaCommands{app: a}
	subcommands := []*cobra.Command{
		c.newList(), c.newGet(), c.newRegister(), c.newCheck(), c.newDelete(), c.newConfig(), c.newEnable(), c.newImport(),
	}
	for _, cmd := range subcommands {
		c.registry.Register(cmd.Flags())
	}
	return cli.Group("schema", "Manage the schema registry", []string{"schemas"}, subcommands...)
}

// show prints the result of requests to the registry.
func (c *schemaCommands) show(
	cmd *cobra.Command, shape cli.View, fetch func(context.Context, *schemaclient.Client) (cli.View, error),
) error {
	return c.app.Show(cmd.Context(), shape, func(ctx context.Context) (cli.View, error) {
		base, transport, err := c.registry.Open(ctx, c.app)
		if err != nil {
			return nil, err
		}
		return fetch(ctx, &schemaclient.Client{Base: base, Transport: transport, Timeout: c.app.Timeout})
	})
}

type subjectView struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
	ID      int    `json:"id"`
	Type    string `json:"schemaType"`
	Deleted bool   `json:"deleted"`
}

type subjectsView struct {
	APIVersion string        `json:"apiVersion"`
	Versions   []subjectView `json:"versions"`
}

func viewVersions(all ...schemaclient.Schema) *subjectsView {
	v := &subjectsView{APIVersion: cli.APIVersion, Versions: []subjectView{}}
	for _, s := range all {
		v.Versions = append(v.Versions, subjectView{s.Subject, s.Version, s.ID, s.Type, s.Deleted})
	}
	return v
}

func (v *subjectsView) Table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "SUBJECT\tVERSION\tID\tTYPE\tDELETED")
	for _, s := range v.Versions {
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%s\n", s.Subject, s.Version, s.ID, s.Type, cli.YesNo(s.Deleted))
	}
}

func (v *subjectsView) Names() (names []string) {
	for _, s := range v.Versions {
		names = append(names, s.Subject)
	}
	return names
}

func (c *schemaCommands) newList() *cobra.Command {
	var deleted bool
	cmd := &cobra.Command{Use: "list [SUBJECT]", Short: "List the subjects, or the versions of one",
		Args: cli.Takes(0, 1, "at most a subject"),
		RunE: func(cmd *cobra.Command, args []string) error {
			subject := strings.Join(args, "")
			return c.show(cmd, &subjectsView{}, func(ctx context.Context, r *schemaclient.Client) (cli.View, error) {
				query := url.Values{"subjectPrefix": {subject}, "deleted": {fmt.Sprint(deleted)}, "latestOnly": {fmt.Sprint(subject == "")}}
				var all, selected []schemaclient.Schema
				if err := r.Get(ctx, "/schemas?"+query.Encode(), &all); err != nil {
					return nil, err
				}
				for _, s := range all {
					if subject == "" || s.Subject == subject {
						selected = append(selected, s)
					}
				}
				if subject != "" && len(selected) == 0 {
					return nil, cli.NewFailure(cli.ExitNotFound, "there is no subject %q", subject)
				}
				return viewVersions(selected...), nil
			})
		}}
	cmd.Flags().BoolVar(&deleted, "deleted", false, "Include soft-deleted versions")
	return cmd
}

type schemaView struct {
	APIVersion string                   `json:"apiVersion"`
	Subject    string                   `json:"subject,omitempty"`
	Version    int                      `json:"version,omitempty"`
	ID         int                      `json:"id"`
	Type       string                   `json:"schemaType"`
	References []schemaclient.Reference `json:"references"`
	Lines      []string                 `json:"-"`
	Text       string                   `json:"schema"`
}

func (v *schemaView) Table(w io.Writer, _ bool) {
	for _, line := range v.Lines {
		fmt.Fprintln(w, line)
	}
}

func (v *schemaView) Names() []string { return []string{strconv.Itoa(v.ID)} }

func (c *schemaCommands) newGet() *cobra.Command {
	var id int
	var version string
	cmd := &cobra.Command{Use: "get [SUBJECT]", Short: "Print a schema", Args: cli.Takes(0, 1, "a subject, or --id"),
		Example: "  cordwood schema get orders-value --version 2\n  cordwood schema get --id 7",
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/schemas/ids/" + strconv.Itoa(id)
			switch byID := cmd.Flags().Changed("id"); {
			case byID == (len(args) == 1) || byID && cmd.Flags().Changed("version"):
				return cli.Usage("name either a subject, perhaps with --version, or an --id")
			case !byID:
				path = schemaclient.SubjectPath("/subjects", args[0]) + "/versions/" + url.PathEscape(version)
			}
			return c.show(cmd, &schemaView{}, func(ctx context.Context, r *schemaclient.Client) (cli.View, error) {
				var s schemaclient.Schema
				if err := r.Get(ctx, path, &s); err != nil {
					return nil, err
				}
				printable := strings.NewReplacer("\t", "  ", "\r\n", "\n").Replace(strings.TrimRight(s.Text, "\r\n"))
				return &schemaView{
					APIVersion: cli.APIVersion, Subject: s.Subject, Version: s.Version, ID: s.ID, Type: s.Type, Text: s.Text,
					References: append([]schemaclient.Reference{}, s.References...), Lines: strings.Split(printable, "\n"),
				}, nil
			})
		}}
	cmd.Flags().IntVar(&id, "id", 0, "Schema id")
	cmd.Flags().StringVar(&version, "version", "latest", "Version of the subject")
	return cmd
}

type schemaDeletionView struct {
	APIVersion string `json:"apiVersion"`
	Subject    string `json:"subject"`
	Versions   []int  `json:"versions"`
	Permanent  bool   `json:"permanent"`
}

func (v *schemaDeletionView) Table(w io.Writer, _ bool) {
	how := "soft-deleted"
	if v.Permanent {
		how = "permanently deleted"
	}
	fmt.Fprintf(w, "%s %s of %s: %v\n", how, cli.Count(len(v.Versions), "version"), v.Subject, v.Versions)
}

func (v *schemaDeletionView) Names() []string { return []string{v.Subject} }

func (c *schemaCommands) newDelete() *cobra.Command {
	var version string
	var permanent, yes bool
	cmd := &cobra.Command{Use: "delete SUBJECT", Short: "Delete a subject, or one of its versions", Args: cli.Takes(1, 1, "a subject"),
		Long: "Delete a subject, or one of its versions. After a soft deletion consumers still find the schemas by their ids.\n" +
			"--permanent then removes them, and records that were written with them can no longer be decoded.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" || cmd.Flags().Changed("version") && version == "" {
				return cli.Usage("the subject or --version is empty")
			}
			if !cmd.Flags().Changed("registry") { // else that decides, as -b does
				if err := c.app.RefuseOtherCluster(cmd.Context()); err != nil {
					return err
				}
			}
			return c.show(cmd, &schemaDeletionView{}, func(ctx context.Context, r *schemaclient.Client) (cli.View, error) {
				if permanent {
					if err := c.app.Confirm(ctx, yes, permanentDeletion(ctx, r, args[0], version)); err != nil {
						return nil, err
					}
				}
				v := &schemaDeletionView{APIVersion: cli.APIVersion, Subject: args[0], Versions: []int{0}, Permanent: permanent}
				path, result := schemaclient.SubjectPath("/subjects", args[0]), any(&v.Versions)
				if version != "" {
					path, result = path+"/versions/"+url.PathEscape(version), &v.Versions[0]
				}
				if err := r.Call(ctx, http.MethodDelete, path+"?permanent="+fmt.Sprint(permanent), nil, result); err != nil {
					return nil, err
				}
				return v, nil
			})
		}}
	cmd.Flags().StringVar(&version, "version", "", "Delete only this version: a number, or latest")
	cmd.Flags().BoolVar(&permanent, "permanent", false, "Remove what was soft-deleted before")
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

// permanentDeletion describes the removal of a subject, or of one version.
func permanentDeletion(ctx context.Context, r *schemaclient.Client, subject, version string) cli.Step {
	step := cli.Step{Place: "registry " + r.Base.Host, Action: fmt.Sprintf("permanently deleting version %s of subject %s", version, subject)}
	if version != "" {
		return step
	}
	step.Action, step.Amount = "permanently deleting subject "+subject, cli.UnknownAmount
	ctx, cancel := context.WithTimeout(ctx, cli.LookupBudget)
	defer cancel()
	var versions []int
	if r.Call(ctx, http.MethodGet, schemaclient.SubjectPath("/subjects", subject)+"/versions?deleted=true", nil, &versions) == nil {
		step.Amount = cli.Count(len(versions), "version")
	}
	return step
}

type schemaConfigView struct {
	APIVersion    string `json:"apiVersion"`
	Subject       string `json:"subject,omitempty"`
	Compatibility string `json:"compatibilityLevel"`
	Mode          string `json:"mode"`
}

func (v *schemaConfigView) Table(w io.Writer, _ bool) {
	fmt.Fprintf(w, "SUBJECT\tCOMPATIBILITY\tMODE\n%s\t%s\t%s\n", cli.Dash(v.Subject), v.Compatibility, v.Mode)
}

func (v *schemaConfigView) Names() []string { return []string{v.Compatibility} }

func (c *schemaCommands) newConfig() *cobra.Command {
	var level, mode string
	cmd := &cobra.Command{Use: "config [SUBJECT]", Short: "Show or set the compatibility level and mode of a subject, or the global ones",
		Args: cli.Takes(0, 1, "at most a subject"), Example: "  cordwood schema config orders-value --compatibility FULL_TRANSITIVE",
		RunE: func(cmd *cobra.Command, args []string) error {
			subject := strings.Join(args, "")
			if len(args) == 1 && subject == "" {
				return cli.Usage("the subject is empty")
			}
			return c.show(cmd, &schemaConfigView{}, func(ctx context.Context, r *schemaclient.Client) (cli.View, error) {
				if err := r.Set(ctx, schemaclient.SubjectPath("/config", subject), "compatibility", level); err != nil {
					return nil, err
				}
				if err := r.Set(ctx, schemaclient.SubjectPath("/mode", subject), "mode", mode); err != nil {
					return nil, err
				}
				v := &schemaConfigView{APIVersion: cli.APIVersion, Subject: subject}
				for _, route := range []string{"/config", "/mode"} {
					if err := r.Get(ctx, schemaclient.SubjectPath(route, subject)+"?defaultToGlobal=true", v); err != nil {
						return nil, err
					}
				}
				return v, nil
			})
		}}
	cmd.Flags().StringVar(&level, "compatibility", "", "NONE, BACKWARD, FORWARD, FULL, one of the last three with _TRANSITIVE, or inherit")
	cmd.Flags().StringVar(&mode, "mode", "", "READWRITE, READONLY, READONLY_OVERRIDE, IMPORT or inherit")
	return cmd
}
