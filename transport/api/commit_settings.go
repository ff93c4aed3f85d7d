package api

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// Some settings of topics are stored in the partition records. Clients set and read them like any other.

// checkMinAcks rejects min.acks above the number of replicas.
func checkMinAcks(minAcks string, replicas int) error {
	n, _ := metadata.ParseAcks(minAcks)
	if int(n) <= replicas {
		return nil
	}
	return fmt.Errorf("%w: %s=%d needs more than %d replicas: no write would be acknowledged",
		metadata.ErrInvalidConfig, metadata.SettingMinAcks, n, replicas)
}

// checkTwoReplicaQuorum rejects the quorum rule with two replicas, unless it is forced.
func checkTwoReplicaQuorum(rule metadata.CommitRule, replicas int, forced bool) error {
	if forced || replicas != 2 || rule.Target() != metadata.RuleQuorum {
		return nil
	}
	return fmt.Errorf("%w: %s=%s with 2 replicas stops the topic when one node is down and is no safer than %s: use 3 replicas, or force it",
		metadata.ErrInvalidConfig, metadata.SettingCommitRule, metadata.RuleQuorum, metadata.RuleISR)
}

// recordSettings returns the settings of a topic, including those stored in its partition records. During a change they hold
// the new value. Built-in defaults are left out.
func recordSettings(t *metadata.Topic) map[string]string {
	if len(t.Partitions) == 0 {
		return t.Configs
	}
	p := t.Partitions[0]
	own := make(map[string]string, len(t.Configs)+3)
	for name, value := range t.Configs {
		own[name] = value
	}
	for name, value := range map[string]string{
		metadata.SettingCommitRule:       string(p.Rule.Target()),
		metadata.SettingCommitDurability: string(p.Durability.Target()),
		metadata.SettingRecovery:         string(p.Recovery),
	} {
		s, _ := metadata.LookupSetting(name)
		if _, set := own[name]; set || value != s.Default {
			own[name] = value
		}
	}
	return own
}

// setPartitionConfig applies a setting of a new topic that is stored in its partition records.
func setPartitionConfig(n *metadata.NewTopic, name, value string) {
	switch name {
	case metadata.SettingMinISR:
		n.MinISR = settingInt32(value)
	case metadata.SettingRecovery:
		n.Recovery = metadata.RecoveryPolicy(value)
	case metadata.SettingCommitRule:
		n.Rule = metadata.CommitRule(value)
	case metadata.SettingCommitDurability:
		n.Durability = metadata.Durability(value)
	}
}

// checkNewTopic checks that a new topic has enough replicas for its settings.
func checkNewTopic(n *metadata.NewTopic, replicas int) error {
	if n.MinISR > 0 {
		if err := checkMinISR(n.MinISR, replicas); err != nil {
			return err
		}
	}
	if raw, set := n.Configs[metadata.SettingMinAcks]; set {
		value, err := metadata.AcceptSetting(metadata.SettingMinAcks, raw)
		if err != nil {
			return err
		}
		if err := checkMinAcks(value, replicas); err != nil {
			return err
		}
	}
	n.Forced = n.Forced && n.Rule == metadata.RuleQuorum && replicas == 2
	return checkTwoReplicaQuorum(n.Rule, replicas, n.Forced)
}

// alterPartitionConfigs copies the settings that are stored in the partition records to the change.
func (h *Handlers) alterPartitionConfigs(
	dynamic metadata.DynamicConfigs, t *metadata.Topic, change *metadata.TopicConfigChange, forced bool,
) error {
	defaults := h.Node.TopicDefaults.Settings.Effective(nil)
	replicas := fewestReplicas(t)
	for _, name := range change.Remove {
		switch name {
		case metadata.SettingMinISR:
			change.MinISR = h.minISRFor(dynamic, replicas)
		case metadata.SettingRecovery:
			change.Recovery = defaults.Recovery
		case metadata.SettingCommitRule:
			change.Rule = defaults.Rule
		case metadata.SettingCommitDurability:
			change.Durability = defaults.Durability
		}
	}
	for name, raw := range change.Set {
		value, err := metadata.AcceptSetting(name, raw)
		if err != nil {
			return err
		}
		switch name {
		case metadata.SettingMinISR:
			change.MinISR = settingInt32(value)
			err = checkMinISR(change.MinISR, replicas)
		case metadata.SettingMinAcks:
			err = checkMinAcks(value, replicas)
		case metadata.SettingRecovery:
			change.Recovery = metadata.RecoveryPolicy(value)
		case metadata.SettingCommitRule:
			change.Rule = metadata.CommitRule(value)
			err = checkTwoReplicaQuorum(change.Rule, replicas, forced)
		case metadata.SettingCommitDurability:
			change.Durability = metadata.Durability(value)
		}
		if err != nil {
			return err
		}
	}
	dropUnchanged(t, change)
	change.Forced = forced && change.Rule == metadata.RuleQuorum
	return checkSingleChange(t, change)
}

// dropUnchanged omits values that every partition already has: nodes at metadata level 1 could not decode them.
func dropUnchanged(t *metadata.Topic, change *metadata.TopicConfigChange) {
	if !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Rule != change.Rule }) {
		change.Rule = ""
	}
	if !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Durability != change.Durability }) {
		change.Durability = ""
	}
}

// checkSingleChange rejects a change of both rule and durability before anything is proposed, so that a dry run fails too. The state
// machine checks again.
func checkSingleChange(t *metadata.Topic, change *metadata.TopicConfigChange) error {
	p := t.Partitions[0]
	rule := change.Rule != "" && change.Rule != p.Rule.Target()
	durability := change.Durability != "" && change.Durability != p.Durability.Target()
	if rule && durability {
		return apiErrorf(kerr.InvalidRequest, "%s and %s cannot change at the same time: wait for one change before you make the other",
			metadata.SettingCommitRule, metadata.SettingCommitDurability)
	}
	return nil
}

// fewestReplicas is the replication factor of a topic; while replicas are being changed, of the partition that has fewest.
func fewestReplicas(t *metadata.Topic) int {
	n := len(t.Partitions[0].Replicas)
	for _, p := range t.Partitions {
		n = min(n, len(p.Replicas))
		if target := targetOf(p); len(target) > 0 {
			n = min(n, len(target))
		}
	}
	return n
}

// targetOf returns the target replicas of a partition's reassignment, or nil.
func targetOf(p *metadata.Partition) []int32 {
	if len(p.NewReplicas) > 0 {
		return p.NewReplicas
	}
	return p.Adding
}

// shownReplicas returns the replicas of a partition as clients see them, with those being added at the end.
func shownReplicas(p *metadata.Partition) []int32 {
	l := p.Replicas
	for _, id := range targetOf(p) {
		if !slices.Contains(l, id) {
			l = append(slices.Clip(l), id)
		}
	}
	return l
}

// keepRestatedMinAcks keeps an unchanged min.acks in the change if setting it again ends the topic's exemption of acks=all. A request that
// replaces all configs restates min.acks only so as not to delete it, and leaves the exemption.
func (a *alteration) keepRestatedMinAcks(img *metadata.Image, t *metadata.Topic, change *metadata.TopicConfigChange) {
	if a.replace || img.Level() < metadata.AcksLevel || !t.ExemptsAcksAll() {
		return
	}
	for _, e := range a.edits {
		if e.name == metadata.SettingMinAcks && e.op == kmsg.IncrementalAlterConfigOpSet {
			change.Set[e.name] = *e.value
		}
	}
}
