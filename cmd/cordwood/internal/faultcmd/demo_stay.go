package faultcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/integration/lab"
	"cordwood/transport/client"
)

// readyForGroups lets the cluster create __consumer_offsets now, so that the first program that reads as a group does not wait for it.
func readyForGroups(ctx context.Context, c *client.Client) error {
	_, err := c.DescribeGroups(ctx, demoTopic)
	if none := new(client.NoGroupError); errors.As(err, &none) {
		return nil // the coordinator has responded
	}
	return err
}

// consoleAddress is the demo console's address if the port is free.
const consoleAddress = "127.0.0.1:8080"

// stay restarts the killed node and keeps the cluster and the lab running until the user quits.
func (d *demo) stay(ctx context.Context, c *client.Client, in io.Reader, dir string, prompt bool) error {
	if err := errors.Join(d.cluster.Start(), d.cluster.WaitReady(ctx, demoWait)); err != nil && ctx.Err() == nil {
		return err
	}
	electPreferred(ctx, c)
	l, err := lab.Open(ctx, d.cluster, c, dir)
	if err != nil {
		return err
	}
	defer l.Close()
	at, err := l.Serve(consoleAddress)
	if err != nil {
		return err
	}
	fmt.Fprintf(d.out, "break it in your browser: %s/lab.html\n", at)
	if prompt {
		d.prompt(ctx, in, l)
		return nil
	}
	fmt.Fprintf(d.out, "ready for your programs: %s (SIGINT or SIGTERM ends the nodes)\n", strings.Join(d.cluster.Bootstrap(), ","))
	<-ctx.Done()
	return nil
}

// electPreferred runs preferred leader elections, best effort. The controller would do so seconds later, which would disrupt the user's
// first client.
func electPreferred(ctx context.Context, c *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, demoWait)
	defer cancel()
	preferred := kmsg.NewPtrElectLeadersRequest() // of all partitions
	preferred.TimeoutMillis = int32(demoWait.Milliseconds())
	for {
		topics, err := c.Topics(ctx)
		if err == nil && allPreferred(topics) {
			return
		}
		_, _ = preferred.RequestWith(ctx, c) // retried until the replica is back in the ISR
		if !client.Pause(ctx, cli.RetryInterval) {
			return
		}
	}
}

// allPreferred reports whether the first replica of every partition leads it.
func allPreferred(topics []client.Topic) bool {
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.Leader != p.Replicas[0] {
				return false
			}
		}
	}
	return true
}
