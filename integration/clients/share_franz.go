package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// franzShareWorker is a shareWorker with franz-go's default options.
func franzShareWorker(ctx context.Context, args ...string) (string, error) {
	left, err := strconv.Atoi(args[2])
	if err != nil {
		return "", err
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(args[0], ",")...), kgo.ShareGroup(args[1]), kgo.ConsumeTopics(args[1]))
	if err != nil {
		return "", err
	}
	defer consumer.Close()
	var out strings.Builder
	for left > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return out.String(), err
		}
		for r := range fetches.RecordsAll() {
			value := string(r.Value)
			fmt.Fprintln(&out, "delivered:", value, r.DeliveryCount())
			switch {
			case strings.HasSuffix(value, "3") && r.DeliveryCount() == 1:
				r.Ack(kgo.AckRelease)
				continue
			case strings.HasSuffix(value, "7"):
				r.Ack(kgo.AckReject)
			default:
				r.Ack(kgo.AckAccept)
			}
			left--
		}
		if err := consumer.FlushAcks(ctx); err != nil {
			return out.String(), err
		}
	}
	return out.String(), nil
}
