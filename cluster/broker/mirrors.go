package broker

import (
	"github.com/prometheus/client_golang/prometheus"

	"cordwood/fsm/metadata"
)

// mirrorSummaries describes the mirrors if this node is the controller, whose clock stamps their reports.
func (b *Broker) mirrorSummaries() (summaries []metadata.MirrorSummary) {
	if !b.registered.Load() || !b.controller.IsController() {
		return nil
	}
	for _, m := range b.controller.Image().Mirrors() {
		summaries = append(summaries, m.Summary(b.wall().UnixMilli()))
	}
	return summaries
}

// mirrorFacts omits the lists that grow with the mirrors, because health checks poll it.
func (b *Broker) mirrorFacts() []metadata.MirrorSummary {
	summaries := b.mirrorSummaries()
	for i := range summaries {
		s := &summaries[i]
		s.Topics, s.Stops = nil, s.Stops[:min(1, len(s.Stops))]
	}
	return summaries
}

// mirrorGauges have one series for each mirror. A negative value means that there is none.
var mirrorGauges = []struct {
	desc  *prometheus.Desc
	value func(*metadata.MirrorSummary) int64
}{
	{mirrorDesc("partitions", "Read-only partitions of the mirror"),
		func(s *metadata.MirrorSummary) int64 { return int64(s.Partitions) }},
	{mirrorDesc("initial_partitions", "Partitions of the mirror that have never caught up"),
		func(s *metadata.MirrorSummary) int64 { return int64(s.InitialPartitions) }},
	{mirrorDesc("stopped_partitions", "Partitions of the mirror that wait for an operator"),
		func(s *metadata.MirrorSummary) int64 { return int64(s.StoppedPartitions) }},
	{mirrorDesc("lag_offsets", "Offsets that the mirror had yet to copy at its last report"),
		func(s *metadata.MirrorSummary) int64 { return s.LagOffsets }},
	{mirrorDesc("lag_seconds", "Time since the mirror's slowest partition had all of the source's records, among those that ever had"),
		func(s *metadata.MirrorSummary) int64 { return s.LagSeconds }},
	{mirrorDesc("report_age_seconds", "Time since the copier reported, while the mirror has read-only topics or has never run"),
		func(s *metadata.MirrorSummary) int64 {
			if !s.NeedsCopier {
				return -1
			}
			return s.ReportAgeSeconds
		}},
	{mirrorDesc("offsets_held_seconds", "Time for which newer group offsets have waited for a partition; 0 during the first copy"),
		func(s *metadata.MirrorSummary) int64 { return s.OffsetsHeldSeconds }},
	{mirrorDesc("problems", "Problems in the copier's last report"),
		func(s *metadata.MirrorSummary) int64 { return int64(len(s.Problems)) }},
	{mirrorDesc("stranded_offsets", "Offsets written to the source after promotion"),
		func(s *metadata.MirrorSummary) int64 { return s.StrandedOffsets }},
}

func mirrorDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("cordwood_mirror_"+name, help+"; reported by the controller.", []string{"mirror"}, nil)
}

// mirrorMetrics exports mirrorGauges.
type mirrorMetrics struct{ b *Broker }

// Describe implements prometheus.Collector.
func (mirrorMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, g := range mirrorGauges {
		ch <- g.desc
	}
}

// Collect implements prometheus.Collector.
func (m mirrorMetrics) Collect(ch chan<- prometheus.Metric) {
	for _, s := range m.b.mirrorSummaries() {
		for _, g := range mirrorGauges {
			if v := g.value(&s); v >= 0 {
				ch <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, float64(v), s.Name)
			}
		}
	}
}
