package main

import (
	"context"
	"path/filepath"
)

var faust = tool{
	name: "faust", title: "Faust", version: "0.15.6",
	use:    "two workers count words in a table",
	wheels: []string{"faust-streaming[rocksdict]==0.15.6", "aiokafka[snappy]==0.15.0"},
	run: func(ctx context.Context, s *stage) error {
		w := wordCount{group: "words", start: func(ctx context.Context) (func() error, error) {
			return s.pair(ctx, "words", func(name string) []string {
				return s.python("faust_words.py", s.seeds, filepath.Join(s.dir, name))
			})
		}}
		return w.run(ctx, s)
	},
}
