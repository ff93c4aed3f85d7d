package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cordwood/integration/harness"
)

// During bypassStall, each partition of bypassScenario collects more than the write-ahead log takes in one flush.
var bypassScenario = scenario{workload{partitions: 200, disk: true}, 6000}

const (
	bypassStall = 3 * time.Second
	// The bypass has ended if no flush was too large for bypassQuiet.
	bypassQuiet = 3 * time.Second
	bypassPoll  = 250 * time.Millisecond
)

// walBypass stalls the third node's volume once, and returns for how long afterwards its flushes were too large for the write-ahead log.
// Each of those costs an fsync. If the fsyncs took so long that the next flushes were too large again, the bypass would never end.
func (b *volumesBench) walBypass(ctx context.Context, t targetTrial) ([]figures, error) {
	topic, err := b.createTopic(ctx, t.cluster, bypassScenario.partitions, 3, bypassScenario.topicSettings(t.subject)...)
	if err != nil {
		return nil, err
	}
	live, err := b.openWarmStream(ctx, t.cluster, topic, bypassScenario)
	if err != nil {
		return nil, err
	}
	defer live.close()
	var bypass figures
	_, err = b.during(ctx, live, bypassScenario.rate, func(ctx context.Context) error {
		before, err := largeFlushes(ctx, t.nodes[thirdNode-1])
		if err != nil {
			return err
		}
		if err := t.volumes[thirdNode-1].stall(bypassStall); err != nil {
			return err
		}
		bypass, err = awaitEndOfBypass(ctx, t.nodes[thirdNode-1], before)
		return err
	})
	return []figures{bypass}, err
}

// awaitEndOfBypass returns the seconds until the last large flush. before is their number before the stall.
func awaitEndOfBypass(ctx context.Context, node *harness.Node, before float64) (figures, error) {
	began := time.Now()
	count, lastIncrease := before, began
	for time.Since(lastIncrease) < bypassQuiet {
		if err := harness.Sleep(ctx, bypassPoll); err != nil {
			return figures{}, fmt.Errorf("flushes still bypass the write-ahead log: %w", err)
		}
		current, err := largeFlushes(ctx, node)
		if err != nil {
			return figures{}, err
		}
		if current > count {
			count, lastIncrease = current, time.Now()
		}
	}
	if count == before {
		return figures{}, errors.New("the stall made no flush bypass the write-ahead log")
	}
	return figures{value: lastIncrease.Sub(began).Seconds(), baseline: bypassStall.Seconds(),
		note: fmt.Sprintf("%.0f large flushes", count-before)}, nil
}

func largeFlushes(ctx context.Context, node *harness.Node) (float64, error) {
	series := fmt.Sprintf(`cordwood_wal_fallbacks_total{dir=%q,reason="large"}`, node.DataDir())
	count, found, err := node.Metric(ctx, series)
	if err == nil && !found {
		return 0, fmt.Errorf("node %d has no metric %s", node.ID, series)
	}
	return count, err
}
