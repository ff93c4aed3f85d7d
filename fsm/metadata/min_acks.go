package metadata

// MinAcks returns the topic's min.acks as a Produce acks value: -1 for all, 0 if unset.
func (t *Topic) MinAcks() int16 { return minAcks(t.Configs) }

// ExemptsAcksAll reports whether min.acks is a count of copies that acks=all does not wait for, because it was set below AcksLevel.
func (t *Topic) ExemptsAcksAll() bool { return !t.StrictAcks && t.MinAcks() > 1 }

// AcksAllCopies returns the count of copies above one that min.acks makes acks=all wait for besides the commit, or 0.
func (t *Topic) AcksAllCopies() int {
	if n := t.MinAcks(); t.StrictAcks && n > 1 {
		return int(n)
	}
	return 0
}

// makesAcksStrict reports whether applying c ends a topic's exemption of acks=all. The value of min.acks need not change.
func (s *State) makesAcksStrict(c *TopicConfigChange) bool {
	_, setsMinAcks := c.Set[SettingMinAcks]
	return setsMinAcks && s.head.level >= AcksLevel
}
