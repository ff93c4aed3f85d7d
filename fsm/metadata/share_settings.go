package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Group configs of share groups (KIP-932).
const (
	SettingDeadLetterCopy     = "errors.deadletterqueue.copy.record.enable"
	SettingDeadLetterTopic    = "errors.deadletterqueue.topic.name"
	SettingShareAssignment    = "share.assignment.interval.ms"
	SettingShareReset         = "share.auto.offset.reset"
	SettingShareDeliveryLimit = "share.delivery.count.limit"
	SettingShareOrder         = "share.delivery.order"
	SettingShareHeartbeat     = "share.heartbeat.interval.ms"
	SettingShareIsolation     = "share.isolation.level"
	SettingShareMaxLocks      = "share.partition.max.record.locks"
	SettingShareLockDuration  = "share.record.lock.duration.ms"
	SettingShareBackoffMax    = "share.redelivery.backoff.max.ms"
	SettingShareBackoff       = "share.redelivery.backoff.ms"
	SettingShareRenew         = "share.renew.acknowledge.enable"
	SettingShareSession       = "share.session.timeout.ms"
)

// Cluster-wide dynamic broker configs of share groups, other than the defaults and bounds of group configs.
const (
	SettingDeadLetterPrefix = "errors.deadletterqueue.topic.name.prefix"
	SettingShareMaxSessions = "group.share.max.share.sessions"
	SettingShareMaxSize     = "group.share.max.size"
)

// DeadLetterAuthorKey is stored among a group's configs, but clients can neither see nor set it. It has the host, a space and the principal
// of the user who last set the dead-letter topic or enabled copies.
const DeadLetterAuthorKey = "errors.deadletterqueue.author"

// SettingDeadLetterEnable is the topic config that makes a topic a dead-letter topic.
const SettingDeadLetterEnable = "errors.deadletterqueue.group.enable"

const (
	hourMillis    = 3_600_000
	readCommitted = "read_committed"
	orderByKey    = "key"
	byDuration    = "by_duration:"
)

// shareGroupSettings are the group configs of share groups. min and max are the limits of this implementation; shareBounds narrows them.
var shareGroupSettings = []Setting{
	{Name: SettingDeadLetterCopy, Type: TypeBool, Default: "false", Honoured: true,
		Doc: "Whether a dead letter has the key and value of its record. Otherwise its headers only name the record."},
	{Name: SettingDeadLetterTopic, Type: TypeString, Default: "", Honoured: true, check: checkDeadLetterName,
		Doc: "Topic that receives the records that a share group rejects or fails to process. If empty, they are dropped."},
	{Name: SettingShareAssignment, Type: TypeInt, Default: "1000", Broker: "group." + SettingShareAssignment, Honoured: true,
		min: 0, max: 15000,
		Doc: "Minimum milliseconds between two target assignments of a share group. If unset, small groups use less."},
	{Name: SettingShareReset, Type: TypeString, Default: "latest", Honoured: true, check: checkShareReset,
		Doc: "Where a share group starts in a partition that it has not read: latest, earliest, or by_duration:PT1H for an ISO 8601 age."},
	{Name: SettingShareDeliveryLimit, Type: TypeInt, Default: "5", Broker: "group." + SettingShareDeliveryLimit, Honoured: true,
		min: 2, max: 25,
		Doc: "Number of deliveries after which a share group gives up on a record."},
	{Name: SettingShareOrder, Type: TypeString, Default: "none", Honoured: true, Unlisted: true, allowed: []string{"none", orderByKey},
		Doc: "With key, a share group gets a record only when all earlier records of its partition with the same key are finished."},
	{Name: SettingShareHeartbeat, Type: TypeInt, Default: "5000", Broker: "group." + SettingShareHeartbeat, Honoured: true,
		min: shortestHeartbeat, max: hourMillis,
		Doc: "Heartbeat interval of a share group's members in milliseconds, at most a third of the session timeout. If unset, small " +
			"groups use less."},
	{Name: SettingShareIsolation, Type: TypeString, Default: "read_uncommitted", Honoured: true,
		allowed: []string{readCommitted, "read_uncommitted"},
		Doc:     "With read_committed, a share group skips aborted transactions and waits for open ones."},
	{Name: SettingShareMaxLocks, Type: TypeInt, Default: "2000", Broker: "group." + SettingShareMaxLocks, Honoured: true,
		min: 100, max: 10_000,
		Doc: "Maximum number of records per partition that a share group has been delivered and has not finished."},
	{Name: SettingShareLockDuration, Type: TypeInt, Default: "30000", Broker: "group." + SettingShareLockDuration, Honoured: true,
		min: 100, max: hourMillis,
		Doc: "Milliseconds for which a member of a share group holds a record, unless it renews the lock."},
	{Name: SettingShareBackoffMax, Type: TypeInt, Default: "60000", Honoured: true, Unlisted: true, min: 0, max: math.MaxInt32,
		Doc: "Upper limit, in milliseconds, of the delay that " + SettingShareBackoff + " starts."},
	{Name: SettingShareBackoff, Type: TypeInt, Default: "0", Honoured: true, Unlisted: true, min: 0, max: math.MaxInt32,
		Doc: "Milliseconds before a released or expired record is delivered again. The delay doubles with each delivery."},
	{Name: SettingShareRenew, Type: TypeBool, Default: "true", Honoured: true,
		Doc: "Whether the members of a share group may renew their locks."},
	{Name: SettingShareSession, Type: TypeInt, Default: "45000", Broker: "group." + SettingShareSession, Honoured: true,
		min: 3 * shortestHeartbeat, max: hourMillis,
		Doc: "Milliseconds without a heartbeat after which a member is removed from its share group."},
}

// shareBounds has Kafka's default bounds of group configs. The broker configs that boundName returns change them.
var shareBounds = map[string]struct{ min, max string }{
	SettingShareDeliveryLimit: {"2", "10"},
	SettingShareHeartbeat:     {"5000", "15000"},
	SettingShareMaxLocks:      {"100", "4000"},
	SettingShareLockDuration:  {"15000", "60000"},
	SettingShareSession:       {"45000", "60000"},
}

// boundName returns the broker config that holds a bound, "min" or "max", of a group config.
func boundName(bound, name string) string {
	return "group.share." + bound + strings.TrimPrefix(name, "share")
}

// shareBrokerSettings are the dynamic broker configs of ShareGroupsLevel. They are static in Kafka.
var shareBrokerSettings = func() []Setting {
	table := []Setting{
		{Name: SettingDeadLetterPrefix, Type: TypeString, Default: "dlq.",
			Doc: "Prefix that the name of a dead-letter topic must have."},
		{Name: SettingShareMaxSessions, Type: TypeInt, Default: "2000", min: 1, max: 1_000_000,
			Doc: "Maximum number of share sessions on a node. A share consumer has one on each node that it reads from."},
		{Name: SettingShareMaxSize, Type: TypeInt, Default: "200", min: 1, max: 1000,
			Doc: "Maximum number of members of a share group."},
	}
	for _, s := range shareGroupSettings {
		add := func(name, value, role string) {
			doc := role + " of the group config " + s.Name + "."
			table = append(table, Setting{Name: name, Type: s.Type, Default: value, min: s.min, max: s.max, Doc: doc})
		}
		if s.Broker != "" {
			add(s.Broker, s.Default, "Default")
		}
		if bounds, ok := shareBounds[s.Name]; ok {
			add(boundName("min", s.Name), bounds.min, "Lowest accepted value")
			add(boundName("max", s.Name), bounds.max, "Highest accepted value")
		}
	}
	for i := range table {
		table[i].Honoured, table[i].ClusterWide = true, true
	}
	return table
}()

// IsShareSetting reports whether a group config applies to share groups.
func IsShareSetting(name string) bool {
	_, ok := find(shareGroupSettings, name)
	return ok
}

// ShareReset is a value of share.auto.offset.reset.
type ShareReset uint8

// Where a share group starts in a partition without state.
const (
	ShareResetLatest     ShareReset = iota
	ShareResetEarliest              // at the log start offset
	ShareResetByDuration            // at the first record that is not older than ShareSettings.ResetAge
)

// ShareSettings are the effective configs of a share group.
type ShareSettings struct {
	Session            time.Duration // session timeout
	Heartbeat          time.Duration // heartbeat interval; 0: the coordinator chooses
	AssignmentInterval time.Duration // as in GroupSettings

	LockDuration  time.Duration
	DeliveryLimit int16
	MaxLocks      int // unfinished records per partition
	RenewEnabled  bool
	ReadCommitted bool
	KeyOrder      bool

	Reset    ShareReset
	ResetAge time.Duration

	Backoff, BackoffMax time.Duration

	DeadLetterTopic string // empty: none
	DeadLetterCopy  bool
	// The principal and host whose ACLs limit the copies; empty if they were configured without ACLs, or by an earlier release.
	DeadLetterAuthor, DeadLetterAuthorHost string
}

// ShareSettings returns the configs of a share group, whether it exists or not.
func (i *Image) ShareSettings(group string) ShareSettings {
	return i.ShareSettingsOf(i.GroupConfigs(group))
}

// ShareSettingsOf parses a group's configs. Those that it lacks come from the cluster-wide broker configs, or else have their defaults.
func (i *Image) ShareSettingsOf(configs map[string]string) ShareSettings {
	cluster := i.BrokerConfigs(NoNode)
	configured := func(name string) string { return cmp.Or(configs[name], cluster["group."+name]) }
	value := func(name string) string {
		s, _ := find(shareGroupSettings, name)
		return cmp.Or(configured(name), s.Default)
	}
	millis := func(text string) time.Duration { return time.Duration(validInt(text)) * time.Millisecond }
	s := ShareSettings{
		Session:         millis(value(SettingShareSession)),
		Heartbeat:       millis(configured(SettingShareHeartbeat)),
		LockDuration:    millis(value(SettingShareLockDuration)),
		DeliveryLimit:   int16(validInt(value(SettingShareDeliveryLimit))),
		MaxLocks:        validInt(value(SettingShareMaxLocks)),
		RenewEnabled:    value(SettingShareRenew) == "true",
		ReadCommitted:   value(SettingShareIsolation) == readCommitted,
		KeyOrder:        value(SettingShareOrder) == orderByKey,
		Backoff:         millis(value(SettingShareBackoff)),
		BackoffMax:      millis(value(SettingShareBackoffMax)),
		DeadLetterTopic: value(SettingDeadLetterTopic),
		DeadLetterCopy:  value(SettingDeadLetterCopy) == "true",
	}
	if interval := configured(SettingShareAssignment); interval != "" {
		s.AssignmentInterval = max(millis(interval), 1)
	}
	s.DeadLetterAuthorHost, s.DeadLetterAuthor, _ = strings.Cut(configs[DeadLetterAuthorKey], " ")
	s.Reset, s.ResetAge, _ = parseShareReset(value(SettingShareReset)) // validated when it was set
	return s
}

// validInt parses a number that was validated when it was set. The empty string is 0.
func validInt(text string) int {
	if text == "" {
		return 0
	}
	n, _ := strconv.Atoi(text)
	return n
}

// shareBrokerConfig returns the effective value of one of shareBrokerSettings.
func (i *Image) shareBrokerConfig(name string) string {
	return shareBrokerConfigOf(i.BrokerConfigs(NoNode), name)
}

func shareBrokerConfigOf(cluster map[string]string, name string) string {
	if value, set := cluster[name]; set {
		return value
	}
	s, _ := find(shareBrokerSettings, name)
	return s.Default
}

// MaxShareSessions returns the limit of share sessions on each node.
func (i *Image) MaxShareSessions() int { return validInt(i.shareBrokerConfig(SettingShareMaxSessions)) }

// MaxShareGroupSize returns the limit of members in each share group.
func (i *Image) MaxShareGroupSize() int { return validInt(i.shareBrokerConfig(SettingShareMaxSize)) }

// CheckShareBounds rejects the canonical value of a group config if it is outside the cluster's bounds for that config.
func (i *Image) CheckShareBounds(name, value string) error {
	if _, bounded := shareBounds[name]; !bounded {
		return nil
	}
	minName, maxName := boundName("min", name), boundName("max", name)
	lowest, highest := validInt(i.shareBrokerConfig(minName)), validInt(i.shareBrokerConfig(maxName))
	if n := validInt(value); n < lowest || n > highest {
		return fmt.Errorf("%w: %s is %d, and must be from %d to %d, unless the cluster's %s or %s is changed",
			ErrInvalidConfig, name, n, lowest, highest, minName, maxName)
	}
	return nil
}

// CheckShareDefaults rejects cluster-wide broker configs in which the default of a group config is outside the bounds of that config.
func CheckShareDefaults(cluster map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(shareBounds)) {
		defaultName, minName, maxName := "group."+name, boundName("min", name), boundName("max", name)
		value := func(name string) int { return validInt(shareBrokerConfigOf(cluster, name)) }
		if n, lowest, highest := value(defaultName), value(minName), value(maxName); n < lowest || n > highest {
			return fmt.Errorf("%s would be %d, and must be from %s (%d) to %s (%d): change them together",
				defaultName, n, minName, lowest, maxName, highest)
		}
	}
	return nil
}

// DeadLetterTopic returns the topic with that name if it may receive dead letters. Otherwise the error says how to fix that.
func (i *Image) DeadLetterTopic(name string) (*Topic, error) {
	t, prefix := i.Topic(name), i.shareBrokerConfig(SettingDeadLetterPrefix)
	switch {
	case !strings.HasPrefix(name, prefix):
		return nil, fmt.Errorf("the name of dead-letter topic %q must begin with %q: change the group's %s, or the cluster's %s",
			name, prefix, SettingDeadLetterTopic, SettingDeadLetterPrefix)
	case t == nil:
		return nil, fmt.Errorf("dead-letter topic %q does not exist: create it with %s=true", name, SettingDeadLetterEnable)
	case t.Configs[SettingDeadLetterEnable] != "true":
		return nil, fmt.Errorf("topic %q does not accept dead letters: set %s=true on it", name, SettingDeadLetterEnable)
	}
	return t, nil
}

func checkDeadLetterName(name string) error {
	if strings.HasPrefix(name, "__") {
		return errors.New("must not begin with __, which marks internal topics")
	}
	return nil
}

func checkShareReset(value string) error {
	_, _, err := parseShareReset(value)
	return err
}

// isoDuration matches the non-negative durations that Java parses: days, hours, minutes and seconds.
var isoDuration = regexp.MustCompile(`(?i)^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:[.,]\d{0,9})?)S)?)?$`)

func parseShareReset(value string) (reset ShareReset, age time.Duration, err error) {
	switch value {
	case "latest":
		return ShareResetLatest, 0, nil
	case "earliest":
		return ShareResetEarliest, 0, nil
	}
	text, prefixed := strings.CutPrefix(value, byDuration)
	parts := isoDuration.FindStringSubmatch(text)
	if !prefixed || parts == nil || slices.Max(parts[1:]) == "" || strings.HasSuffix(strings.ToUpper(text), "T") {
		return 0, 0, errors.New("must be latest, earliest, or by_duration: and an ISO 8601 duration such as P7D or PT1H30M")
	}
	var nanos float64
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseFloat(strings.Replace(parts[i+1], ",", ".", 1), 64) // 0 if absent, +Inf if too large
		nanos += n * float64(unit)
	}
	if nanos >= math.MaxInt64 {
		return 0, 0, errors.New("the duration must be less than 292 years")
	}
	return ShareResetByDuration, time.Duration(math.Round(nanos)), nil
}
