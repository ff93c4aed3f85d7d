package applycmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/access"
	"cordwood/transport/client"
)

// This file warns of what a valid file does, but probably was not meant to do.

// warnOfACLNames warns of principals and patterns that miss what exists. have are the cluster's ACLs.
func (p *planner) warnOfACLNames(ctx context.Context, declared, have []access.Rule) {
	if len(declared) == 0 {
		return
	}
	limited, cancel := context.WithTimeout(ctx, cli.LookupBudget)
	defer cancel()
	users := slices.Concat(cli.SortedKeys(p.file.Users), cli.UserNames(limited, p.conn.Client))
	p.warnings = append(p.warnings, cli.UserCaseWarnings(declared, have, users)...)
	topics := slices.Concat(cli.SortedKeys(p.file.Topics), cli.SortedKeys(p.keptTopics))
	if len(p.keptTopics) == 0 && slices.ContainsFunc(declared, cli.LooksLikeRegexp) {
		existing, _ := p.conn.TopicNames(limited) // without them, the file's own topics are still compared
		topics = append(topics, existing...)
	}
	p.warnings = append(p.warnings, cli.PrefixWarnings(declared, topics)...)
}

// warnOfRevocations warns for each user whose completeAcls removes grants. Whether another file has made them cannot be known.
func (p *planner) warnOfRevocations(revoked map[string]int) {
	for _, name := range cli.SortedKeys(revoked) {
		p.warnings = append(p.warnings, fmt.Sprintf("%s: completeAcls revokes %s of %s, even if another file grants them: "+
			"apply all files that name %[3]s together", p.file.Users[name].position, cli.Count(revoked[name], "ACL"), name))
	}
}

// warnOfShortRetention takes the configs that a topic is about to get.
func (p *planner) warnOfShortRetention(want *topic, set []client.Setting) {
	for _, s := range set {
		if text := cli.ShortRetention(s); text != "" && want.Configs[s.Name] != nil {
			p.warnings = append(p.warnings, fmt.Sprintf("%s: %s", want.Configs[s.Name].position, text))
		}
	}
}

// prefixWarning is for a value of --prune that looks like a pattern.
func prefixWarning(prefix string) string {
	if !strings.Contains(prefix, "*") {
		return ""
	}
	return fmt.Sprintf("--prune takes a prefix, so '%s' covers only names with a *", prefix)
}

// destructiveStep describes the changes that remove something or have a risk. It returns false if there are none.
func destructiveStep(changes []*change) (cli.Step, bool) {
	var titles, topics []string
	for _, c := range changes {
		if c.Action == actionDelete || len(c.Risks) > 0 {
			titles = append(titles, c.title())
		}
		if c.Action == actionDelete && c.Kind == "topic" {
			topics = append(topics, c.Name)
		}
	}
	step := cli.Step{Action: "applying " + cli.SomeNames(titles)}
	if len(topics) > 0 {
		step.Measure = func(ctx context.Context, c *client.Client) (string, error) {
			amount, err := cli.RecordsOf(topics)(ctx, c)
			if err != nil {
				return "", err
			}
			return amount + " in deleted topics", nil
		}
	}
	return step, len(titles) > 0
}
