package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// CreateOptions configures Create.
type CreateOptions struct {
	Spec    metadata.MirrorSpec // Create adds the cluster id
	Replace bool
	DryRun  bool
	User    string // the SASL user on the target; empty if there is none
	// AllowUnmatchedACLs accepts a DENY whose principal Cordwood cannot match.
	AllowUnmatchedACLs bool
}

// Plan describes what a mirror will copy.
type Plan struct {
	Name      string         `json:"name"`
	ClusterID string         `json:"clusterId"` // of the source
	Created   bool           `json:"created"`
	Topics    []PlannedTopic `json:"topics"`
	Groups    int            `json:"groups"`
	ACLs      int            `json:"acls"`
	Warnings  []string       `json:"warnings"`
	Problems  []string       `json:"problems"` // each prevents the creation
}

// PlannedTopic is a topic that the source has now.
type PlannedTopic struct {
	Name       string `json:"name"`
	Source     string `json:"source"`
	Partitions int32  `json:"partitions"`
}

// checker fills in a plan.
type checker struct {
	*Link
	mu   sync.Mutex
	plan Plan
}

func (c *checker) warn(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.plan.Warnings = append(c.plan.Warnings, fmt.Sprintf(format, args...))
}

func (c *checker) problem(errs ...error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, err := range errs {
		if err != nil {
			c.plan.Problems = append(c.plan.Problems, err.Error())
		}
	}
}

// Create examines both clusters and stores the mirror, unless the plan has problems. State need not be set.
func (l *Link) Create(ctx context.Context, opt CreateOptions) (*Plan, error) {
	if err := l.Target.CheckImportLevel(ctx); err != nil {
		return nil, fmt.Errorf("the cluster cannot import topics: %w", err)
	}
	var err error
	if opt.Spec.ClusterID, err = l.Source.ClusterID(ctx); err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	switch err := l.Refresh(ctx); {
	case errors.Is(err, kerr.ResourceNotFound):
		l.State = new(client.MirrorState)
	case err != nil:
		return nil, err
	case !opt.Replace:
		return nil, client.Refused("mirror "+l.Name, kerr.DuplicateResource.Code, new("it already exists; --replace changes its definition"))
	default:
		if err := l.checkClusterID(opt.Spec.ClusterID); err != nil {
			return nil, err
		}
	}
	c := &checker{Link: l, plan: Plan{Name: l.Name, ClusterID: opt.Spec.ClusterID, Topics: []PlannedTopic{}, Warnings: []string{},
		Problems: []string{}}}
	if old, rule := &l.State.Spec, metadata.SettingCommitRule; len(l.State.Topics) > 0 && (old.Replication != opt.Spec.Replication ||
		old.Configs[rule] != opt.Spec.Configs[rule] || !maps.Equal(old.Rename, opt.Spec.Rename)) {
		c.warn("the topics that are already mirrored keep their names, replication factors and commit rules")
	}
	l.State.Spec = opt.Spec
	if err := c.check(ctx, opt); err != nil {
		return nil, err
	}
	slices.Sort(c.plan.Warnings)
	if slices.Sort(c.plan.Problems); opt.DryRun || len(c.plan.Problems) > 0 {
		return &c.plan, nil
	}
	create := &metadata.CreateMirror{Name: l.Name, Spec: opt.Spec, Replace: opt.Replace, Request: NewRequestID()}
	if _, err := l.Change(ctx, client.MirrorRequest{Create: create}); err != nil {
		return nil, err
	}
	c.plan.Created = true
	return &c.plan, nil
}

func (c *checker) check(ctx context.Context, opt CreateOptions) error {
	warnings, err := checkSource(ctx, c.Source)
	if err != nil {
		return err
	}
	c.plan.Warnings = append(c.plan.Warnings, warnings...)
	targetID, err := c.Target.ClusterID(ctx)
	if err != nil {
		return err
	}
	if targetID == c.plan.ClusterID {
		return fmt.Errorf("%w: the source and the target are the same cluster, %s", logcopy.ErrRefused, targetID)
	}
	source, err := c.sourceTopics(ctx)
	if err != nil {
		return err
	}
	names := c.checkNames(source)
	if err := c.checkTopics(ctx, c.missingTopics(source)); err != nil {
		return err
	}
	offsets, err := c.Source.CurrentGroupOffsets(ctx, func(name string) bool { return names[name] != "" })
	groups := groupsOf(offsets)
	if c.plan.Groups = len(groups); err != nil {
		c.problem(fmt.Errorf("source: %w", err))
	}
	c.problem(c.checkSourcePermissions(ctx, slices.Sorted(maps.Keys(source))))
	c.checkTargetPermissions(ctx, opt.User, groups)
	c.checkAccess(ctx, names, groups, opt.AllowUnmatchedACLs)
	c.checkExpiry(ctx, source)
	c.checkClients(ctx)
	c.plan.Warnings = slices.Concat(c.plan.Warnings, c.hiddenWarnings(ctx), c.reservedWarnings(ctx),
		logcopy.SecretsWarnings(c.plan.ClusterID, names[metadata.SchemasTopic] != ""))
	return ctx.Err()
}

// checkNames lists the topics, and returns their local names by source name.
func (c *checker) checkNames(source map[string]logcopy.Topic) map[string]string {
	names, known, sources := map[string]string{}, c.localNames(), map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(source)) {
		if names[name] = known[name]; names[name] == "" {
			names[name] = c.localName(name)
		}
		metric := metadata.MetricName(names[name]) // the cluster rejects names that differ only in dots and underscores
		if other, taken := sources[metric]; taken {
			c.problem(fmt.Errorf("%s and %s would both be mirrored as %s", other, name, names[name]))
		}
		sources[metric] = name
		c.plan.Topics = append(c.plan.Topics, PlannedTopic{names[name], name, source[name].Partitions})
	}
	for from := range c.State.Spec.Rename {
		if names[from] == "" {
			c.problem(fmt.Errorf("cannot rename %s, which is not among the selected topics", from))
		}
	}
	if len(source) == 0 {
		c.warn("no topic is selected yet, or ACLs hide them all")
	}
	return names
}

func (c *checker) checkTopics(ctx context.Context, topics []logcopy.Topic) error {
	configs, failed, err := c.Source.SomeConfigs(ctx, topicNames(topics))
	if c.problem(failed...); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	return logcopy.Each(ctx, concurrentRequests, topics, func(ctx context.Context, t logcopy.Topic) error {
		_, notes, err := c.planTopic(ctx, t, configs[t.Name])
		switch {
		case errors.Is(err, kerr.TopicAlreadyExists):
			err = fmt.Errorf("%w; use --exclude or --rename, or delete it", err)
		case errors.Is(err, kerr.InvalidReplicationFactor):
			err = fmt.Errorf("%w; choose another replication factor with --replication", err)
		case errors.Is(err, kerr.InvalidConfig):
			err = fmt.Errorf("%w; override it with -c KEY=VALUE", err)
		}
		c.problem(err)
		if adjustment := configs[t.Name].Adjustment(); adjustment != "" {
			c.warn("%s: %s", t.Name, adjustment)
		}
		for _, note := range notes {
			c.warn("%s: %s", t.Name, note)
		}
		return nil
	})
}

// checkAccess examines the ACLs and quotas.
func (c *checker) checkAccess(ctx context.Context, topics map[string]string, groups []string, allowUnmatched bool) {
	if logcopy.ACLScope(c.State.Spec.ACLs) != logcopy.ACLsNone {
		acls, omitted, err := c.planACLs(ctx, topics, groups)
		unmatched, refused := judgeUnmatched(acls, allowUnmatched)
		c.problem(append(refused, err)...)
		c.plan.ACLs, c.plan.Warnings = len(acls), slices.Concat(c.plan.Warnings, omitted, unmatched)
	}
	quotas, unsupported, err := c.Source.SplitQuotas(ctx)
	for _, entity := range unsupported {
		c.warn("the quotas of %s are not copied: %s", entity, logcopy.UnsupportedEntity)
	}
	if c.State.Spec.Quotas && err != nil {
		c.problem(fmt.Errorf("read the source's quotas: %w", err))
	} else if errors.Is(err, logcopy.ErrNoQuotaAPI) {
		c.warn("%v", err)
	}
	for _, q := range quotas {
		if !c.State.Spec.Quotas {
			c.warn("the quotas of %s are not copied without --quotas", logcopy.EntityName(q.Entity))
		} else {
			c.problem((&access.QuotaChange{Entity: q.Entity, Set: q.Limits}).Check())
		}
		isDefault := q.Entity.User == access.Default || q.Entity.ClientID == access.Default
		if c.State.Spec.Quotas && isDefault && q.Limits[access.ProduceRate] > 0 {
			c.warn("the write quota of %s would throttle the copier: give its user a higher one here", logcopy.EntityName(q.Entity))
		}
	}
}

// checkClients warns of the users and broker configs that clients will miss.
func (c *checker) checkClients(ctx context.Context) {
	v := &inventory{Link: c.Link}
	acls, _ := c.sourceACLs(ctx) // checkAccess or checkSource reports the error
	v.addUsers(ctx, acls)
	if mayAllowEveryone(v.addBrokerConfigs(ctx)) {
		c.warn("the source sets %s: if it is true, the first ACL on a topic, group or the cluster locks out all other clients, "+
			"so make the mirror's user a super user instead of granting it ACLs", allowEveryone)
	}
	for _, item := range v.items {
		switch {
		case !item.Unexplained():
		case item.Name == "":
			c.warn("the %ss to set up are unknown: %s", strings.ReplaceAll(item.Kind, "-", " "), item.Detail)
		case item.Kind == "user":
			c.warn("user %s %s", item.Name, item.Detail)
		default:
			c.warn("%s: %s", item.Name, item.Detail)
		}
	}
}
