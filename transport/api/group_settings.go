package api

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport"
)

var errEmptyGroupName = apiErrorf(kerr.InvalidRequest, "a group name is required: default group configs are not supported")

// planGroupAlteration checks an alteration of a group's settings. The group need not exist yet.
func (h *Handlers) planGroupAlteration(
	r *transport.Request, img *metadata.Image, a *alteration,
) (change metadata.GroupConfigChange, err error) {
	switch {
	case a.name == "":
		return change, errEmptyGroupName
	case len(a.name) > math.MaxInt16:
		return change, apiErrorf(kerr.InvalidGroupID, "group name too long: %d bytes", len(a.name))
	}
	if err := cmp.Or(checkUTF8(a.name), a.checkEdits()); err != nil {
		return change, err
	}
	change.Group = a.name
	present := img.GroupConfigs(a.name)
	change.Set, change.Remove, err = a.changes(present, func(e edit) (string, error) {
		s, known := metadata.LookupGroupSetting(e.name)
		switch {
		case !known:
			return "", fmt.Errorf("%w: groups have no setting %q", metadata.ErrInvalidConfig, e.name)
		case e.op != kmsg.IncrementalAlterConfigOpSet:
			return "", fmt.Errorf("%w: %s can only be set or deleted", metadata.ErrInvalidConfig, e.name)
		}
		value, err := s.Accept(*e.value)
		if err == nil && metadata.IsShareSetting(s.Name) && value != s.Default { // earlier releases accept the default
			err = metadata.CheckLevel(img.Level(), metadata.ShareGroupsLevel)
		}
		if err == nil && value != present[s.Name] {
			err = img.CheckShareBounds(s.Name, value)
		}
		return value, err
	})
	if err != nil {
		return change, err
	}
	h.recordDeadLetterAuthor(r, img, a, &change)
	if len(change.Set)+len(change.Remove) == 0 {
		return change, nil
	}
	altered := metadata.Altered(present, change.Set, change.Remove)
	if err := h.checkGroupConfigs(altered); err != nil {
		return change, err
	}
	if err := h.checkShareConfigs(r, a.name, img.ShareSettingsOf(present), img.ShareSettingsOf(altered)); err != nil {
		return change, err
	}
	return change, metadata.CheckLevel(img.Level(), change.NeedsLevel())
}

// checkGroupConfigs rejects a session timeout that is out of bounds, and a heartbeat interval that is too long for it.
func (h *Handlers) checkGroupConfigs(configs map[string]string) error {
	set, d := metadata.GroupSettingsOf(configs), &h.Node.GroupDefaults
	if set.Session != 0 && (set.Session < d.SessionMin || set.Session > d.SessionMax) {
		return fmt.Errorf("%w: %s is %d, and must be from groups.session_timeout_min (%d) to groups.session_timeout_max (%d)",
			metadata.ErrInvalidConfig, metadata.SettingGroupSession, set.Session.Milliseconds(), d.SessionMin.Milliseconds(),
			d.SessionMax.Milliseconds())
	}
	// An interval of 0 is always valid: the coordinator chooses it.
	if session, heartbeat := cmp.Or(set.Session, d.Session), cmp.Or(set.Heartbeat, d.Heartbeat); 3*heartbeat > session {
		return heartbeatTooLong(metadata.SettingGroupHeartbeat, heartbeat, metadata.SettingGroupSession, session)
	}
	return nil
}

func heartbeatTooLong(heartbeatName string, heartbeat time.Duration, sessionName string, session time.Duration) error {
	return fmt.Errorf("%w: %s is %d, which is more than a third of %s (%d): a lost heartbeat or two would remove a live member",
		metadata.ErrInvalidConfig, heartbeatName, heartbeat.Milliseconds(), sessionName, session.Milliseconds())
}

// checkShareConfigs checks a change of a share group's configs as a whole.
//
// The nodes write dead letters without ACLs. So whoever directs them to a topic, or adds the records' contents to them, must be allowed to
// write to that topic and to consume as the group.
func (h *Handlers) checkShareConfigs(r *transport.Request, name string, old, next metadata.ShareSettings) error {
	timeoutsChanged := next.Session != old.Session || next.Heartbeat != old.Heartbeat
	if timeoutsChanged && 3*next.Heartbeat > next.Session {
		return heartbeatTooLong(metadata.SettingShareHeartbeat, next.Heartbeat, metadata.SettingShareSession, next.Session)
	}
	exposesMore := next.DeadLetterTopic != old.DeadLetterTopic || next.DeadLetterCopy && !old.DeadLetterCopy
	switch {
	case next.DeadLetterTopic == "" || !exposesMore:
		return nil
	case !h.authorize(r, toRead, onGroup, name):
		return apiErrorf(kerr.GroupAuthorizationFailed, "configuring dead letters needs Read on the group")
	case !h.authorize(r, toWrite, onTopic, next.DeadLetterTopic):
		return apiErrorf(kerr.TopicAuthorizationFailed, "configuring dead letters needs Write on the dead-letter topic")
	}
	return nil
}

// groupSettings describes the settings of a group, whether it exists or not.
func (h *Handlers) groupSettings(img *metadata.Image, name string) ([]configEntry, error) {
	if name == "" {
		return nil, errEmptyGroupName
	}
	own := img.GroupConfigs(name)
	configured := map[string]time.Duration{
		metadata.SettingGroupSession: h.Node.GroupDefaults.Session, metadata.SettingGroupHeartbeat: h.Node.GroupDefaults.Heartbeat,
	}
	var l []configEntry
	for _, s := range metadata.SettingsOfGroups() {
		value, set := own[s.Name]
		if s.Unlisted && !set {
			continue
		}
		e := configEntry{name: s.Name, doc: s.Documentation(), kind: kmsg.ConfigType(s.Type)}
		if set {
			e.noEffect = s.NoEffect
			e.synonyms = append(e.synonyms, synonym{s.Name, value, kmsg.ConfigSourceGroupConfig})
		}
		if value, ok := img.BrokerConfigs(metadata.NoNode)[s.Broker]; ok {
			e.synonyms = append(e.synonyms, synonym{s.Broker, value, kmsg.ConfigSourceDynamicDefaultBrokerConfig})
		}
		if value := strconv.FormatInt(configured[s.Name].Milliseconds(), 10); value != "0" && value != s.Default {
			e.synonyms = append(e.synonyms, synonym{s.Broker, value, kmsg.ConfigSourceStaticBrokerConfig})
		}
		e.synonyms = append(e.synonyms, synonym{cmp.Or(s.Broker, s.Name), s.Default, kmsg.ConfigSourceDefaultConfig})
		e.value, e.source = e.synonyms[0].value, e.synonyms[0].source
		l = append(l, e)
	}
	return l, nil
}
