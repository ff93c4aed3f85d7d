package admincmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// GroupSettingsView is the output of group set.
type GroupSettingsView struct {
	APIVersion string                `json:"apiVersion"`
	Group      string                `json:"group"`
	Settings   []client.GroupSetting `json:"settings"`
}

// Table implements cli.View.
func (v *GroupSettingsView) Table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "SETTING\tVALUE\tFROM")
	for _, s := range v.Settings {
		from := "default"
		if s.Own {
			from = "group " + v.Group
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", s.Name, s.Value, from)
	}
}

// Names implements cli.View.
func (v *GroupSettingsView) Names() []string { return []string{v.Group} }

func newGroupSet(a *cli.App) *cobra.Command {
	var unset []string
	cmd := a.Shaped(&cobra.Command{Use: "set GROUP [key=value...]", Short: "Change settings of a group, and show them",
		Long: `Change settings of a group, and show them. The group need not exist yet. These are for members that use the consumer protocol
(group.protocol=consumer); classic members configure their own.

  consumer.session.timeout.ms      time without a heartbeat before a member is removed
  consumer.heartbeat.interval.ms   time between heartbeats, which also deliver new assignments
  consumer.assignment.interval.ms  minimum time between assignment changes

The defaults of the last two are for thousands of members: smaller groups are faster.

The main settings of share groups:

  share.auto.offset.reset            where a new group starts: latest, earliest or by_duration:PT1H
  share.record.lock.duration.ms      time that a member has to acknowledge a record
  share.delivery.count.limit         deliveries before a record is given up
  share.delivery.order               key keeps the records of each key in order; the default is none
  share.redelivery.backoff.ms        wait before a redelivery, doubled each time
  errors.deadletterqueue.topic.name  topic for the records that are given up`,
		Example: "  cordwood group set billing consumer.session.timeout.ms=10s\n" +
			"  cordwood group set billing --unset consumer.session.timeout.ms",
		Args:              cli.Takes(1, -1, "a group, and settings as key=value"),
		ValidArgsFunction: CompleteGroups(a),
		RunE: func(cmd *cobra.Command, args []string) error {
			group := args[0]
			settings, err := cli.KeyValues("setting", a.ConvertUnits(args[1:]))
			if err != nil {
				return err
			}
			a.WarnOfUnknownConfigs(unset, metadata.LookupGroupSetting)
			return a.ShowResult(cmd.Context(), &GroupSettingsView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				inForce, err := c.SetOnGroup(ctx, group, settings, unset)
				if err != nil {
					return nil, err
				}
				inForce, err = c.WithOwnDefaults(ctx, inForce)
				if err != nil {
					return nil, err
				}
				return &GroupSettingsView{cli.APIVersion, group, inForce}, nil
			})
		}}, &GroupSettingsView{})
	cmd.Flags().StringArrayVar(&unset, "unset", nil, "Setting to reset to its default; may be repeated")
	return cmd
}
