package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

var streams = tool{
	name: "streams", title: "Kafka Streams", version: "4.4.0",
	use:  "two instances count words",
	jars: []string{"org.apache.kafka:kafka-streams:4.4.0", "org.slf4j:slf4j-api:2.0.20", "org.slf4j:slf4j-simple:2.0.20"},
	once: "processing.guarantee=exactly_once_v2",
	run: func(ctx context.Context, s *stage) error {
		if err := s.compile(ctx, "WordCount"); err != nil {
			return err
		}
		w := wordCount{group: "words", start: func(ctx context.Context) (func() error, error) {
			return s.pair(ctx, "words", func(name string) []string {
				return s.java("WordCount", s.seeds, filepath.Join(s.dir, name))
			})
		}}
		if err := w.run(ctx, s); err != nil {
			return err
		}
		return s.until(ctx, time.Minute, "Streams to delete what it has read", func(ctx context.Context) error {
			starts, err := kadm.NewClient(s.client).ListStartOffsets(ctx, "words-counts-repartition")
			if err = errors.Join(err, starts.Error()); err != nil {
				return err
			}
			deleted := int64(0)
			starts.Each(func(o kadm.ListedOffset) { deleted += o.Offset })
			if deleted == 0 {
				return fmt.Errorf("its repartition topic still begins at 0")
			}
			return nil
		})
	},
}
