package console

import (
	"time"

	"cordwood/transport/client"
)

func serveLatency(q *apiRequest) (any, error) {
	seconds := func(d time.Duration) int64 { return int64(d / time.Second) }
	window, err := q.intParam("window", seconds(client.DefaultLatencyWindow), seconds(client.MinLatencyWindow),
		seconds(client.MaxLatencyWindow))
	if err != nil {
		return nil, err
	}
	l, err := q.client.LatencyWithin(q, q.param("topic"), time.Duration(window)*time.Second)
	if err != nil {
		return nil, err
	}
	out := &Latency{InForce: l.InForce, Rules: []Rule{}, Last: map[string]int64{}, Steady: l.Steady}
	for _, r := range l.Rules {
		out.Rules = append(out.Rules, Rule(r))
	}
	for id, n := range l.CompletedBy {
		if id >= 0 {
			out.Last[nodeName(id)] = n
		}
	}
	return out, nil
}

// Latency is a topic's commit latency since the nodes started, under its current commit rule (InForce) and the alternatives.
type Latency struct {
	InForce string           `json:"inForce"`
	Rules   []Rule           `json:"rules"`
	Last    map[string]int64 `json:"last"` // batch count by the replica that completed the commit
	// Steady weights by time. Rules and Last count batches, which understates stalls.
	Steady client.SteadyLatency `json:"steady"`
}

// Rule is the latency under one commit rule.
type Rule client.RuleLatency
