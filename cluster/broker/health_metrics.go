package broker

import (
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"cordwood/logstore/record"
)

// healthMetrics exports the inputs of cordwood health that no component reports, so that alert rules can apply the same checks.
type healthMetrics struct {
	b                                               *Broker
	clock, diskStop, fenced, losses, overdue, racks *prometheus.Desc
}

func newHealthMetrics(b *Broker) *healthMetrics {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("cordwood_"+name, help, labels, nil)
	}
	return &healthMetrics{
		b:        b,
		clock:    d("clock_seconds", "Wall clock of this node, in Unix seconds."),
		diskStop: d("storage_stop_bytes", "Free bytes below which this node rejects produce requests: storage.disk_stop.", "dir"),
		fenced:   d("broker_fenced", "1 if the registered broker is fenced, else 0; reported by the controller.", "broker"),
		losses:   d("data_loss_possible_partitions", "Partitions that may have lost records in the last hour, as far as this node knows."),
		overdue:  d("overdue_transaction_partitions", "Partitions that this node leads with a transaction that should have ended by now."),
		racks: d("rack_critical_partitions",
			"Partitions, counting the metadata log, that tolerate the loss of a node but not of this rack; reported by the controller.", "rack"),
	}
}

// Describe implements prometheus.Collector.
func (m *healthMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.clock, m.diskStop, m.fenced, m.losses, m.overdue, m.racks} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m *healthMetrics) Collect(ch chan<- prometheus.Metric) {
	set := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	b, now := m.b, m.b.wall()
	set(m.clock, float64(b.localWall().UnixMilli())/1000)
	set(m.diskStop, float64(b.cfg.Storage.DiskStop.Int64()), b.dir.Path())
	if !b.registered.Load() {
		return
	}
	image := b.controller.Image()
	if b.controller.IsController() {
		for n := range image.Brokers() {
			fenced := 0.0
			if n.Fenced {
				fenced = 1
			}
			set(m.fenced, fenced, strconv.Itoa(int(n.ID)))
		}
		for rack, partitions := range criticalPartitions(image, b.controller.Quorum().Voters) {
			set(m.racks, float64(partitions), strings.ToValidUTF8(rack, "?"))
		}
	}
	lost := map[record.PartitionID]bool{} // a partition has one entry for each cause
	for _, l := range b.history.RecentLosses(image, now) {
		lost[record.PartitionID{Topic: image.Topic(l.Topic).ID, Partition: l.Partition}] = true
	}
	set(m.losses, float64(len(lost)))
	overdue := 0
	for _, t := range longTransactions(b.replicas.OldestTxns(), image, now, b.longestTxnTimeout()) {
		if t.Overdue {
			overdue++
		}
	}
	set(m.overdue, float64(overdue))
}
