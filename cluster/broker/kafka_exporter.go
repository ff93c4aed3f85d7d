package broker

import (
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cordwood/cluster/coordinator"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// exporterPartitionsMax bounds the partitions for which one node exports series. Above it, healthy partitions are omitted.
const exporterPartitionsMax = 5000

// exporter reports what kafka_exporter does, under the same names, for dashboards that expect them. One node reports each value: the
// leader of a partition, the coordinator of a group, or the controller, which also reports offline partitions. So a sum over all nodes
// is right.
type exporter struct {
	b *Broker

	brokers, brokerInfo, partitions                                  *prometheus.Desc
	current, oldest, leader, replicas, inSync, preferred, under      *prometheus.Desc
	groupOffset, groupOffsetSum, groupLag, groupLagSum, groupMembers *prometheus.Desc
}

func newExporter(b *Broker) *exporter {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("kafka_"+name, help+" The name is kafka_exporter's.", labels, nil)
	}
	one := []string{"topic", "partition"}
	read := []string{"consumergroup", "topic", "partition"}
	return &exporter{
		b:              b,
		brokers:        d("brokers", "Unfenced brokers, reported by the controller."),
		brokerInfo:     d("broker_info", "Address of this node; always 1.", "id", "address"),
		partitions:     d("topic_partitions", "Partitions of the topic, reported with partition 0.", "topic"),
		current:        d("topic_partition_current_offset", "High watermark.", one...),
		oldest:         d("topic_partition_oldest_offset", "First offset of the log.", one...),
		leader:         d("topic_partition_leader", "Leader of the partition; -1 if it is offline.", one...),
		replicas:       d("topic_partition_replicas", "Replicas of the partition.", one...),
		inSync:         d("topic_partition_in_sync_replica", "In-sync replicas of the partition.", one...),
		preferred:      d("topic_partition_leader_is_preferred", "1 if the first replica leads.", one...),
		under:          d("topic_partition_under_replicated_partition", "1 if a replica is out of sync or there is no leader.", one...),
		groupOffset:    d("consumergroup_current_offset", "Offset that the group has committed.", read...),
		groupOffsetSum: d("consumergroup_current_offset_sum", "Sum of the offsets that the group has committed.", read[:2]...),
		groupLag:       d("consumergroup_lag", "Records that the group has not read yet.", read...),
		groupLagSum:    d("consumergroup_lag_sum", "Records that the group has not read yet, in all partitions.", read[:2]...),
		groupMembers:   d("consumergroup_members", "Members of the group.", read[:1]...),
	}
}

// Describe implements prometheus.Collector.
func (e *exporter) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		e.brokers, e.brokerInfo, e.partitions, e.current, e.oldest, e.leader, e.replicas, e.inSync, e.preferred, e.under,
		e.groupOffset, e.groupOffsetSum, e.groupLag, e.groupLagSum, e.groupMembers,
	} {
		ch <- d
	}
}

type gauge func(d *prometheus.Desc, v float64, labels ...string)

// Collect implements prometheus.Collector.
func (e *exporter) Collect(ch chan<- prometheus.Metric) {
	if !e.b.registered.Load() {
		return
	}
	set := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	view := &exporterView{img: e.b.controller.Image(), self: e.b.cfg.Node.ID, controller: e.b.controller.ControllerID()}
	if view.controller == metadata.NoNode {
		view.unreachable = e.b.meter.Now().Lost
	}
	e.nodes(view, set)
	e.topics(view, e.b.replicas.States(), set)
	samples, _ := e.b.groups.Readings()
	for i := range samples {
		if !samples[i].Share { // kafka_exporter knows only committed offsets
			e.group(&samples[i], set)
		}
	}
}

// exporterView is the cluster as one node sees it during a scrape.
type exporterView struct {
	img              *metadata.Image
	self, controller int32
	// unreachable is set only while there is no controller: dead nodes are not fenced then, and remain leaders in img.
	unreachable map[int32]time.Duration
}

func (v *exporterView) down(id int32) bool {
	_, unreachable := v.unreachable[id]
	n := v.img.Broker(id)
	return unreachable || n == nil || !n.Alive()
}

func (v *exporterView) inSync(p *metadata.Partition) int {
	return len(slices.DeleteFunc(slices.Clone(p.ISR), v.down))
}

func (v *exporterView) healthy(p *metadata.Partition) bool {
	return !v.down(p.Leader) && v.inSync(p) >= len(p.Replicas)
}

// reportsCluster reports whether this node exports the series that have no leader to export them. That is the controller or, without
// one, the reachable node with the lowest id.
func (v *exporterView) reportsCluster() bool {
	if v.controller != metadata.NoNode {
		return v.controller == v.self
	}
	for n := range v.img.Brokers() {
		if n.ID < v.self && !v.down(n.ID) {
			return false
		}
	}
	return true
}

func (e *exporter) nodes(v *exporterView, set gauge) {
	if v.reportsCluster() {
		alive := 0
		for n := range v.img.ReplicaHosts() {
			if !v.down(n.ID) {
				alive++
			}
		}
		set(e.brokers, float64(alive))
	}
	if me := v.img.Broker(e.b.cfg.Node.ID); me.HostsReplicas() {
		at := me.Listeners[e.b.cfg.InterBrokerListener]
		set(e.brokerInfo, 1, strconv.Itoa(int(me.ID)), net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port))))
	}
}

// topics selects partitions from the metadata, not from the local replicas, so that a series outlives the leader of its partition.
func (e *exporter) topics(v *exporterView, local []partition.PartitionState, set gauge) {
	var reported []*metadata.Partition
	reportsOffline := v.reportsCluster()
	for t := range v.img.Topics() {
		for i, p := range t.Partitions {
			if p.Leader == v.self || reportsOffline && v.down(p.Leader) {
				reported = append(reported, p)
				if i == 0 {
					set(e.partitions, float64(len(t.Partitions)), t.Name)
				}
			}
		}
	}
	if len(reported) > exporterPartitionsMax {
		reported = slices.DeleteFunc(reported, v.healthy)
	}
	led := map[record.PartitionID]*partition.PartitionState{}
	for i := range local {
		if local[i].Leader {
			led[local[i].ID] = &local[i]
		}
	}
	for _, p := range reported[:min(len(reported), exporterPartitionsMax)] {
		e.partition(v, p, led[p.ID], set)
	}
}

// partition exports one partition. Only the leader knows the offsets; s is nil on other nodes.
func (e *exporter) partition(v *exporterView, p *metadata.Partition, s *partition.PartitionState, set gauge) {
	topic, number := v.img.TopicByID(p.ID.Topic).Name, strconv.Itoa(int(p.ID.Partition))
	leader := p.Leader
	if v.down(leader) {
		leader = metadata.NoNode
	}
	yes := func(is bool) float64 {
		if is {
			return 1
		}
		return 0
	}
	if s != nil {
		set(e.current, float64(s.HighWatermark), topic, number)
		set(e.oldest, float64(s.LogStartOffset), topic, number)
	}
	set(e.leader, float64(leader), topic, number)
	set(e.replicas, float64(len(p.Replicas)), topic, number)
	set(e.inSync, float64(v.inSync(p)), topic, number)
	set(e.preferred, yes(p.Replicas[0] == leader), topic, number)
	set(e.under, yes(!v.healthy(p)), topic, number)
}

func (e *exporter) group(r *coordinator.LagSample, set gauge) {
	label := r.Label()
	set(e.groupMembers, float64(r.Members), label)
	offsets := map[string]int64{}
	for i, p := range r.Positions {
		number := strconv.Itoa(int(p.Partition))
		set(e.groupOffset, float64(p.Offset), label, p.Topic, number)
		offsets[p.Topic] += p.Offset
		if a := r.Ahead[i]; a.End >= 0 {
			set(e.groupLag, float64(a.Records()), label, p.Topic, number)
		}
	}
	for topic, sum := range offsets {
		set(e.groupOffsetSum, float64(sum), label, topic)
	}
	for _, t := range r.Topics() {
		set(e.groupLagSum, float64(t.Records), label, t.Topic)
	}
}
