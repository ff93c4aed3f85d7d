package main

import (
	"context"
	"path/filepath"
)

var quix = tool{
	name: "quix", title: "Quix Streams", version: "3.28.2",
	use:    "two processes count words with state",
	wheels: []string{"quixstreams==3.28.2"},
	once:   "processing_guarantee=exactly-once",
	run: func(ctx context.Context, s *stage) error {
		guarantee := "at-least-once"
		if s.eos {
			guarantee = "exactly-once"
		}
		w := wordCount{group: "words", start: func(ctx context.Context) (func() error, error) {
			return s.pair(ctx, "words", func(name string) []string {
				return s.python("quix_words.py", s.seeds, filepath.Join(s.dir, name), guarantee)
			})
		}}
		return w.run(ctx, s)
	},
}
