package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// Redpanda retains a record by its time of arrival, and Cordwood by its timestamp. A read-only topic deletes only what its source does, so
// records with old timestamps stay until the promotion, and may be gone a moment later. Retention deletes from the start of a log, so a
// partition is at risk if its first record is expired. No client can see the time of arrival: the source may be about to delete it too.

const expiryAdvice = "keep them with a higher retention.ms, in the source or with mirror create --replace -c"

func (l *Link) fromRedpanda() bool { return logcopy.IsRedpanda(l.State.Spec.ClusterID) }

// findExpired describes the topics that retention could shorten at a time, and those of which that is unknown. configs has the topics that
// the partitions belong to.
func findExpired(
	ctx context.Context, conn *logcopy.Conn, partitions []logcopy.Partition, configs map[string]logcopy.Configs, at time.Time,
) (expired, unknown []string) {
	partitions = slices.DeleteFunc(slices.Clone(partitions), func(p logcopy.Partition) bool {
		_, limited := configs[p.Topic].RetentionMS()
		return !limited
	})
	oldest, failed := map[string]int64{}, map[string]error{}
	for _, first := range bounds(ctx, conn, partitions, logcopy.FirstRecord) {
		if first.Err != nil {
			failed[first.Topic] = first.Err
		} else if earlier, found := oldest[first.Topic]; first.Timestamp != record.NoTimestamp && (!found || first.Timestamp < earlier) {
			oldest[first.Topic] = first.Timestamp
		}
	}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		retention, _ := configs[name].RetentionMS()
		if timestamp, found := oldest[name]; found && at.UnixMilli()-timestamp > retention {
			expired = append(expired, fmt.Sprintf("%s has records from %s, older than its %s=%d, which may be deleted as soon as it is writable",
				name, time.UnixMilli(timestamp).UTC().Format(time.RFC3339), metadata.SettingRetentionMS, retention))
		} else if err := failed[name]; err != nil {
			unknown = append(unknown, fmt.Sprintf("whether %s has expired records is unknown: %v", name, err))
		}
	}
	return expired, unknown
}

// withOverrides returns a source's configs as its copy gets them.
func (l *Link) withOverrides(source logcopy.Configs) logcopy.Configs {
	values := map[string]string{}
	maps.Copy(values, source.Values)
	maps.Copy(values, l.State.Spec.Configs)
	return logcopy.Configs{Values: values}
}

// checkExpiry warns of the source's topics whose copies would lose records at their promotion.
func (c *checker) checkExpiry(ctx context.Context, source map[string]logcopy.Topic) {
	if !c.fromRedpanda() {
		return
	}
	configs, _, err := c.Source.SomeConfigs(ctx, slices.Sorted(maps.Keys(source))) // checkTopics reports single topics
	c.problem(err)
	var partitions []logcopy.Partition
	for name, t := range source {
		configs[name] = c.withOverrides(configs[name])
		for n := range int(t.Partitions) {
			partitions = append(partitions, t.Partition(n))
		}
	}
	expired, unknown := findExpired(ctx, c.Source, partitions, configs, time.Now())
	for _, what := range expired {
		c.warn("%s: %s", what, expiryAdvice)
	}
	c.plan.Warnings = append(c.plan.Warnings, unknown...)
}

// expiredAtPromotion is findExpired for read-only topics, under the configs that a promotion copies last.
func (l *Link) expiredAtPromotion(ctx context.Context, names []string, at time.Time) (expired, unknown []string, err error) {
	if !l.fromRedpanda() {
		return nil, nil, nil
	}
	source, _, err := l.Source.SomeConfigs(ctx, l.sourceNames(names)) // a topic without configs is not promoted
	if err != nil {
		return nil, nil, fmt.Errorf("source: %w", err)
	}
	configs := map[string]logcopy.Configs{}
	for _, name := range names {
		configs[name] = l.withOverrides(source[l.State.Topics[name].Source])
	}
	_, partitions := l.partitions(names)
	search, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for { // a leader may be changing
		expired, unknown = findExpired(search, l.Target, partitions, configs, at)
		if len(unknown) == 0 || !client.Pause(search, inspectInterval) {
			return expired, unknown, ctx.Err()
		}
	}
}

// ExpiryWarnings names those of the given topics that are read-only, and may lose records once they are writable. It needs no source, takes
// a bounded time, and never fails: what it cannot find out is a warning too.
func (l *Link) ExpiryWarnings(ctx context.Context, topics []string) []string {
	names := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return l.State.Topics[name].Promoted })
	if !l.fromRedpanda() || len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	configs, failed, err := l.Target.SomeConfigs(ctx, names)
	_, partitions := l.partitions(names)
	expired, unknown := findExpired(ctx, l.Target, partitions, configs, time.Now())
	if err = cmp.Or(err, cmp.Or(failed...)); err != nil {
		unknown = append(unknown, fmt.Sprintf("which topics have expired records is unknown: %v", err))
	}
	return append(expired, unknown...)
}
