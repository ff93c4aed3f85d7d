package main

import (
	"context"
	"errors"
	"fmt"
)

var flink = tool{
	name: "flink", title: "Flink", version: "2.3.0",
	use: "two task managers count words",
	jars: []string{"org.apache.flink:flink-clients:2.3.0", "org.apache.flink:flink-streaming-java:2.3.0",
		"org.apache.flink:flink-connector-base:2.3.0", "org.apache.flink:flink-connector-kafka:5.0.0-2.2",
		"org.slf4j:slf4j-api:2.0.20", "org.slf4j:slf4j-simple:2.0.20"},
	once: "DeliveryGuarantee.EXACTLY_ONCE",
	run: func(ctx context.Context, s *stage) error {
		if err := s.compile(ctx, "FlinkWords"); err != nil {
			return err
		}
		// The state comes back from a checkpoint together with the offsets, so no word is counted twice.
		w := wordCount{group: "words", exact: true, start: func(ctx context.Context) (func() error, error) {
			p, err := s.start("flink", s.java("--add-opens=java.base/java.util=ALL-UNNAMED",
				"-Dorg.slf4j.simpleLogger.log.org.apache.flink.metrics=error", "FlinkWords", s.seeds)...)
			if err != nil {
				return nil, err
			}
			// Its source commits offsets, but joins no group.
			err = s.until(ctx, upLimit, "Flink to run the job", func(context.Context) error { return p.requireOutput("the job runs") })
			return func() error {
				_, err := fmt.Fprintln(p.Stdin, "kill a task manager")
				return errors.Join(err, s.until(ctx, upLimit, "the end of a task manager", func(context.Context) error {
					return p.requireOutput("a task manager is dead")
				}))
			}, err
		}}
		return w.run(ctx, s)
	},
}
