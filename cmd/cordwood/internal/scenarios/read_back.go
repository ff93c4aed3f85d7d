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

// measureLoss reads a partition back and compares it with the acknowledged writes. While that leaves the loss unknown, it retries for the
// given time.
func measureLoss(ctx context.Context, admin *client.Client, p client.TopicPartition, writes []write, retryFor time.Duration) loss {
	deadline := time.Now().Add(retryFor)
	for {
		l := compare(writes, readPartition(ctx, admin, p))
		if l.known() || time.Now().After(deadline) || !client.Pause(ctx, pollInterval) {
			return l
		}
	}
}

// readPartition reads a partition from its leader, as a consumer would.
func readPartition(ctx context.Context, admin *client.Client, p client.TopicPartition) readBack {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	r := readBack{partition: p.Partition, found: map[int]bool{}}
	r.err = r.fill(ctx, admin, p.Topic)
	return r
}

func (r *readBack) fill(ctx context.Context, admin *client.Client, topic string) error {
	topics, err := admin.Describe(ctx, topic)
	if err != nil {
		return err
	}
	p := topics[0].Partitions[r.partition]
	if !p.Led() {
		return errors.New("the partition has no leader")
	}
	r.logEnd, err = logEndOf(ctx, admin, &p)
	if err != nil {
		return err
	}
	// A new leader refuses ListOffsets until it has committed its log, so the high watermark is found by fetching up to it.
	for r.readEnd < r.logEnd {
		request := client.ReadRequest{Topic: topic, From: map[int32]int64{r.partition: r.readEnd}, Most: math.MaxInt32, Bytes: fetchBytes}
		read, err := admin.Records(ctx, &request)
		if err != nil {
			return err
		}
		if read.Next[r.partition] <= r.readEnd {
			break
		}
		for _, record := range read.Records {
			if sequence, ok := sequenceOf(record.Key); ok {
				r.found[sequence] = true
			}
		}
		r.readEnd = read.Next[r.partition]
	}
	return nil
}

// logEndOf returns the log end offset of a partition's leader. For Kafka, which has no commit rules and reports no log end, it returns
// the latest offset: a new leader refuses that until its high watermark covers every acknowledged record.
func logEndOf(ctx context.Context, admin *client.Client, p *client.Partition) (int64, error) {
	if p.Info.Rule == "" {
		ends, err := admin.AllOffsets(ctx, p.Topic, []int32{p.Number}, client.End)
		return ends[p.Number], err
	}
	logEnd, reported := p.LogEndOffsets[p.Leader]
	if !reported {
		return 0, fmt.Errorf("the leader, node %d, does not report its log end offset", p.Leader)
	}
	return logEnd, nil
}
