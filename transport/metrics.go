package transport

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// metrics are the families of connections and requests.
type metrics struct {
	connections *prometheus.GaugeVec   // by listener
	closed      *prometheus.CounterVec // by reason
	badFrames   *prometheus.CounterVec // by listener and reason
	errors      *prometheus.CounterVec // by API and Kafka's name of the error
	seconds     *prometheus.HistogramVec
	throttled   *prometheus.CounterVec // by quota
	inflight    prometheus.GaugeFunc
	byKey       [kmsg.MaxKey + 1]prometheus.Observer
}

// Metrics returns the metrics of this package to describe them, not to collect them.
func Metrics() []prometheus.Collector { return newMetrics(func() int64 { return 0 }).all() }

func (m *metrics) all() []prometheus.Collector {
	return []prometheus.Collector{m.connections, m.closed, m.badFrames, m.errors, m.seconds, m.throttled, m.inflight}
}

// newMetrics returns a server's metrics. held reports its in-flight bytes.
func newMetrics(held func() int64) *metrics {
	m := &metrics{
		connections: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "cordwood_connections", Help: "Open connections.",
		}, []string{"listener"}),
		closed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cordwood_connections_closed_total", Help: "Connections that ended, by reason.",
		}, []string{"reason"}),
		badFrames: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cordwood_bad_frames_total", Help: "Malformed request frames; each closed its connection.",
		}, []string{"listener", "reason"}),
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cordwood_request_errors_total", Help: "Errors in responses, one for each topic, partition or other item that has one.",
		}, []string{"api", "error"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "cordwood_request_seconds",
			Help:    "Time from reading a request to sending its response, including waits. An idle, distant follower's Fetch waits up to 16 s.",
			Buckets: []float64{.0001, .0003, .001, .003, .01, .03, .1, .3, 1, 3, 10, 30},
		}, []string{"api"}),
		throttled: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cordwood_throttle_seconds_total", Help: "Throttle time imposed on clients that exceeded a quota.",
		}, []string{"quota"}),
		inflight: prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "cordwood_inflight_bytes", Help: "Bytes held by in-flight requests and responses.",
		}, func() float64 { return float64(held()) }),
	}
	for key := range m.byKey {
		// Series are created lazily, so unused APIs have none.
		m.byKey[key] = lazy{m.seconds, kmsg.NameForKey(int16(key))}
	}
	return m
}

// lazy observes a label of a histogram that is made when it is first needed.
type lazy struct {
	vec  *prometheus.HistogramVec
	name string
}

func (l lazy) Observe(v float64) { l.vec.WithLabelValues(l.name).Observe(v) }

func (m *metrics) observe(key int16, d time.Duration) {
	if key >= 0 && int(key) < len(m.byKey) {
		m.byKey[key].Observe(d.Seconds())
	}
}
