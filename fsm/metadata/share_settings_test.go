package metadata

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestShareSettingsComeFromTheGroupThenTheCluster(t *testing.T) {
	w := newWorldOf(t, ShareGroupsLevel, 1)
	want := ShareSettings{
		Session: 45 * time.Second, LockDuration: 30 * time.Second, DeliveryLimit: 5, MaxLocks: 2000, RenewEnabled: true, BackoffMax: time.Minute,
	}
	require.Equal(t, want, w.s.Image().ShareSettings("g"))

	require.NoError(t, w.one(setForCluster("group."+SettingShareLockDuration, "20000")))
	require.NoError(t, w.one(setForCluster("group."+SettingShareDeliveryLimit, "7")))
	require.NoError(t, w.one(&AlterGroupConfigs{Groups: []GroupConfigChange{{Group: "g", Set: map[string]string{
		SettingShareDeliveryLimit: "3", SettingShareReset: "by_duration:PT1H", SettingShareAssignment: "0", SettingShareBackoff: "10",
	}}}}))
	want.LockDuration, want.DeliveryLimit, want.AssignmentInterval, want.Backoff = 20*time.Second, 3, 1, 10*time.Millisecond
	want.Reset, want.ResetAge = ShareResetByDuration, time.Hour
	require.Equal(t, want, w.s.Image().ShareSettings("g"))
}

func TestTheClusterBoundsShareSettings(t *testing.T) {
	w := newWorldOf(t, ShareGroupsLevel, 1)
	require.ErrorContains(t, w.s.Image().CheckShareBounds(SettingShareLockDuration, "500"), "group.share.min.record.lock.duration.ms")
	require.NoError(t, w.one(setForCluster("group.share.min.record.lock.duration.ms", "500")))
	require.NoError(t, w.s.Image().CheckShareBounds(SettingShareLockDuration, "500"))
	require.ErrorIs(t, w.s.Image().CheckShareBounds(SettingShareLockDuration, "60001"), ErrInvalidConfig)
	require.Equal(t, ShareGroupsLevel, NeedsLevel(setForCluster(SettingShareMaxSize, "10")))
}

func TestShareDefaultsStayWithinTheirBounds(t *testing.T) {
	const value, lowest = "group.share.record.lock.duration.ms", "group.share.min.record.lock.duration.ms"
	require.NoError(t, CheckShareDefaults(nil))
	require.NoError(t, CheckShareDefaults(map[string]string{value: "500", lowest: "500"}))
	require.ErrorContains(t, CheckShareDefaults(map[string]string{value: "500"}), lowest+" (15000)")
	require.ErrorContains(t, CheckShareDefaults(map[string]string{lowest: "40000"}), value+" would be 30000")
	require.Error(t, CheckShareDefaults(map[string]string{"group.share.max.delivery.count.limit": "4"}))
}

func TestShareResetDurations(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"P2D": 48 * time.Hour, "PT0S": 0, "pt1h30m": 90 * time.Minute, "P1DT0.5S": 24*time.Hour + 500*time.Millisecond,
	} {
		_, age, err := parseShareReset(byDuration + text)
		require.NoError(t, err, text)
		require.Equal(t, want, age, text)
	}
	for _, text := range []string{"", "P", "PT", "P1DT", "-PT1H", "PT-1H", "P1W", "P1M", "1h", "P999999999D"} {
		require.Error(t, checkShareReset(byDuration+text), text)
	}
	require.Error(t, checkShareReset("PT1H"))
}

func FuzzParseShareReset(f *testing.F) {
	f.Add("by_duration:P1DT2H3M4.5S")
	f.Fuzz(func(t *testing.T, value string) {
		_, age, _ := parseShareReset(value)
		require.GreaterOrEqual(t, age, time.Duration(0))
	})
}

func TestDeadLetterTopicNamesTheFix(t *testing.T) {
	w := newWorldOf(t, ShareGroupsLevel, 1)
	problem := func(name string) error {
		_, err := w.s.Image().DeadLetterTopic(name)
		return err
	}
	require.ErrorContains(t, problem("jobs"), `must begin with "dlq."`)
	require.ErrorContains(t, problem("dlq.jobs"), "does not exist")
	id := w.topic("dlq.jobs", 1, []int32{1})
	require.ErrorContains(t, problem("dlq.jobs"), "set "+SettingDeadLetterEnable)
	enable := TopicConfigChange{Topic: id.Topic, Set: map[string]string{SettingDeadLetterEnable: "true"}}
	require.NoError(t, w.one(&AlterTopicConfigs{Topics: []TopicConfigChange{enable}}))
	require.NoError(t, problem("dlq.jobs"))
}

func TestDeliveryOrderNeedsItsLevel(t *testing.T) {
	ordered := &AlterGroupConfigs{Groups: []GroupConfigChange{{Group: "g", Set: map[string]string{SettingShareOrder: "key"}}}}
	require.ErrorIs(t, newWorldOf(t, KeyOrderLevel-1, 1).s.Image().CheckLevel(ordered), ErrLevel)
	w := newWorldOf(t, KeyOrderLevel, 1)
	require.NoError(t, w.one(ordered))
	require.True(t, w.s.Image().ShareSettings("g").KeyOrder)
	require.False(t, w.s.Image().ShareSettings("other").KeyOrder)
}
