package scenarios

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"cordwood/transport/client"
)

const (
	readTimeout = 20 * time.Second // of one attempt
	fetchBytes  = 4 << 20
)

// measureLoss reads a topic back and compares it with the acknowledged writes. While that leaves the loss unknown, it retries for the
// given time.
func (c *cluster) measureLoss(ctx context.Context, topic string, writes []write, retryFor time.Duration) loss {
	deadline := time.Now().Add(retryFor)
	for {
		l := compare(writes, c.readBack(ctx, topic))
		if l.known() || time.Now().After(deadline) || !client.Pause(ctx, pollInterval) {
			return l
		}
	}
}

// readBack reads a topic from its leader, as a consumer would.
func (c *cluster) readBack(ctx context.Context, topic string) readBack {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	r := readBack{found: map[int]bool{}}
	r.err = r.fill(ctx, c.admin, topic)
	return r
}

func (r *readBack) fill(ctx context.Context, admin *client.Client, topic string) error {
	topics, err := admin.Describe(ctx, topic)
	if err != nil {
		return err
	}
	p := topics[0].Partitions[0]
	if !p.Led() {
		return errors.New("the partition has no leader")
	}
	logEnd, reported := p.LogEndOffsets[p.Leader]
	if !reported {
		return fmt.Errorf("the leader, node %d, does not report its log end offset", p.Leader)
	}
	r.logEnd = logEnd
	// A new leader refuses ListOffsets until it has committed its log, so the high watermark is found by fetching up to it.
	for r.readEnd < r.logEnd {
		request := client.ReadRequest{Topic: topic, From: map[int32]int64{0: r.readEnd}, Most: math.MaxInt32, Bytes: fetchBytes}
		read, err := admin.Records(ctx, &request)
		if err != nil {
			return err
		}
		if read.Next[0] <= r.readEnd {
			break
		}
		for _, record := range read.Records {
			if sequence, ok := sequenceOf(record.Key); ok {
				r.found[sequence] = true
			}
		}
		r.readEnd = read.Next[0]
	}
	return nil
}
