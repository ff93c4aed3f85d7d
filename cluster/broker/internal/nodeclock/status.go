package nodeclock

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cordwood/fsm/clock"
	"cordwood/transport/dialect"
)

// Status is the state of the node's clock, for the log, health and metrics.
type Status struct {
	clock.View
	waiting       bool // for longer than a normal start
	agreed, wrong bool
	skew, held    time.Duration
}

// Status returns the current state.
func (c *Clock) Status() Status {
	view, now := c.view.Load(), c.read()
	s := Status{View: *view, wrong: view.Wrong(now), held: view.Held(now)}
	s.skew, s.agreed = view.Skew(now)
	began := time.Duration(c.began.Load())
	overdue := began > 0 && now.Uptime-began > clockLearnGrace
	s.waiting = view.State == clock.Doubting || view.State == clock.Learning && overdue
	return s
}

// Facts returns the state as a node reports it.
func (s Status) Facts() *dialect.ClockFacts {
	return &dialect.ClockFacts{
		Agreed: s.agreed, Skew: s.skew.Milliseconds(), Wrong: s.wrong, Held: s.held.Milliseconds(),
		Waiting: s.waiting, Gap: s.Gap.Milliseconds(), WaitLeft: s.WaitLeft.Milliseconds(), Unverified: s.State == clock.Unverified,
	}
}

// logChanges logs what differs from an earlier status, and a jump of the local clock since then.
func (s Status) logChanges(log *slog.Logger, was Status, jumped time.Duration) {
	switch {
	case jumped != 0 && s.held > 0:
		log.Warn("the wall clock jumped: retention ignores the jump; if the clock is right now, restart the node",
			"by", jumped, "ahead", s.held)
	case jumped != 0:
		log.Warn("the wall clock jumped", "by", jumped)
	}
	switch {
	case s.wrong && !was.wrong:
		log.Error("the wall clock is far from that of most voters: this node uses their time and gives up leadership; correct the clock",
			"ahead", s.skew.Round(time.Second))
	case was.wrong && !s.wrong:
		log.Info("the wall clock agrees with that of most voters again")
	}
	if s.State == was.State && s.waiting == was.waiting {
		return
	}
	switch {
	case s.State == clock.Doubting:
		log.Warn("the wall clock is far ahead of the last time that this node stored, and no other voter confirms it: "+
			"waiting before anything is deleted by time; if the clock is wrong, correct it or stop the node",
			"ahead", s.Gap.Round(time.Second), "wait", s.WaitLeft.Round(time.Second))
	case s.waiting:
		log.Warn("most voters have not reported their time: waiting before anything is deleted by time")
	case s.State == clock.Unverified:
		log.Warn("most voters have not reported their time: deleting by this node's own clock from now on")
	case was.waiting || was.State == clock.Unverified:
		log.Info("the wall clock is accepted: deleting by time")
	}
}

// clockMetrics exports the Status.
type clockMetrics struct {
	clock                            *Clock
	skew, wrong, waiting, unverified *prometheus.Desc
}

// NewMetrics returns the metrics of a clock.
func NewMetrics(c *Clock) prometheus.Collector {
	d := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("cordwood_clock_"+name, help, nil, nil)
	}
	return &clockMetrics{
		clock:      c,
		skew:       d("skew_seconds", "How far the wall clock is ahead of the time on which most voters agree; 0 if there is none."),
		wrong:      d("wrong", "1 if the wall clock is so far from the majority's that this node gives up leadership, else 0."),
		waiting:    d("waiting", "1 if this node deletes nothing by time because its clock is not checked yet, else 0."),
		unverified: d("unverified", "1 if this node deletes by its own clock because most voters have not reported theirs, else 0."),
	}
}

// Describe implements prometheus.Collector.
func (m *clockMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.skew, m.wrong, m.waiting, m.unverified} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m *clockMetrics) Collect(ch chan<- prometheus.Metric) {
	flag := func(d *prometheus.Desc, set bool) {
		value := 0.0
		if set {
			value = 1
		}
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value)
	}
	s := m.clock.Status()
	ch <- prometheus.MustNewConstMetric(m.skew, prometheus.GaugeValue, s.skew.Seconds())
	flag(m.wrong, s.wrong)
	flag(m.waiting, s.waiting)
	flag(m.unverified, s.State == clock.Unverified)
}
