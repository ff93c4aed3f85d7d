package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// exporterWorld has nodes 1 to 3 and topic t.
func exporterWorld(t *testing.T, assignment ...[]int32) *world {
	t.Helper()
	w := &world{t: t, state: metadata.NewState()}
	w.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	for id := range int32(3) {
		w.addBroker(id + 1)
	}
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: record.NewTopicID(), Name: "t", Assignment: assignment}}})
	return w
}

// exportedSeries scrapes nodes 2 and 3, and fails if both export the same series.
func exportedSeries(t *testing.T, v exporterView) map[string]float64 {
	t.Helper()
	e, series := newExporter(nil), map[string]float64{}
	names := map[*prometheus.Desc]string{e.partitions: "partitions", e.leader: "leader", e.inSync: "isr", e.under: "under"}
	for _, v.self = range []int32{2, 3} {
		e.topics(&v, nil, func(d *prometheus.Desc, value float64, labels ...string) {
			if name, ok := names[d]; ok {
				name += " " + strings.Join(labels, "/")
				require.NotContains(t, series, name)
				series[name] = value
			}
		})
	}
	return series
}

func TestExporterReportsOfflinePartitionsOnce(t *testing.T) {
	w := exporterWorld(t, []int32{3, 1}, []int32{2, 3})
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: record.NewTopicID(), Name: "u", Assignment: [][]int32{{1}}}}})
	want := map[string]float64{
		"partitions t": 2, "partitions u": 1,
		"leader t/0": 3, "isr t/0": 1, "under t/0": 1,
		"leader t/1": 2, "isr t/1": 2, "under t/1": 0,
		"leader u/0": -1, "isr u/0": 0, "under u/0": 1,
	}
	noController := exporterView{img: w.state.Image(), controller: metadata.NoNode, unreachable: map[int32]time.Duration{1: time.Minute}}
	require.Equal(t, want, exportedSeries(t, noController))

	w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{{ID: 1, Epoch: w.state.Image().BrokerEpoch(1)}}, Reason: "test"})
	require.Equal(t, want, exportedSeries(t, exporterView{img: w.state.Image(), controller: 3}))
}

func TestExporterKeepsUnhealthyPartitionsAboveItsLimit(t *testing.T) {
	w := exporterWorld(t, append([][]int32{{1}}, slices.Repeat([][]int32{{2}}, exporterPartitionsMax)...)...)
	w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{{ID: 1, Epoch: w.state.Image().BrokerEpoch(1)}}, Reason: "test"})
	require.Equal(t, map[string]float64{"partitions t": exporterPartitionsMax + 1, "leader t/0": -1, "isr t/0": 0, "under t/0": 1},
		exportedSeries(t, exporterView{img: w.state.Image(), controller: 2}))
}
