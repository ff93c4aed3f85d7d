//go:build integration && linux

package loops

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
)

// latencyWindow is how long a sample watches the bystander.
const latencyWindow = 20 * time.Second

// resource is something that must not grow in the long run. Its median may rise by a fraction, plus a constant for small values: both
// allow for the leaderships and connections that a node happens to have.
type resource struct {
	unit               string
	fraction, constant float64
}

var (
	heapUse       = resource{"heap-MiB", 0.2, 2}
	goroutineUse  = resource{"goroutines", 0.1, 20}
	descriptorUse = resource{"descriptors", 0.1, 20}
	fileUse       = resource{"files", 0.1, 20}
	bystanderP99  = resource{"p99-ms", 0.5, 5}
)

// series is a resource of one node, or of the whole cluster if node is 0.
type series struct {
	resource
	node int
}

func (s series) String() string {
	if s.node == 0 {
		return s.unit
	}
	return fmt.Sprintf("%s of node %d", s.unit, s.node)
}

type resourceSample map[series]float64

func (s resourceSample) series() []series {
	return slices.SortedFunc(maps.Keys(s), func(a, b series) int { return strings.Compare(a.String(), b.String()) })
}

func (s resourceSample) String() string {
	var text strings.Builder
	for _, key := range s.series() {
		if key.node <= 1 {
			fmt.Fprintf(&text, " %s:", key.unit)
		}
		fmt.Fprintf(&text, " %.1f", s[key])
	}
	return text.String()
}

func sampleResources(t *testing.T, nodes []*harness.Node, bystander *workload.Writer) resourceSample {
	began := time.Now()
	t.Log("the fixed computation takes", watchMachine(t, latencyWindow))
	ended := time.Now()
	e2e.Await(t, time.Minute, "the bystander's acknowledgements", func() error { return e2e.Check(bystander.Under(ended) == 0, "some wait") })
	latencies := bystander.Times(began, ended)
	require.NotEmpty(t, latencies, "the bystander has written nothing")
	sample := resourceSample{{bystanderP99, 0}: percentile(latencies, 0.99).Seconds() * 1000}
	for _, n := range nodes {
		sample[series{heapUse, n.ID}] = liveMemory(t, n) / (1 << 20)
		sample[series{goroutineUse, n.ID}] = e2e.Metric(t, n, "go_goroutines")
		sample[series{descriptorUse, n.ID}] = e2e.Metric(t, n, "process_open_fds")
		sample[series{fileUse, n.ID}] = countFilesOfRunningNode(t, n)
	}
	return sample
}

// countFilesOfRunningNode leaves out the stray directories of leaked topics. A node that a fault kills during their deletion must keep
// those until an operator removes them.
func countFilesOfRunningNode(t *testing.T, n *harness.Node) (files float64) {
	require.NoError(t, filepath.WalkDir(n.DataDir(), func(path string, _ fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if name := filepath.Base(path); strings.HasPrefix(name, "run-") && strings.HasSuffix(name, "-stray") {
			return fs.SkipDir
		}
		files++
		return err
	}))
	return files
}

// longRunFigures is the report of a long run.
type longRunFigures struct {
	length            time.Duration
	records, faults   int
	longestWaitInLeak time.Duration
	early, late       []resourceSample // of the second and the last quarter
}

// medianOf returns NaN without samples.
func medianOf(samples []resourceSample, key series) float64 {
	var values []float64
	for _, sample := range samples {
		values = append(values, sample[key])
	}
	if len(values) == 0 {
		return math.NaN()
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

// limit lets a node grow to the veteran's earlier size. A fault may have restarted or wiped it shortly before the first samples, and
// then its caches and files were still on their way there.
func (f longRunFigures) limit(key series) float64 {
	earlier := medianOf(f.early, key)
	if key.node > veteranID {
		earlier = max(earlier, medianOf(f.early, series{key.resource, veteranID}))
	}
	return earlier*(1+key.fraction) + key.constant
}

// growth names the series that are not known to be within their margin.
func (f longRunFigures) growth() (grown []string) {
	for _, key := range f.early[0].series() {
		isWithin := medianOf(f.late, key) <= f.limit(key)
		if !isWithin {
			grown = append(grown, key.String())
		}
	}
	return grown
}

func (f longRunFigures) print(t *testing.T) {
	table := resultTable(t, "median", "second quarter", "last quarter", "limit")
	for _, key := range f.early[0].series() {
		number := func(value float64) string { return fmt.Sprintf("%.1f", value) }
		table.Add(key, number(medianOf(f.early, key)), number(medianOf(f.late, key)), number(f.limit(key)))
	}
}

// benchmark returns the figures of the veteran and the bystander in Go's benchmark format.
func (f longRunFigures) benchmark() string {
	var text strings.Builder
	fmt.Fprintf(&text, "BenchmarkLongRun/part=all 1 %.0f minutes %d records %d faults %.2f leak-wait-s\n",
		f.length.Minutes(), f.records, f.faults, f.longestWaitInLeak.Seconds())
	line := func(part string, samples []resourceSample) {
		fmt.Fprintf(&text, "BenchmarkLongRun/part=%s 1", part)
		for _, key := range samples[0].series() {
			if key.node <= 1 {
				fmt.Fprintf(&text, " %.1f %s", medianOf(samples, key), key.unit)
			}
		}
		text.WriteString("\n")
	}
	line("early", f.early)
	line("late", f.late)
	return text.String()
}

func TestGrowthIsJudgedByMediansAndMargins(t *testing.T) {
	e2e.Parallel(t)
	samples := func(values ...float64) (all []resourceSample) {
		for _, value := range values {
			all = append(all, resourceSample{{goroutineUse, 1}: value, {goroutineUse, 2}: 100})
		}
		return all
	}
	growth := func(late ...float64) []string {
		return longRunFigures{early: samples(90, 100, 900), late: samples(late...)}.growth()
	}
	require.Empty(t, growth(100, 130, 5000), "one outlier")
	require.Equal(t, []string{"goroutines of node 1"}, growth(100, 131, 131))
	require.Len(t, growth(), 2, "no evidence")

	wiped := func(early, late float64) []string {
		sample := func(files float64) []resourceSample {
			return []resourceSample{{{fileUse, 1}: 1000, {fileUse, 2}: files}}
		}
		return longRunFigures{early: sample(early), late: sample(late)}.growth()
	}
	require.Empty(t, wiped(500, 1119), "up to the veteran's size")
	require.Equal(t, []string{"files of node 2"}, wiped(500, 1121))
}
