package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// alteration is the change to one resource in AlterConfigs or IncrementalAlterConfigs.
type alteration struct {
	resource
	replace bool // unlisted configs revert to their defaults
	forced  bool // skip safety checks
	edits   []edit
	err     error

	importEpoch int32 // metadata.NoImport unless an importer sent it
}

type resource struct {
	kind kmsg.ConfigResourceType
	name string
}

type edit struct {
	op    kmsg.IncrementalAlterConfigOp
	name  string
	value *string
}

// handleAlterConfigs replaces all configs of a resource: those not listed revert to their defaults.
func handleAlterConfigs(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.AlterConfigsRequest)
	respond := func(l []alteration) kmsg.Response {
		resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
		for _, a := range l {
			x := kmsg.NewAlterConfigsResponseResource()
			x.ResourceType, x.ResourceName, x.ErrorCode, x.ErrorMessage = a.kind, a.name, code(a.err), message(a.err)
			resp.Resources = append(resp.Resources, x)
		}
		return resp
	}
	var alterations []alteration
	for _, x := range req.Resources {
		a := alteration{resource: resource{x.ResourceType, x.ResourceName}, replace: true, forced: dialect.Forced(&x.UnknownTags)}
		for _, c := range x.Configs {
			a.edits = append(a.edits, edit{kmsg.IncrementalAlterConfigOpSet, c.Name, c.Value})
		}
		alterations = append(alterations, a)
	}
	return h.handleAlterations(r, alterations, req.ValidateOnly, respond)
}

// handleIncrementalAlterConfigs sets, deletes, appends to and subtracts from individual configs (KIP-339).
func handleIncrementalAlterConfigs(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.IncrementalAlterConfigsRequest)
	if _, ok := dialect.Field(&req.UnknownTags, dialect.TagImportChange); ok {
		return h.handleImportChange(r, req)
	}
	respond := func(l []alteration) kmsg.Response {
		resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		for _, a := range l {
			x := kmsg.NewIncrementalAlterConfigsResponseResource()
			x.ResourceType, x.ResourceName, x.ErrorCode, x.ErrorMessage = a.kind, a.name, code(a.err), message(a.err)
			resp.Resources = append(resp.Resources, x)
		}
		return resp
	}
	importEpoch, err := h.configImportEpoch(r, req)
	var alterations []alteration
	for _, x := range req.Resources {
		a := alteration{resource: resource{x.ResourceType, x.ResourceName}, forced: dialect.Forced(&x.UnknownTags)}
		a.importEpoch, a.err = importEpoch, err
		for _, c := range x.Configs {
			a.edits = append(a.edits, edit{c.Op, c.Name, c.Value})
		}
		alterations = append(alterations, a)
	}
	if err != nil {
		return body(respond(alterations))
	}
	if change := h.runtimeChange(alterations); change != nil {
		alterations[0].err = h.authorizeConfigs(r, toAlterConfigs, alterations[0].resource)
		if alterations[0].err == nil {
			alterations[0].err = h.changeNode(&alterations[0], change, req.ValidateOnly)
		}
		if alterations[0].err != nil {
			h.log.Debug("rejected a change of this node's settings", "err", alterations[0].err)
		}
		return body(respond(alterations))
	}
	return h.handleAlterations(r, alterations, req.ValidateOnly, respond)
}

func (h *Handlers) handleAlterations(
	r *transport.Request, alterations []alteration, validate bool, respond func([]alteration) kmsg.Response,
) transport.Response {
	return h.onController(r, defaultAdminTimeout, func(ctx context.Context) kmsg.Response {
		ctx, cancel := context.WithTimeout(ctx, maxAdminTimeout)
		defer cancel()
		h.alterConfigs(ctx, r, alterations, validate)
		return respond(alterations)
	}, func(err error) kmsg.Response {
		for i := range alterations {
			alterations[i].err = err
		}
		return respond(alterations)
	})
}

// alterConfigs checks alterations and, unless they are only to be validated, applies the valid ones. Each succeeds or fails by
// itself.
func (h *Handlers) alterConfigs(ctx context.Context, r *transport.Request, alterations []alteration, validate bool) {
	img, id := h.Metadata.Image(), requestID(ctx)
	topics, nodes := &metadata.AlterTopicConfigs{Request: id}, &metadata.AlterBrokerConfigs{Request: id.Further(1)}
	groups := &metadata.AlterGroupConfigs{Request: id.Further(2)}
	var ofTopics, ofNodes, ofGroups []int // the alteration of each item
	named := make(map[resource]int, len(alterations))
	for i := range alterations {
		named[alterations[i].resource]++
		alterations[i].err = nil // of an earlier attempt
	}
	for i := range alterations {
		a := &alterations[i]
		if named[a.resource] > 1 {
			a.err = apiErrorf(kerr.InvalidRequest, "the request names this resource more than once")
			continue
		}
		if a.err = h.authorizeConfigs(r, toAlterConfigs, a.resource); a.err != nil {
			continue
		}
		switch a.kind {
		case kmsg.ConfigResourceTypeBroker:
			var change metadata.BrokerConfigChange
			if change, a.err = h.planNodeAlteration(img, a); a.err == nil && len(change.Set)+len(change.Remove) > 0 {
				ofNodes, nodes.Brokers = append(ofNodes, i), append(nodes.Brokers, change)
			}
		case kmsg.ConfigResourceTypeBrokerLogger:
			a.err = errLoggerRequest
		case kmsg.ConfigResourceTypeGroupConfig:
			var change metadata.GroupConfigChange
			change, a.err = h.planGroupAlteration(r, img, a)
			if a.err == nil {
				a.err = h.checkOrderChange(ctx, img, &change)
			}
			if a.err == nil && len(change.Set)+len(change.Remove) > 0 {
				ofGroups, groups.Groups = append(ofGroups, i), append(groups.Groups, change)
			}
		default:
			var change metadata.TopicConfigChange
			if change, a.err = h.planAlteration(img, a); a.err == nil && len(change.Set)+len(change.Remove)+len(change.Explicit) > 0 {
				ofTopics, topics.Topics = append(ofTopics, i), append(topics.Topics, change)
			}
		}
	}
	if !validate {
		h.proposeAlterations(ctx, topics.Request, topics, alterations, ofTopics)
		h.proposeAlterations(ctx, nodes.Request, nodes, alterations, ofNodes)
		h.proposeAlterations(ctx, groups.Request, groups, alterations, ofGroups)
	}
}

// authorizeConfigs authorizes describing or altering a resource's configs. Anything but a topic or group needs a cluster ACL.
func (h *Handlers) authorizeConfigs(r *transport.Request, op kmsg.ACLOperation, x resource) error {
	switch x.kind {
	case kmsg.ConfigResourceTypeTopic:
		if !h.authorize(r, op, onTopic, x.name) {
			return errTopicAuthorization
		}
		if op == toAlterConfigs && x.name == metadata.AuditTopic && !h.authorizeCluster(r, toAlter) {
			return errClusterAuthorization // a short retention would erase the audit trail
		}
	case kmsg.ConfigResourceTypeGroupConfig:
		if !h.authorize(r, op, onGroup, x.name) {
			return errGroupAuthorization
		}
	default:
		if !h.authorizeCluster(r, op) {
			return errClusterAuthorization
		}
	}
	return nil
}

// proposeAlterations proposes cmd; at maps its items to alterations. The stored result of an earlier attempt can be matched to the
// alterations only if it covered all of them.
func (h *Handlers) proposeAlterations(
	ctx context.Context, id metadata.RequestID, cmd metadata.Command, alterations []alteration, at []int,
) {
	if len(at) == 0 {
		return
	}
	_, repeated := h.Metadata.Image().Answer(id)
	res, err := h.propose(ctx, cmd)
	for i, n := range at {
		switch {
		case err != nil:
			alterations[n].err = err
		case !repeated:
			alterations[n].err = itemError(res, i)
		case len(res.Items) == len(alterations):
			alterations[n].err = res.Items[n]
		default:
			alterations[n].err = errItemOutcomeUnknown
		}
	}
}

// checkEdits rejects edits that contradict each other or lack a value.
func (a *alteration) checkEdits() error {
	seen := make(map[string]bool, len(a.edits))
	for _, e := range a.edits {
		if seen[e.name] {
			return apiErrorf(kerr.InvalidRequest, "%q is changed more than once", e.name)
		}
		seen[e.name] = true
		if e.value == nil && e.op != kmsg.IncrementalAlterConfigOpDelete {
			return apiErrorf(kerr.InvalidRequest, "%q has a null value", e.name)
		}
	}
	return nil
}

// changes works out what the edits change in the settings present. accept returns the value that a setting gets. Deleting what is not
// set is no change and no error, even if no such setting exists: Kafka's tools clean up that way.
func (a *alteration) changes(
	present map[string]string, accept func(e edit) (string, error),
) (set map[string]string, remove []string, err error) {
	set = map[string]string{}
	for _, e := range a.edits {
		if e.op == kmsg.IncrementalAlterConfigOpDelete {
			if _, was := present[e.name]; was {
				remove = append(remove, e.name)
			}
			continue
		}
		if set[e.name], err = accept(e); err != nil {
			return nil, nil, err
		}
	}
	if a.replace {
		for name := range present {
			if _, kept := set[name]; !kept {
				remove = append(remove, name)
			}
		}
		slices.Sort(remove)
	}
	maps.DeleteFunc(set, func(name, value string) bool { was, known := present[name]; return known && was == value })
	return set, remove, nil
}

func (h *Handlers) planAlteration(img *metadata.Image, a *alteration) (metadata.TopicConfigChange, error) {
	var change metadata.TopicConfigChange
	switch {
	case a.kind != kmsg.ConfigResourceTypeTopic:
		return change, resourceUnknown(a.kind)
	case a.name == "":
		return change, apiErrorf(kerr.InvalidRequest, "a topic name is required: defaults of topics are broker configs")
	}
	if err := a.checkEdits(); err != nil {
		return change, err
	}
	t, err := topicByValidName(img, a.name)
	if err != nil {
		return change, err
	}
	change.Topic, change.ImportEpoch = t.ID, a.importEpoch
	dynamic := img.DynamicConfigs(metadata.NoNode).ForTopic(t.Name)
	change.Set, change.Remove, err = a.changes(t.Configs, func(e edit) (string, error) { return h.acceptEdit(dynamic, t, e) })
	if err != nil {
		return change, err
	}
	if err := h.checkInternalConfigs(t, &change); err != nil {
		return change, err
	}
	if a.replace { // tools omit the configs that they do not know, which must not remove a protection
		change.Remove = slices.DeleteFunc(change.Remove, func(name string) bool {
			return name == metadata.SettingDeletionProtection || name == metadata.SettingAppendConditions
		})
	}
	h.restoreInitialConfigs(dynamic, t, &change)
	a.keepRestatedMinAcks(img, t, &change)
	h.markExplicitDefaults(img, t, a, &change)
	if err := h.checkConfigConsistency(dynamic, metadata.Altered(t.Configs, change.Set, change.Remove)); err != nil {
		return change, err
	}
	if err := h.alterPartitionConfigs(dynamic, t, &change, a.forced); err != nil {
		return change, err
	}
	if err := checkTransactionLogConfigs(t, &change); err != nil {
		return change, err
	}
	altered := metadata.Altered(t.Configs, change.Set, change.Remove)
	if err := h.checkRegistryConfigs(dynamic, t.Name, len(t.Partitions), altered); err != nil {
		return change, err
	}
	if err := checkAppendConditions(t.Name, altered, cmp.Or(change.Recovery, t.Partitions[0].Recovery)); err != nil {
		return change, err
	}
	if err := change.CheckImport(t); err != nil { // also for a dry run, or a request that changes nothing
		return change, err
	}
	if err := metadata.CheckLevel(img.Level(), change.NeedsLevel()); err != nil {
		return change, err
	}
	if err := img.CheckTierProtection(t, altered); err != nil {
		return change, err
	}
	return change, img.CheckTiering(t.Name, t.Tier, altered)
}

// acceptEdit returns the value that an edit gives to a setting of a topic.
func (h *Handlers) acceptEdit(dynamic metadata.DynamicConfigs, t *metadata.Topic, e edit) (string, error) {
	s, known := metadata.LookupSetting(e.name)
	if !known {
		return "", fmt.Errorf("%w: topics have no setting %q", metadata.ErrInvalidConfig, e.name)
	}
	value, err := e.applyTo(s, func() string { return h.describeSetting(s, t.Configs, dynamic, 0).value })
	if err == nil {
		_, err = s.Accept(value)
	}
	return value, err
}

// applyTo returns the value that an edit other than a deletion gives to a config, without validating it. current is only called for lists.
func (e edit) applyTo(s *metadata.Setting, current func() string) (string, error) {
	switch {
	case e.op == kmsg.IncrementalAlterConfigOpSet:
		return *e.value, nil
	case e.op != kmsg.IncrementalAlterConfigOpAppend && e.op != kmsg.IncrementalAlterConfigOpSubtract:
		return "", apiErrorf(kerr.InvalidRequest, "operation %d is unknown", int8(e.op))
	case s.Type != metadata.TypeList:
		return "", fmt.Errorf("%w: %s is not a list", metadata.ErrInvalidConfig, e.name)
	}
	present, given := metadata.SplitList(current()), metadata.SplitList(*e.value)
	if e.op == kmsg.IncrementalAlterConfigOpAppend {
		present = append(present, given...)
	} else {
		present = slices.DeleteFunc(present, func(v string) bool { return slices.Contains(given, v) })
	}
	return strings.Join(metadata.SplitList(strings.Join(present, ",")), ","), nil
}
