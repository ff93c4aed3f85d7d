package nemesis

import (
	"context"

	"cordwood/transport/client"
)

// Look fetches the metadata of a single node. It contacts no other node, so a paused or killed one cannot delay it.
func Look(ctx context.Context, address string) (View, error) {
	return LookWith(ctx, client.Security{}, address)
}

// LookWith is Look for a listener with TLS or SASL.
func LookWith(ctx context.Context, s client.Security, address string) (View, error) {
	seen, err := s.FetchView(ctx, address)
	if err != nil {
		return View{}, err
	}
	v := View{Controller: int(seen.Controller)}
	for _, n := range seen.Nodes {
		v.Nodes = append(v.Nodes, Member{ID: int(n.ID), Fenced: n.Fenced, Voter: n.Voter, Rack: n.Rack})
	}
	for _, t := range seen.Topics {
		for i := range t.Partitions {
			v.Partitions = append(v.Partitions, partitionOf(&t.Partitions[i], t.Internal))
		}
	}
	return v, nil
}

func partitionOf(p *client.Partition, internal bool) Partition {
	return Partition{
		Topic: p.Topic, ID: p.Number, Internal: internal, Leader: int(p.Leader), Replicas: ints(p.Replicas), ISR: ints(p.ISR),
		Untrusted: ints(p.Untrusted()), Rule: string(p.Info.Rule), Changing: p.Transition != "",
	}
}

func ints(ids []int32) []int {
	out := make([]int, len(ids))
	for i, id := range ids {
		out[i] = int(id)
	}
	return out
}
