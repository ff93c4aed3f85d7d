package api

import (
	"slices"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport"
)

// recordDeadLetterAuthor makes a change of a group's configs keep metadata.DeadLetterAuthorKey current.
//
// Copies without an author are not checked, so no request may leave them without one. The topic and the copies each record their author,
// even while the other is off: two concurrent requests could otherwise turn on one each.
func (h *Handlers) recordDeadLetterAuthor(r *transport.Request, img *metadata.Image, a *alteration, change *metadata.GroupConfigChange) {
	const key = metadata.DeadLetterAuthorKey
	change.Remove = slices.DeleteFunc(change.Remove, func(name string) bool { return name == key })
	present := img.GroupConfigs(a.name)
	next := img.ShareSettingsOf(metadata.Altered(present, change.Set, change.Remove))

	turnsOn := change.Set[metadata.SettingDeadLetterTopic] != "" || change.Set[metadata.SettingDeadLetterCopy] == "true"
	// A tool that sends all configs again, to change another, does not become the author.
	confirms := len(a.edits) == 1 && a.edits[0].name == metadata.SettingDeadLetterCopy && next.DeadLetterCopy
	takesOver := confirms && h.authorizeNoAudit(r, toRead, onGroup, a.name) && h.authorizeNoAudit(r, toWrite, onTopic, next.DeadLetterTopic)
	isAuthor := turnsOn || takesOver
	allOff := next.DeadLetterTopic == "" && !next.DeadLetterCopy
	switch {
	case isAuthor && h.aclsEnabled(r) && !r.Conn.Internal:
		change.Set[key] = r.Conn.Host + " " + principalOf(r)
	case (isAuthor || allOff) && present[key] != "":
		change.Remove = append(change.Remove, key)
	}
}

// MayRead reports whether the ACLs let a principal read a topic from a host, whatever the mode is.
func (h *Handlers) MayRead(principal, host, topic string) bool {
	q := access.Question{Principal: principal, Host: host, Operation: toRead, Kind: onTopic, Name: topic, AllowIfNoACL: h.allowsIfNoACL()}
	return h.isSuper(principal) || h.Metadata.Image().AccessRules().Decide(&q).Allowed
}
