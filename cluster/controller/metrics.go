package controller

import (
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"cordwood/fsm/control"
)

// metrics of raft and of the controller. Gauges are read when they are scraped.
type metrics struct {
	fencings  prometheus.Counter
	dataLoss  prometheus.Counter
	elections *prometheus.CounterVec // by kind
	finishes  *prometheus.CounterVec // by what was changed
	all       []prometheus.Collector
	registry  prometheus.Registerer
}

// Metrics returns this package's collectors for documentation. They must not be collected.
func Metrics() []prometheus.Collector { return newMetrics(&Controller{}).all }

// CountDataLoss counts a DataLossPossible event that this node raised outside the metadata log.
func (c *Controller) CountDataLoss() { c.metrics.dataLoss.Inc() }

func newMetrics(c *Controller) *metrics {
	gauge := func(name, help string, f func(*raft.Raft) float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			if !c.ready.Load() {
				return 0
			}
			return f(c.node.raft)
		})
	}
	counter := func(name, help string) prometheus.CounterOpts { return prometheus.CounterOpts{Name: name, Help: help} }
	m := &metrics{
		fencings: prometheus.NewCounter(counter("cordwood_controller_fencings_total",
			"Brokers fenced by this controller because their session expired.")),
		dataLoss: prometheus.NewCounter(counter("cordwood_data_loss_possible_total",
			"Unsafe elections and damaged ranges that were given up with this node as the controller, and transactions with an unknown "+
				"outcome that it aborted as a leader: "+
				"acknowledged records may be lost.")),
		elections: prometheus.NewCounterVec(counter("cordwood_controller_elections_total",
			"Leader elections proposed by this controller, excluding those that are part of fencing a broker."), []string{"kind"}),
		finishes: prometheus.NewCounterVec(counter("cordwood_controller_finishes_total",
			"Reassignments and changes of commit rule or durability completed by this controller."),
			[]string{"change"}),
	}
	for _, kind := range control.Kinds {
		m.elections.WithLabelValues(string(kind))
	}
	for _, change := range changes {
		m.finishes.WithLabelValues(string(change))
	}
	m.all = []prometheus.Collector{
		m.fencings, m.dataLoss, m.elections, m.finishes, operationMetrics{c},
		gauge("cordwood_raft_term", "Current term of raft.", func(r *raft.Raft) float64 { return float64(r.CurrentTerm()) }),
		gauge("cordwood_raft_commit_index", "Highest committed index of raft's log.",
			func(r *raft.Raft) float64 { return float64(r.CommitIndex()) }),
		gauge("cordwood_raft_applied_index", "Highest applied index of raft's log.",
			func(r *raft.Raft) float64 { return float64(r.AppliedIndex()) }),
		gauge("cordwood_raft_last_index", "Highest index of raft's log.", func(r *raft.Raft) float64 { return float64(r.LastIndex()) }),
		gauge("cordwood_raft_last_contact_seconds",
			"Time since the last contact with the raft leader; 0 on the leader, -1 if there was none.", lastContact),
		gauge("cordwood_raft_snapshot_bytes", "Size of the newest snapshot of the metadata.", func(*raft.Raft) float64 {
			if l, err := c.node.snapshots.List(); err == nil && len(l) > 0 {
				return float64(l[0].Size)
			}
			return 0
		}),
		gauge("cordwood_raft_snapshot_index", "Index of the newest snapshot of the metadata.", func(*raft.Raft) float64 {
			if l, err := c.node.snapshots.List(); err == nil && len(l) > 0 {
				return float64(l[0].Index)
			}
			return 0
		}),
		gauge("cordwood_raft_leader_known", "1 while this node knows a live leader of raft.",
			func(*raft.Raft) float64 { return boolToFloat(c.ControllerID() >= 0) }),
		gauge("cordwood_controller_active", "1 on the node that is the controller.",
			func(*raft.Raft) float64 { return boolToFloat(c.IsController()) }),
		gauge("cordwood_controller_reassignments", "Partitions being reassigned; 0 unless this node is the controller.",
			func(*raft.Raft) float64 {
				if term := c.active(); term != nil {
					return float64(term.reconciler.reassigning())
				}
				return 0
			}),
		gauge("cordwood_controller_leaderless_partitions", "Partitions without a leader, in this node's image.",
			func(*raft.Raft) float64 { return float64(c.Image().LeaderlessCount()) }),
	}
	return m
}

func lastContact(r *raft.Raft) float64 {
	if r.State() == raft.Leader {
		return 0
	}
	t := r.LastContact()
	if t.IsZero() {
		return -1
	}
	return time.Since(t).Seconds()
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (m *metrics) register(r prometheus.Registerer) error {
	for i, c := range m.all {
		if err := r.Register(c); err != nil {
			for _, done := range m.all[:i] {
				r.Unregister(done)
			}
			return err
		}
	}
	m.registry = r
	return nil
}

func (m *metrics) unregister() {
	if m.registry == nil {
		return
	}
	for _, c := range m.all {
		m.registry.Unregister(c)
	}
}
