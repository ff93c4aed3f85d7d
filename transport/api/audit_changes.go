package api

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// auditors has an entry for each mutating API. Config values are taken from the metadata, not the request: a rejected value may be a
// misplaced secret.
var auditors = map[kmsg.Key]auditor{
	kmsg.CreateTopics:              auditCreateTopics,
	kmsg.DeleteTopics:              auditDeleteTopics,
	kmsg.CreatePartitions:          auditCreatePartitions,
	kmsg.DeleteRecords:             auditDeleteRecords,
	kmsg.AlterConfigs:              auditAlterConfigs,
	kmsg.IncrementalAlterConfigs:   auditIncrementalAlterConfigs,
	kmsg.AlterPartitionAssignments: auditReassignments,
	kmsg.ElectLeaders:              auditElections,
	kmsg.UnregisterBroker:          auditUnregisterBroker,
	kmsg.UpdateFeatures:            auditUpdateFeatures,
	kmsg.OffsetCommit:              auditOffsetCommit,
	kmsg.OffsetDelete:              auditOffsetDelete,
	kmsg.DeleteGroups:              auditDeleteGroups,
	kmsg.AlterShareGroupOffsets:    auditAlterShareGroupOffsets,
	kmsg.DeleteShareGroupOffsets:   auditDeleteShareGroupOffsets,
	kmsg.AlterUserSCRAMCredentials: auditAlterCredentials,
	kmsg.WriteTxnMarkers:           auditWriteTxnMarkers,
	kmsg.CreateACLs:                auditCreateACLs,
	kmsg.DeleteACLs:                auditDeleteACLs,
	kmsg.AlterClientQuotas:         auditAlterQuotas,
}

// Resource types in audit events.
const (
	typeTopic   = "topic"
	typeGroup   = "group"
	typeCluster = "cluster"
	typeNode    = "node"
	typeUser    = "user"
	typeQuota   = "quota"
	typeMirror  = "mirror"
)

func auditCreateTopics(a *audit) {
	req := a.req.(*kmsg.CreateTopicsRequest)
	if req.ValidateOnly {
		return
	}
	codes := outcomes{}
	for _, t := range responseOf[kmsg.CreateTopicsResponse](a).Topics {
		codes[t.Topic] = t.ErrorCode
	}
	for _, t := range requestedTopics(req) {
		if t.Topic == metadata.AuditTopic && codes.of(t.Topic) == 0 {
			continue // only nodes can create it
		}
		a.addEvent("create", typeTopic, t.Topic, codes.of(t.Topic), nil, topicSummary(a.after.Topic(t.Topic)))
	}
}

// topicSummary returns a topic's partition count, replication factor and configs.
func topicSummary(t *metadata.Topic) map[string]string {
	if t == nil {
		return nil
	}
	facts := map[string]string{"partitions": strconv.Itoa(len(t.Partitions)), "replicas": strconv.Itoa(len(t.Partitions[0].Replicas))}
	maps.Copy(facts, t.Configs)
	return facts
}

func auditDeleteTopics(a *audit) {
	req := a.req.(*kmsg.DeleteTopicsRequest)
	byName, byID := outcomes{}, outcomes{}
	for _, t := range responseOf[kmsg.DeleteTopicsResponse](a).Topics {
		if t.Topic != nil {
			byName[*t.Topic] = t.ErrorCode
		}
		byID[record.TopicID(t.TopicID).String()] = t.ErrorCode
	}
	for _, d := range requestedDeletions(req) {
		name, code := d.id.String(), byID.of(d.id.String())
		if d.name != nil {
			name, code = *d.name, byName.of(*d.name)
		}
		t := a.before.Topic(name)
		if known := a.before.TopicByID(d.id); known != nil {
			t, name = known, known.Name
		}
		a.addEvent("delete", typeTopic, name, code, topicSummary(t), nil)
	}
}

func auditCreatePartitions(a *audit) {
	req := a.req.(*kmsg.CreatePartitionsRequest)
	if req.ValidateOnly {
		return
	}
	codes := outcomes{}
	for _, t := range responseOf[kmsg.CreatePartitionsResponse](a).Topics {
		codes[t.Topic] = t.ErrorCode
	}
	for _, t := range requestedIncreases(req) {
		before, after := changed(topicSummary(a.before.Topic(t.Topic)), topicSummary(a.after.Topic(t.Topic)))
		a.addEvent("add partitions to", typeTopic, t.Topic, codes.of(t.Topic), before, after)
	}
}

// changed leaves out what is the same in both.
func changed(before, after map[string]string) (map[string]string, map[string]string) {
	without := func(l, other map[string]string) map[string]string {
		l = maps.Clone(l)
		maps.DeleteFunc(l, func(name, value string) bool { same, ok := other[name]; return ok && same == value })
		return l
	}
	return without(before, after), without(after, before)
}

func auditDeleteRecords(a *audit) {
	codes, starts := map[string]outcomes{}, map[string]int64{}
	for _, t := range responseOf[kmsg.DeleteRecordsResponse](a).Topics {
		codes[t.Topic] = outcomes{}
		for _, p := range t.Partitions {
			codes[t.Topic][number(p.Partition)] = p.ErrorCode
			starts[t.Topic+"/"+number(p.Partition)] = p.LowWatermark
		}
	}
	for _, t := range requestedRecordDeletions(a.req.(*kmsg.DeleteRecordsRequest)) {
		a.eachOutcome("delete records of", typeTopic, t.Topic, codes[t.Topic], len(t.Partitions), func(i int) (name, before, after string) {
			n := number(t.Partitions[i].Partition)
			return n, "", "from offset " + strconv.FormatInt(starts[t.Topic+"/"+n], 10)
		})
	}
}

func number(n int32) string { return strconv.Itoa(int(n)) }

// eachOutcome audits an action on several parts of one resource, with one event per distinct error code. part returns a part's name and its
// old and new value.
func (a *audit) eachOutcome(action, kind, name string, codes outcomes, parts int, part func(i int) (name, before, after string)) {
	type changes struct{ before, after map[string]string }
	by := map[int16]changes{}
	for i := range parts {
		n, was, is := part(i)
		c := by[codes.of(n)]
		if c.before == nil {
			c = changes{map[string]string{}, map[string]string{}}
			by[codes.of(n)] = c
		}
		if was != "" {
			c.before[n] = was
		}
		if is != "" {
			c.after[n] = is
		}
	}
	for _, code := range slices.Sorted(maps.Keys(by)) {
		a.addEvent(action, kind, name, code, by[code].before, by[code].after)
	}
}

func auditAlterConfigs(a *audit) {
	req := a.req.(*kmsg.AlterConfigsRequest)
	codes := map[resource]int16{}
	for _, r := range responseOf[kmsg.AlterConfigsResponse](a).Resources {
		codes[resource{r.ResourceType, r.ResourceName}] = r.ErrorCode
	}
	for _, r := range req.Resources {
		if !req.ValidateOnly {
			a.addConfigEvent(resource{r.ResourceType, r.ResourceName}, codes, nil)
		}
	}
}

func auditIncrementalAlterConfigs(a *audit) {
	req := a.req.(*kmsg.IncrementalAlterConfigsRequest)
	auditImportChange(a, req)
	codes := map[resource]int16{}
	for _, r := range responseOf[kmsg.IncrementalAlterConfigsResponse](a).Resources {
		codes[resource{r.ResourceType, r.ResourceName}] = r.ErrorCode
	}
	for _, r := range req.Resources {
		if req.ValidateOnly {
			continue
		}
		atRuntime := map[string]string{}
		for _, c := range r.Configs {
			ofNode := r.ResourceType == kmsg.ConfigResourceTypeBroker && (c.Name == metadata.NodeDrain || c.Name == metadata.DevFetchDelay)
			if !ofNode && r.ResourceType != kmsg.ConfigResourceTypeBrokerLogger {
				continue
			}
			if atRuntime[c.Name] = "default"; c.Op == kmsg.IncrementalAlterConfigOpSet && c.Value != nil {
				atRuntime[c.Name] = *c.Value // if accepted, it is a number, a boolean or a log level
			}
		}
		a.addConfigEvent(resource{r.ResourceType, r.ResourceName}, codes, atRuntime)
	}
}

// addConfigEvent adds a change of settings. atRuntime are those that are not in the metadata.
func (a *audit) addConfigEvent(r resource, codes map[resource]int16, atRuntime map[string]string) {
	code, ok := codes[r]
	if !ok {
		code = kerr.RequestTimedOut.Code
	}
	kind, name := typeTopic, r.name
	settings := func(img *metadata.Image) map[string]string {
		if t := img.Topic(r.name); t != nil {
			return t.Configs
		}
		return nil
	}
	switch r.kind {
	case kmsg.ConfigResourceTypeTopic:
	case kmsg.ConfigResourceTypeGroupConfig:
		kind, settings = typeGroup, func(img *metadata.Image) map[string]string { return img.GroupConfigs(r.name) }
	case kmsg.ConfigResourceTypeBroker:
		kind = typeNode
		id, err := strconv.ParseInt(r.name, 10, 32)
		if err != nil {
			id = int64(metadata.NoNode)
		}
		if r.name == "" {
			name = "all"
		}
		settings = func(img *metadata.Image) map[string]string { return img.BrokerConfigs(int32(id)) }
	case kmsg.ConfigResourceTypeBrokerLogger:
		kind, settings = typeNode, func(*metadata.Image) map[string]string { return nil }
	default:
		kind = strings.ToLower(r.kind.String())
	}
	before, after := changed(settings(a.before), settings(a.after))
	if len(atRuntime) > 0 {
		after = atRuntime
	}
	a.addEvent("alter settings of", kind, name, code, before, after)
}

func auditReassignments(a *audit) {
	if field, ok := dialect.Field(&a.req.(*kmsg.AlterPartitionAssignmentsRequest).UnknownTags, dialect.TagTier); ok {
		auditTier(a, field)
		return
	}
	if field, ok := dialect.Field(&a.req.(*kmsg.AlterPartitionAssignmentsRequest).UnknownTags, dialect.TagDamage); ok {
		auditDamage(a, field)
		return
	}
	if field, ok := dialect.Field(&a.req.(*kmsg.AlterPartitionAssignmentsRequest).UnknownTags, dialect.TagOperation); ok {
		auditOperation(a, field)
		return
	}
	if field, ok := dialect.Field(&a.req.(*kmsg.AlterPartitionAssignmentsRequest).UnknownTags, dialect.TagMirror); ok {
		auditMirror(a, field)
		return
	}
	resp := responseOf[kmsg.AlterPartitionAssignmentsResponse](a)
	codes := map[string]outcomes{}
	for _, t := range resp.Topics {
		codes[t.Topic] = outcomes{}
		for _, p := range t.Partitions {
			if codes[t.Topic][number(p.Partition)] = p.ErrorCode; resp.ErrorCode != 0 {
				codes[t.Topic][number(p.Partition)] = resp.ErrorCode
			}
		}
	}
	for _, t := range a.req.(*kmsg.AlterPartitionAssignmentsRequest).Topics {
		a.eachOutcome("move partitions of", typeTopic, t.Topic, codes[t.Topic], len(t.Partitions), func(i int) (name, before, after string) {
			p := t.Partitions[i]
			if id, ok := partitionNamed(a.before, t.Topic, p.Partition); ok {
				before = "replicas " + numbers(a.before.Partition(id).Replicas)
			}
			if after = "replicas " + numbers(p.Replicas); p.Replicas == nil {
				after = "the move is cancelled"
			}
			return number(p.Partition), before, after
		})
	}
}

func numbers(l []int32) string {
	var s []string
	for _, n := range l {
		s = append(s, number(n))
	}
	return strings.Join(s, ",")
}

func auditElections(a *audit) {
	req, resp := a.req.(*kmsg.ElectLeadersRequest), responseOf[kmsg.ElectLeadersResponse](a)
	action := "elect the preferred leaders of"
	if to, err := electReplica(req); err == nil && to != metadata.NoNode {
		action = "elect node " + number(to) + " in"
	}
	if req.Version >= 1 && req.ElectionType == electUnclean {
		action = "elect without a safe candidate in"
	}
	leader := func(img *metadata.Image, topic string, n int32) string {
		if id, ok := partitionNamed(img, topic, n); ok {
			return "leader " + number(img.Partition(id).Leader)
		}
		return ""
	}
	codes := map[string]outcomes{}
	topics := req.Topics
	for _, t := range resp.Topics {
		codes[t.Topic] = outcomes{}
		elected := kmsg.ElectLeadersRequestTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			codes[t.Topic][number(p.Partition)] = p.ErrorCode
			elected.Partitions = append(elected.Partitions, p.Partition)
		}
		if req.Topics == nil {
			topics = append(topics, elected)
		}
	}
	if code := a.topLevelCode(resp.ErrorCode); code != 0 {
		a.addEvent(action, typeCluster, access.ClusterName, code, nil, nil)
		return
	}
	for _, t := range topics {
		a.eachOutcome(action, typeTopic, t.Topic, codes[t.Topic], len(t.Partitions), func(i int) (name, before, after string) {
			n := t.Partitions[i]
			return number(n), leader(a.before, t.Topic, n), leader(a.after, t.Topic, n)
		})
	}
}

func auditUnregisterBroker(a *audit) {
	node := a.req.(*kmsg.UnregisterBrokerRequest).BrokerID
	a.addEvent("remove", typeNode, number(node), a.topLevelCode(responseOf[kmsg.UnregisterBrokerResponse](a).ErrorCode), nil, nil)
}

func auditUpdateFeatures(a *audit) {
	req := a.req.(*kmsg.UpdateFeaturesRequest)
	if req.ValidateOnly {
		return
	}
	level := func(img *metadata.Image) map[string]string {
		return map[string]string{FeatureLevel: number(img.Level())}
	}
	before, after := changed(level(a.before), level(a.after))
	a.addEvent("upgrade", typeCluster, access.ClusterName, a.topLevelCode(responseOf[kmsg.UpdateFeaturesResponse](a).ErrorCode), before, after)
}

// auditOffsetCommit audits commits from outside a group, as made by admin tools. They are recognized by the missing generation, since the
// member id is not verified without one. Commits by members are too frequent to audit.
func auditOffsetCommit(a *audit) {
	req := a.req.(*kmsg.OffsetCommitRequest)
	if req.Generation >= 0 {
		return
	}
	codes := outcomes{}
	for _, t := range responseOf[kmsg.OffsetCommitResponse](a).Topics {
		for _, p := range t.Partitions {
			codes[a.topicName(t.Topic, t.TopicID)+"/"+number(p.Partition)] = p.ErrorCode
		}
	}
	type offset struct{ partition, at string }
	var set []offset
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			set = append(set, offset{a.topicName(t.Topic, t.TopicID) + "/" + number(p.Partition), strconv.FormatInt(p.Offset, 10)})
		}
	}
	a.eachOutcome("set offsets of", typeGroup, req.Group, codes, len(set), func(i int) (name, before, after string) {
		return set[i].partition, "", set[i].at
	})
	for i := range a.events {
		a.events[i].Often = true // consumers without a group protocol commit this way too
	}
}

// topicName names a topic that is given by name or by id.
func (a *audit) topicName(name string, id record.TopicID) string {
	if t := a.before.TopicByID(id); t != nil {
		return t.Name
	}
	if name == "" {
		return id.String()
	}
	return name
}

func auditOffsetDelete(a *audit) {
	req, resp := a.req.(*kmsg.OffsetDeleteRequest), responseOf[kmsg.OffsetDeleteResponse](a)
	if code := a.topLevelCode(resp.ErrorCode); code != 0 {
		a.addEvent("delete offsets of", typeGroup, req.Group, code, nil, nil)
		return
	}
	codes := outcomes{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes[t.Topic+"/"+number(p.Partition)] = p.ErrorCode
		}
	}
	var names []string
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			names = append(names, t.Topic+"/"+number(p.Partition))
		}
	}
	a.eachOutcome("delete offsets of", typeGroup, req.Group, codes, len(names), func(i int) (name, before, after string) {
		return names[i], "", "none"
	})
}

func auditDeleteGroups(a *audit) {
	codes := outcomes{}
	for _, g := range responseOf[kmsg.DeleteGroupsResponse](a).Groups {
		codes[g.Group] = g.ErrorCode
	}
	for _, name := range a.req.(*kmsg.DeleteGroupsRequest).Groups {
		a.addEvent("delete", typeGroup, name, codes.of(name), nil, nil)
	}
}
