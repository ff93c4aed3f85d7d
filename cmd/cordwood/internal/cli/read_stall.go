package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/transport/client"
)

const noKnownFault = "; see cordwood tier status"

// StallWatch tells the user when a reader waits for the object store. Clients retry its errors silently, so the topic would look idle.
type StallWatch struct {
	app      *App
	client   *client.Client
	topic    string
	progress time.Time // of the last record or check
	noted    bool      // since the last record
}

// WatchStall returns the StallWatch of a reader that starts now.
func (a *App) WatchStall(c *client.Client, topic string) *StallWatch {
	return &StallWatch{app: a, client: c, topic: topic, progress: time.Now()}
}

// Polled takes the result of each poll. positions returns the reader's next offsets.
func (w *StallWatch) Polled(ctx context.Context, fetches kgo.Fetches, positions func() map[int32]int64) {
	if !fetches.Empty() {
		w.progress, w.noted = time.Now(), false
	}
	if w.noted || time.Since(w.progress) < w.app.Timeout {
		return
	}
	at := positions() // one may stay before trailing markers or aborted records, so only a known fault is noted
	if p, obstacle := w.app.storeObstacle(ctx, w.client, w.topic, at); obstacle != "" && !strings.HasSuffix(obstacle, noKnownFault) {
		w.app.Note("%s/%d: waiting for the records from offset %d%s", w.topic, p, at[p], obstacle)
		w.noted = true
	}
	w.progress = time.Now()
}

// storeObstacle explains the first of some stuck partitions whose position is an uploaded offset. It returns "" if there is none.
func (a *App) storeObstacle(ctx context.Context, c *client.Client, topic string, positions map[int32]int64) (number int32, why string) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	topics, err := c.Topics(ctx, topic)
	if err != nil {
		return 0, ""
	}
	for i := range topics[0].Partitions {
		p := &topics[0].Partitions[i]
		position, reads := positions[p.Number]
		if reads && p.Info.Remote != nil && position < p.Info.Remote.End {
			return p.Number, ": they are in the object store" + storeFault(ctx, c, p)
		}
	}
	return 0, ""
}

func storeFault(ctx context.Context, c *client.Client, p *client.Partition) string {
	if status, err := c.TierStatus(ctx, p.Topic); err == nil { // it needs Describe on the cluster
		for _, n := range status.Nodes {
			if n.Node == p.Leader && n.StoreError != "" {
				return fmt.Sprintf(", which node %d cannot use: %s", n.Node, n.StoreError)
			}
		}
		for _, tiered := range status.Partitions {
			if tiered.Partition == p.Number && tiered.Unreadable != "" {
				return ", and unreadable: " + tiered.Unreadable
			}
		}
	}
	return noKnownFault
}
