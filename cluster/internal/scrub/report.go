package scrub

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// maxListed bounds every list of a report.
const maxListed = 64

func bounded[T any](list []T) []T { return list[:min(len(list), maxListed)] }

func byName(logs []*logstore.Log) []*logstore.Log {
	slices.SortFunc(logs, func(a, b *logstore.Log) int {
		return cmp.Or(cmp.Compare(a.Topic(), b.Topic()), cmp.Compare(a.ID().Partition, b.ID().Partition))
	})
	return logs
}

func (s *Scrubber) ranges(log *logstore.Log) []dialect.DamagedRange {
	ranges := []dialect.DamagedRange{}
	for _, r := range s.opt.Replicas.DamagedRanges(log) {
		ranges = append(ranges, dialect.DamagedRange{
			OffsetRange: dialect.OffsetRange{From: r.From, End: r.End}, Unreadable: r.Unreadable, Blocker: r.Blocker, Detail: r.Detail,
		})
	}
	return ranges
}

// Integrity implements api.DamageAdmin.
func (s *Scrubber) Integrity(topic record.TopicID) map[int32]dialect.ReplicaIntegrity {
	replicas := map[int32]dialect.ReplicaIntegrity{}
	for _, log := range s.opt.Dir.Logs() {
		if log.ID().Topic == topic {
			ranges := s.ranges(log)
			state, _ := s.opt.Replicas.State(log.ID())
			replicas[log.ID().Partition] = dialect.ReplicaIntegrity{
				Damaged: bounded(ranges), Truncated: len(ranges) > maxListed, Scrubbed: log.ScrubState().Completed,
				Epochs: newestEpochs(log), Quarantined: quarantineOf(&state), Failed: state.Failed,
			}
		}
	}
	return replicas
}

func newestEpochs(log *logstore.Log) (epochs []dialect.EpochEnd) {
	epoch, end := log.EpochEnd(log.LastEpoch())
	for epoch >= 0 && len(epochs) < maxListed {
		epochs = append(epochs, dialect.EpochEnd{Epoch: epoch, End: end})
		epoch, end = log.EpochEnd(epoch - 1)
	}
	return epochs
}

// quarantineOf returns why a replica is quarantined. Once it leads, its log is the partition's.
func quarantineOf(state *partition.PartitionState) string {
	if state.Leader {
		return ""
	}
	return state.Quarantined
}

// GiveUp implements api.DamageAdmin.
func (s *Scrubber) GiveUp(ctx context.Context, id record.PartitionID, offsets dialect.OffsetRange) ([]dialect.OffsetRange, error) {
	lost, err := s.opt.Replicas.GiveUp(ctx, id, offsets.From, offsets.End)
	var givenUp []dialect.OffsetRange
	for _, r := range lost {
		givenUp = append(givenUp, dialect.OffsetRange{From: r.From, End: r.End})
	}
	return givenUp, err
}

// Facts returns what the node knows of damage on its disk.
func (s *Scrubber) Facts() *dialect.DamageFacts {
	f := &dialect.DamageFacts{FoundInDay: s.foundInDay(), RaftDamage: s.knownRaftDamage(), ScrubPeriod: int64(s.opt.Period.Seconds())}
	for _, log := range byName(s.opt.Dir.LogsToRepair()) {
		for _, r := range s.ranges(log) {
			f.Unrepaired++
			if r.Blocker == dialect.RepairAwaitsUpgrade {
				f.AwaitUpgrade++
			}
			f.Ranges = bounded(append(f.Ranges, dialect.ReplicaRange{Topic: log.Topic(), Partition: log.ID().Partition, DamagedRange: r}))
		}
	}
	for _, log := range s.opt.Dir.Logs() {
		age := s.age(log)
		if log.ScrubState().Completed == 0 {
			f.NeverScrubbed++
			age = min(age, time.Since(s.started)) // the version that created it may have had no scrubber
		}
		f.ScrubAge = max(f.ScrubAge, int64(age.Seconds()))
		addFailure(f, log.ScrubFailure())
	}
	addFailure(f, s.knownRaftFailure())
	s.addSetAside(f)
	return f
}

// addFailure counts a scrub that the system has failed. It reports the error without the path, since not every user may see the topic.
func addFailure(f *dialect.DamageFacts, err error) {
	if errno, ofSystem := errors.AsType[syscall.Errno](err); ofSystem {
		f.ScrubsFailed++
		f.ScrubError = errno.Error()
	}
}

func (s *Scrubber) addSetAside(f *dialect.DamageFacts) {
	for _, log := range byName(s.opt.Dir.LogsWithSetAside()) {
		files, err := log.SetAsideFiles()
		if err != nil {
			s.opt.Logger.Warn("cannot list set-aside files", "topic", log.Topic(), "partition", log.ID().Partition, "err", err)
		}
		for _, file := range files {
			f.SetAsideFiles++
			f.SetAsideBytes += file.Bytes
			f.SetAside = bounded(append(f.SetAside, dialect.SetAsideFile{
				Topic: log.Topic(), Partition: log.ID().Partition, From: file.Base, Path: file.Path, Bytes: file.Bytes,
			}))
		}
	}
}

func describe(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("cordwood_"+name, help, nil, nil)
}

var (
	unrepairedDesc = describe("damaged_ranges", "Damaged ranges that are not repaired, except those that wait for an upgrade.")
	foundDesc      = describe("damaged_ranges_found_total", "Damaged ranges that reads, scrubs and recovery have found.")
	repairedDesc   = describe("damaged_ranges_repaired_total", "Damaged ranges that were repaired.")
	fetchedDesc    = describe("repair_bytes_total", "Bytes fetched from other replicas or the object store for repairs.")
	scrubbedDesc   = describe("scrub_bytes_total", "Bytes of segments that scrubs have read.")
	ageDesc        = describe("scrub_age_seconds", "Longest time for which a replica has had no scrub.")
	setAsideDesc   = describe("set_aside_bytes", "Bytes of the files that were taken out of logs and kept.")
)

// Describe implements prometheus.Collector.
func (*Scrubber) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{unrepairedDesc, foundDesc, repairedDesc, fetchedDesc, scrubbedDesc, ageDesc, setAsideDesc} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (s *Scrubber) Collect(out chan<- prometheus.Metric) {
	f := s.Facts()
	repaired, fetched := s.opt.Replicas.RepairCounts()
	out <- prometheus.MustNewConstMetric(unrepairedDesc, prometheus.GaugeValue, float64(f.Unrepaired-f.AwaitUpgrade))
	out <- prometheus.MustNewConstMetric(foundDesc, prometheus.CounterValue, float64(s.opt.Dir.RangesFound()))
	out <- prometheus.MustNewConstMetric(repairedDesc, prometheus.CounterValue, float64(repaired))
	out <- prometheus.MustNewConstMetric(fetchedDesc, prometheus.CounterValue, float64(fetched))
	out <- prometheus.MustNewConstMetric(scrubbedDesc, prometheus.CounterValue, float64(s.bytes.Load()))
	out <- prometheus.MustNewConstMetric(ageDesc, prometheus.GaugeValue, float64(f.ScrubAge))
	out <- prometheus.MustNewConstMetric(setAsideDesc, prometheus.GaugeValue, float64(f.SetAsideBytes))
}
