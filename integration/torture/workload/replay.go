package workload

import (
	"context"

	"cordwood/integration/torture/history"
	"cordwood/transport/client"
)

// Replay reads all keys from their start until ctx ends, with a consumer that checks no CRC, as librdkafka's does by default. Whatever a
// node serves thus reaches the history, where the checker compares it with what was sent.
//
// Segments must not be damaged during the call, because a node does not detect damage between its check and the send.
func (r *Run) Replay(ctx context.Context) {
	for client.Pause(ctx, tailPause) {
		r.replayUntilError(ctx)
	}
}

func (r *Run) replayUntilError(ctx context.Context) {
	p := r.newProcess(0, nil)
	defer p.close()
	p.library = franz{r.opt.Security}
	p.subscribes = false
	p.skipsCRC = true
	op := history.Op{Process: p.id, Type: history.OK, F: history.Assign, Keys: r.allKeys, Start: r.now()}
	if err := p.assign(r.allKeys, nil); err != nil {
		op.Type, op.Error = history.Fail, err.Error()
	}
	p.done(&op)
	for op.Type == history.OK && ctx.Err() == nil {
		op = history.Op{Process: p.id, Type: history.OK, F: history.Poll, Start: r.now()}
		p.polls(context.WithoutCancel(ctx), &op)
		p.done(&op)
		if len(op.Mops[0].Poll) == 0 || p.missing() == "" {
			client.Pause(ctx, tailPause)
		}
	}
}
