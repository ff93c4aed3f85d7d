package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"

	"cordwood/integration/harness"
)

var deserializers = tool{
	name: "deserializers", title: "Confluent's Python deserializers", version: "2.16.2",
	use:    "read the random Avro, Protobuf and JSON Schema values that cordwood produce encodes",
	wheels: []string{"confluent-kafka[avro,json,protobuf,schemaregistry]==2.16.2", "grpcio-tools==1.86.1"},
	nodes: func(o *harness.Options) error {
		o.Registry = true
		return nil
	},
	run: func(ctx context.Context, s *stage) error {
		if err := s.createTopics(ctx, 1, "values"); err != nil {
			return err
		}
		seed := rand.Uint32()
		s.note("seed %d", seed)
		ctx, cancel := context.WithTimeout(ctx, 3*workLimit)
		defer cancel()
		command := s.python("random_values.py", s.binary, s.seeds, strings.Join(s.cluster.RegistryURLs(), ","), s.dir, fmt.Sprint(seed))
		return run(ctx, command[0], command[1:]...)
	},
}
