package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// consolePages are the pages of Redpanda Console, with the requests that a cluster must know for each.
var consolePages = []struct {
	name string
	keys []kmsg.Key
}{
	{"configuration", []kmsg.Key{kmsg.DescribeConfigs}},
	{"groups", []kmsg.Key{kmsg.DescribeGroups, kmsg.ListGroups}},
	{"delete records", []kmsg.Key{kmsg.DeleteRecords}},
	{"edit a group's offsets", []kmsg.Key{kmsg.OffsetCommit}},
	{"delete a group", []kmsg.Key{kmsg.DeleteGroups}},
	{"delete a group's offsets", []kmsg.Key{kmsg.OffsetDelete}},
	{"reassignments", []kmsg.Key{kmsg.ListPartitionReassignments, kmsg.IncrementalAlterConfigs, kmsg.AlterPartitionAssignments}},
	{"quotas", []kmsg.Key{kmsg.DescribeClientQuotas}},
	{"users", []kmsg.Key{kmsg.DescribeUserSCRAMCredentials, kmsg.AlterUserSCRAMCredentials}},
}

var redpandaConsole = tool{
	name: "redpanda-console", title: "Redpanda Console", version: "3",
	use: "its pages for topics, groups and nodes", played: true,
	run: func(ctx context.Context, s *stage) error {
		resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, s.client)
		if err != nil {
			return err
		}
		known := map[int16]bool{}
		for _, k := range resp.ApiKeys {
			known[k.ApiKey] = true
		}
		var off []string
		for _, page := range consolePages {
			for _, key := range page.keys {
				if !known[key.Int16()] {
					off = append(off, page.name)
					break
				}
			}
		}
		if len(off) > 0 {
			s.note("off: %s", strings.Join(off, ", "))
		}
		if err := s.groupWithOffsets(ctx); err != nil {
			return err
		}
		return inOrder(ctx, s.consoleReads, s.consoleChanges, func(ctx context.Context) error {
			return s.without(ctx, 2, func(ctx context.Context) error {
				return s.until(ctx, time.Minute, "an overview without node 2", s.consoleReads)
			})
		})
	},
}

// consoleReads does what the pages do that only show something.
func (s *stage) consoleReads(ctx context.Context) error {
	admin := kadm.NewClient(s.client)
	running := len(s.cluster.Answering())
	cluster, err := admin.Metadata(ctx)
	if err != nil {
		return err
	}
	if len(cluster.Brokers) != running || cluster.Controller < 0 {
		return fmt.Errorf("the overview has %d nodes, and node %d controls them", len(cluster.Brokers), cluster.Controller)
	}
	settings, err := admin.DescribeBrokerConfigs(ctx, cluster.Controller)
	if err != nil {
		return err
	}
	if one, err := settings.On(fmt.Sprint(cluster.Controller), nil); err != nil || len(one.Configs) == 0 {
		return fmt.Errorf("node %d has no settings: %w", cluster.Controller, err)
	}
	groups, err := admin.DescribeGroups(ctx)
	if err = errors.Join(err, groups.Error()); err != nil {
		return err
	}
	if _, ok := groups[lagGroup]; !ok {
		return fmt.Errorf("group %s is not described", lagGroup)
	}
	dirs, err := admin.DescribeAllLogDirs(ctx, nil)
	if len(dirs) != running {
		return fmt.Errorf("%d of %d nodes describe their logs: %w", len(dirs), running, err)
	}
	moves, err := admin.ListPartitionReassignments(ctx, nil)
	if err == nil && len(moves) > 0 {
		err = fmt.Errorf("partitions move without an order: %v", moves)
	}
	return err
}

// consoleChanges does what the pages do that change something.
func (s *stage) consoleChanges(ctx context.Context) error {
	admin := kadm.NewClient(s.client)
	edited := kadm.Offsets{}
	edited.AddOffset(lagTopic, 0, 10, -1)
	if err := admin.CommitAllOffsets(ctx, "edited", edited); err != nil {
		return err
	}
	dropped, err := admin.DeleteOffsets(ctx, "edited", edited.TopicsSet())
	if err = errors.Join(err, dropped.Error()); err != nil {
		return err
	}
	if err := admin.CommitAllOffsets(ctx, "edited", edited); err != nil {
		return err
	}
	if _, err := admin.DeleteGroup(ctx, "edited"); err != nil {
		return err
	}
	deleted, err := admin.DeleteRecords(ctx, edited)
	if err = errors.Join(err, deleted.Error()); err != nil {
		return err
	}
	starts, err := admin.ListStartOffsets(ctx, lagTopic)
	if err = errors.Join(err, starts.Error()); err != nil {
		return err
	}
	if o, _ := starts.Lookup(lagTopic, 0); o.Offset != 10 {
		return fmt.Errorf("the topic begins at %d after its first 10 records were deleted", o.Offset)
	}
	return s.alter(ctx, lagTopic, map[string]string{"retention.ms": "3600000"})
}

// kafbat stands for the consoles that are written in Java. Kafka's own AdminClient makes their calls.
var kafbat = tool{
	name: "kafbat", title: "kafbat UI, AKHQ", version: "",
	use: "their calls of Kafka's AdminClient 4.4", played: true,
	jars: []string{"org.apache.kafka:kafka-clients:4.4.0", "org.slf4j:slf4j-api:2.0.20", "org.slf4j:slf4j-simple:2.0.20"},
	run: func(ctx context.Context, s *stage) error {
		if err := s.compile(ctx, "Console"); err != nil {
			return err
		}
		if err := s.groupWithOffsets(ctx); err != nil {
			return err
		}
		calls := func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
			defer cancel()
			command := s.java("Console", s.seeds, lagTopic, lagGroup)
			return run(ctx, command[0], command[1:]...)
		}
		return inOrder(ctx, calls, func(ctx context.Context) error { return s.withoutCoordinator(ctx, lagGroup, calls) })
	},
}
