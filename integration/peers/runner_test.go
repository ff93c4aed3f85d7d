package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKafkaKeepsItsClusterAndCordwoodTakesTurns(t *testing.T) {
	var events []string
	run := func(_ context.Context, trial targetTrial) (string, error) {
		events = append(events, fmt.Sprint(trial.row, trial.round))
		return "", nil
	}
	s := suite{jobs: []job{{name: "a", run: run}, {name: "b", notOnKafka: true, run: run}}, keepTopics: true}
	s.onCluster = func(who subject, _ string, f func(cluster) error) error {
		events = append(events, cmp.Or(who.rule, "kafka")+":")
		return f(cluster{subject: who})
	}
	var b bench
	b.fixedRate.repeat = 2
	for oneCluster, want := range map[bool]string{
		false: "kafka: a1 a2 x: a1 y: a1 y: a2 x: a2 x: b1 y: b1 y: b2 x: b2",
		true:  "kafka: a1 a2 x: a1 b1 y: a1 b1 y: a2 b2 x: a2 b2",
	} {
		events, s.oneCluster = nil, oneCluster
		require.NoError(t, b.runSuite(t.Context(), plan{kafka: true, cordwood: []subject{{rule: "x"}, {rule: "y"}}}, s))
		require.Equal(t, want, strings.Join(events, " "))
	}
}
