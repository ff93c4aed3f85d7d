package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/configs/logmsg"
	"cordwood/integration/harness"
)

// ClusterInfo is the result of `cordwood cluster info`.
type ClusterInfo struct {
	ClusterID  string
	Controller int
	Nodes      []struct {
		ID    int
		State string
		Voter bool
	}
}

// Info runs `cordwood cluster info`.
func (e *Endpoint) Info() (info ClusterInfo) {
	e.t.Helper()
	e.CLI("cluster", "info", "-o", "json").RequireExit(0).DecodeJSON(&info)
	return info
}

// LogLine holds the fields of a node's log that tests read. configs/logmsg has the messages.
type LogLine struct {
	Time          time.Time
	Level, Msg    string
	Kind          string // of a metadata event
	Topic         string
	Partition     int
	Broker        int
	LossEpoch     int
	MayBeGoneFrom int64
	Detail        string // of a metadata event
	Reason        string
	Server        string // of raft: node id and directory id

	Node *harness.Node `json:"-"`
	Raw  string        `json:"-"`
}

func (l LogLine) String() string { return l.Raw }

// LogMark is the size of each node's log at some time. Nil is the beginning.
type LogMark map[*harness.Node]int64

// MarkLogs returns the current end of the logs.
func (c *Cluster) MarkLogs() LogMark {
	c.t.Helper()
	mark := LogMark{}
	for _, n := range c.Nodes {
		info, err := os.Stat(n.LogFile())
		if os.IsNotExist(err) {
			continue
		}
		require.NoError(c.t, err)
		mark[n] = info.Size()
	}
	return mark
}

// LogsSince returns what the nodes logged after the mark, ordered by time.
func (c *Cluster) LogsSince(mark LogMark) (lines []LogLine) {
	c.t.Helper()
	for _, n := range c.Nodes {
		f, err := os.Open(n.LogFile())
		if os.IsNotExist(err) {
			continue
		}
		require.NoError(c.t, err)
		text, err := io.ReadAll(io.NewSectionReader(f, mark[n], math.MaxInt64))
		require.NoError(c.t, errors.Join(err, f.Close()))
		for raw := range bytes.Lines(text) {
			line := LogLine{Node: n, Raw: string(bytes.TrimSpace(raw))}
			err := json.Unmarshal(raw, &line)
			var otherType *json.UnmarshalTypeError        // of one field; the rest of the line is read
			if err == nil || errors.As(err, &otherType) { // the stack of a crash is not JSON
				lines = append(lines, line)
			}
		}
	}
	slices.SortStableFunc(lines, func(a, b LogLine) int { return a.Time.Compare(b.Time) })
	return lines
}

// AwaitLog waits until a node logs a matching line after the mark.
func (c *Cluster) AwaitLog(mark LogMark, limit time.Duration, what string, matches func(LogLine) bool) {
	c.t.Helper()
	Await(c.t, limit, what, func() error {
		lines := c.LogsSince(mark)
		return Check(slices.ContainsFunc(lines, matches), lines[max(0, len(lines)-10):])
	})
}

// Events returns the metadata events of a kind. Two nodes log an unsafe election; it returns the controller's line if there is one.
func Events(lines []LogLine, kind string) []LogLine {
	events := slices.DeleteFunc(slices.Clone(lines), func(l LogLine) bool { return l.Kind != kind })
	repeatsController := func(l LogLine) bool {
		return l.Msg == logmsg.ElectedUnsafely && slices.ContainsFunc(events, func(other LogLine) bool {
			return other.Msg != l.Msg && other.Topic == l.Topic && other.Partition == l.Partition && other.LossEpoch == l.LossEpoch
		})
	}
	return slices.DeleteFunc(slices.Clone(events), repeatsController)
}

// Metric returns one series of a node, which must have it.
func Metric(t *testing.T, n *harness.Node, series string) float64 {
	t.Helper()
	value, exists, err := n.Metric(t.Context(), series)
	require.NoError(t, err)
	require.True(t, exists, "node %d has no %s", n.ID, series)
	return value
}

// MetricOrZero is Metric for a series that appears with its first event.
func MetricOrZero(t *testing.T, n *harness.Node, series string) float64 {
	t.Helper()
	value, _, err := n.Metric(t.Context(), series)
	require.NoError(t, err)
	return value
}

// MetricSum sums a series over all nodes, each of which must have it.
func (c *Cluster) MetricSum(series string) (sum float64) {
	c.t.Helper()
	for _, n := range c.Nodes {
		sum += Metric(c.t, n, series)
	}
	return sum
}
