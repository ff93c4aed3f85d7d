package broker

import (
	"github.com/prometheus/client_golang/prometheus"

	"cordwood/cluster/internal/tier"
	"cordwood/transport/dialect"
)

// tierSample is the state of tiered storage at one scrape. The sums are over the partitions that this node leads.
type tierSample struct {
	tier.Counters
	dialect.TierNode
	remoteBytes, pendingBytes, pendingSeconds, unreadable int64
}

var tierSeries = []struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*tierSample) int64
}{
	{tierDesc("store_up", "1 if this node can use the object store, else 0."), prometheus.GaugeValue,
		func(s *tierSample) int64 { return oneIf(s.StoreError == "") }},
	{tierDesc("deletion_paused", "1 while tiered topics wait for cordwood tier resume, else 0."), prometheus.GaugeValue,
		func(s *tierSample) int64 { return oneIf(s.DeletionPaused) }},
	{tierDesc("remote_bytes", "Bytes of batches in the object store, of the partitions that this node leads."), prometheus.GaugeValue,
		func(s *tierSample) int64 { return s.remoteBytes }},
	{tierDesc("pending_bytes", "Bytes of closed segments that are not uploaded, of the partitions that this node leads."),
		prometheus.GaugeValue, func(s *tierSample) int64 { return s.pendingBytes }},
	{tierDesc("pending_seconds", "Longest time for which a partition that this node leads has had an upload due, and none completed."),
		prometheus.GaugeValue, func(s *tierSample) int64 { return s.pendingSeconds }},
	{tierDesc("unreadable_partitions", "Partitions in which this node has met a missing or corrupt object, or a gap."),
		prometheus.GaugeValue, func(s *tierSample) int64 { return s.unreadable }},
	{tierDesc("cache_bytes", "Memory that holds what was read from the object store."), prometheus.GaugeValue,
		func(s *tierSample) int64 { return s.CacheBytes }},
	{tierDesc("uploaded_bytes_total", "Bytes of committed uploads."), prometheus.CounterValue,
		func(s *tierSample) int64 { return s.UploadedBytes }},
	{tierDesc("uploaded_objects_total", "Committed uploads."), prometheus.CounterValue,
		func(s *tierSample) int64 { return s.UploadedObjects }},
	{tierDesc("upload_errors_total", "Failed uploads."), prometheus.CounterValue,
		func(s *tierSample) int64 { return s.UploadErrors }},
	{tierDesc("downloaded_bytes_total", "Bytes read from the object store for consumers."), prometheus.CounterValue,
		func(s *tierSample) int64 { return s.DownloadedBytes }},
	{tierDesc("read_errors_total", "Failed reads from the object store."), prometheus.CounterValue,
		func(s *tierSample) int64 { return s.ReadErrors }},
	{tierDesc("deleted_objects_total", "Objects deleted from the object store."), prometheus.CounterValue,
		func(s *tierSample) int64 { return s.DeletedObjects }},
	{tierDesc("delete_errors_total", "Failed deletions in the object store."), prometheus.CounterValue,
		func(s *tierSample) int64 { return s.DeleteErrors }},
}

func tierDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("cordwood_tier_"+name, help, nil, nil)
}

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}

// tierMetrics exports tierSeries, if the node has a store or needs one.
type tierMetrics struct{ b *Broker }

// Describe implements prometheus.Collector.
func (tierMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, series := range tierSeries {
		ch <- series.desc
	}
}

// Collect implements prometheus.Collector.
func (m tierMetrics) Collect(ch chan<- prometheus.Metric) {
	if !m.b.registered.Load() {
		return
	}
	s := &tierSample{TierNode: m.b.tierNode()}
	if s.TierNode == (dialect.TierNode{}) {
		return
	}
	if m.b.tier != nil {
		s.Counters = m.b.tier.Counters()
	}
	for p := range m.b.tieredPartitions("") {
		s.remoteBytes += p.RemoteBytes
		s.pendingBytes += p.PendingBytes
		s.pendingSeconds = max(s.pendingSeconds, p.PendingSeconds)
		s.unreadable += oneIf(p.Unreadable != "")
	}
	var waiting dialect.TierFaults
	m.b.addAwaitedRepairs(&waiting)
	s.unreadable += int64(waiting.Count)
	for _, series := range tierSeries {
		ch <- prometheus.MustNewConstMetric(series.desc, series.kind, float64(series.value(s)))
	}
}
