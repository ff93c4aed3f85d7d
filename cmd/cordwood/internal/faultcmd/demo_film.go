package faultcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

// A film is a ten-second throughput recording of two topics, one for each commit rule, both with the same leader. The leader is killed
// and comes back. Then a follower hangs for a while.
const (
	filmStep   = 100 * time.Millisecond // sampling interval
	filmSteps  = 100
	filmKill   = 20 // steps at which the faults start and end
	filmStart  = 30
	filmHang   = 60
	filmResume = 80

	filmRate  = 250 // records per second per topic
	filmAhead = 10  // maximum in-flight records, so that a stall is not followed by a burst
)

// filmRules are the topics of the film; each has the name of its commit rule.
var filmRules = []string{"quorum", "isr"}

// film holds the data of the chart.
type film struct {
	lanes        []lane
	killed       int32 // the leader of both topics
	hung         int32 // a follower of both
	acknowledged int
}

// lane is one topic.
type lane struct {
	rule      string
	acked     []int         // acknowledged records in each step
	gap       time.Duration // longest time without an acknowledgement after the kill
	newLeader int32         // leader after the kill
	wait      time.Duration // longest time without an acknowledgement while the follower hung
}

// chart records a film, verifies both topics and writes the chart in a light and a dark version.
func (d *demo) chart(ctx context.Context, dir, file string) error {
	c, err := client.Connect(ctx, client.Options{Seeds: d.cluster.Bootstrap(), Timeout: demoWait})
	if err != nil {
		return err
	}
	defer c.Close()
	var topics []client.NewTopic
	for _, rule := range filmRules {
		topics = append(topics, client.NewTopic{
			Name: rule, Partitions: -1, Replication: -1, Assignment: [][]int32{{1, 2, 3}},
			Settings: []client.Setting{{Name: "commit.rule", Value: rule}},
		})
	}
	created, err := c.CreateTopics(ctx, topics, client.ChangeOptions{})
	for _, t := range created {
		err = errors.Join(err, t.Err)
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(d.out, "recording for ten seconds: the leader is killed and comes back, then a follower hangs")
	f, files, err := d.record(ctx, c, dir)
	if err != nil {
		return err
	}
	for i, rule := range filmRules {
		if err := d.verify(ctx, rule, files[i]); err != nil {
			return err
		}
	}
	light, dark := file, strings.TrimSuffix(file, filepath.Ext(file))+"-dark"+filepath.Ext(file)
	fmt.Fprintf(d.out, "wrote %s and %s\n", light, dark)
	return errors.Join(os.WriteFile(light, f.svg(false), 0o644), os.WriteFile(dark, f.svg(true), 0o644))
}

// record writes to both topics while it injects the faults, and returns the film and the files for verify.
func (d *demo) record(ctx context.Context, c *client.Client, dir string) (f *film, files []string, err error) {
	var writers []*workload.Writer
	defer func() {
		for _, w := range writers {
			err = errors.Join(err, w.Stop(demoWait))
		}
	}()
	f = &film{killed: 1}
	for _, rule := range filmRules {
		file := filepath.Join(dir, rule+".acked")
		w, err := workload.StartWriter(workload.WriterOptions{
			Seeds: d.cluster.Bootstrap(), Topic: rule, Tag: rule, File: file, Rate: filmRate, Size: 200, Ahead: filmAhead,
		})
		if err != nil {
			return nil, nil, err
		}
		writers, files, f.lanes = append(writers, w), append(files, file), append(f.lanes, lane{rule: rule})
	}
	for _, w := range writers {
		if err := w.WaitAcked(ctx, filmRate/2); err != nil {
			return nil, nil, err
		}
	}
	before := make([]int, len(writers))
	for i, w := range writers {
		before[i] = w.Acked()
	}
	var since time.Time
	for step := range filmSteps {
		switch step {
		case filmKill:
			since, err = time.Now(), d.cluster.Node(int(f.killed)).Kill()
		case filmStart:
			for i, w := range writers {
				f.lanes[i].gap = w.LongestGap(since)
			}
			if err := f.recordNewLeaders(ctx, c); err != nil {
				return nil, nil, err
			}
			if err := d.cluster.Node(int(f.killed)).Start(); err != nil {
				return nil, nil, err
			}
		case filmHang:
			if err = f.pickFollower(ctx, c); err == nil {
				since, err = time.Now(), d.cluster.Node(int(f.hung)).Pause()
			}
		case filmResume:
			for i, w := range writers {
				f.lanes[i].wait = w.LongestGap(since)
			}
			err = d.cluster.Node(int(f.hung)).Resume()
		}
		if err != nil {
			return nil, nil, err
		}
		if !client.Pause(ctx, filmStep) {
			return nil, nil, ctx.Err()
		}
		for i, w := range writers {
			now := w.Acked()
			f.lanes[i].acked = append(f.lanes[i].acked, now-before[i])
			before[i] = now
			f.acknowledged += f.lanes[i].acked[step]
		}
	}
	return f, files, nil
}

// recordNewLeaders stores each topic's leader after the kill.
func (f *film) recordNewLeaders(ctx context.Context, c *client.Client) error {
	for i := range f.lanes {
		p, err := c.Partition(ctx, f.lanes[i].rule, 0)
		if err != nil {
			return err
		}
		f.lanes[i].newLeader = p.Leader
	}
	return nil
}

// pickFollower chooses the follower that will hang. Both topics must have all replicas in sync again.
func (f *film) pickFollower(ctx context.Context, c *client.Client) error {
	following := []int32{3, 2, 1}
	for _, rule := range filmRules {
		p, err := c.Partition(ctx, rule, 0)
		if err != nil {
			return err
		}
		if len(p.ISR) < len(p.Replicas) {
			return fmt.Errorf("node %d was not back in sync within %s: try again when this machine has less to do",
				f.killed, filmStep*(filmHang-filmStart))
		}
		following = slices.DeleteFunc(following, func(id int32) bool { return id == p.Leader })
	}
	f.hung = following[0]
	return nil
}
