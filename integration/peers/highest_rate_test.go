package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHighestRateTableComparesMediansWithinAScenario(t *testing.T) {
	p, err := planOf(t, "-workloads steady,partitions -rates full -systems kafka,isr -baseline old")
	require.NoError(t, err)
	few, many := p.scenarios[0], p.scenarios[1]
	kafka, old, ours := subject{}, p.cordwood[0], p.cordwood[1]
	found := func(passed, failed int) searchResult {
		return searchResult{bracket{passed, failed},
			result{p50: 5 * time.Millisecond, p99: 90 * time.Millisecond, records: passed, cpu: time.Second, utilisation: 0.8}}
	}
	var out strings.Builder
	require.NoError(t, printHighestRate(&out, p, searchResults{
		{few, kafka}:  {found(10000, 10905)},
		{few, old}:    {found(40000, 43620), found(20000, 21810)},
		{few, ours}:   {found(80000, 87241), found(100, 109), found(50000, 0)},
		{many, kafka}: {found(0, 156)},
		{many, ours}:  {found(10000, 10905)},
	}))
	require.Equal(t, `| p99 under 100 ms | system | highest records/s | fails at | to Kafka | to baseline |`+
		` p50 / p99 | broker CPU per record | machine CPU |
|---|---|---|---|---|---|---|---|---|
| 12 partitions | Kafka | 10,000 | 10,905 | - | - | 5.0 / 90.0 ms | 100 µs | 80 % |
| 12 partitions | baseline isr | 20,000 | 21,810 | 2.00 | - | 5.0 / 90.0 ms | 50 µs | 80 % |
| 12 partitions | Cordwood isr | 50,000 | not reached | 5.00 | 2.50 | 5.0 / 90.0 ms | 20 µs | 80 % |
| 1,000 partitions | Kafka | none | 156 | - | - | - | - | - |
| 1,000 partitions | baseline isr | not measured | - | - | - | - | - | - |
| 1,000 partitions | Cordwood isr | 10,000 | 10,905 | - | - | 5.0 / 90.0 ms | 100 µs | 80 % |

`, out.String())
}
