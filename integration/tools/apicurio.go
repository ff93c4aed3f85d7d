package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/load"
)

var apicurio = tool{
	name: "apicurio", title: "Apicurio Registry", version: "3.3.3",
	use:      "two nodes keep Avro schemas in Kafka; confluent-kafka writes and reads with them, also after cordwood schema import",
	archives: []string{"io.apicurio:apicurio-registry-app:3.3.3:tar.gz:all"},
	wheels:   []string{"confluent-kafka[avro,schemaregistry]==2.16.2"},
	nodes: func(o *harness.Options) error {
		o.Registry = true
		return nil
	},
	run: func(ctx context.Context, s *stage) error {
		a := schemas{stage: s}
		return a.run(ctx)
	},
}

// schemas lets a client write and read through the nodes of a registry.
type schemas struct {
	*stage
	program string
}

func (a *schemas) run(ctx context.Context) (err error) {
	a.program = filepath.Join(a.installed, "apicurio-registry-app", "quarkus-run.jar")
	// Apicurio would create its topics with one replica.
	for _, topic := range []string{"kafkasql-journal", "kafkasql-snapshots"} {
		err := load.CreateTopic(ctx, a.cluster.Bootstrap(), topic, 1, 3, map[string]string{"retention.ms": "-1"})
		if err != nil {
			return err
		}
	}
	if err := a.createTopics(ctx, 3, "orders"); err != nil {
		return err
	}
	first, firstURL, err := a.startNode(ctx, "first")
	if err != nil {
		return err
	}
	if _, err := a.client(ctx, firstURL, "write", "0", "500"); err != nil {
		return err
	}
	// A node that starts later learns the schemas from the topic.
	_, secondURL, err := a.startNode(ctx, "second")
	if err != nil {
		return err
	}
	progress("  killing the first registry")
	if err := first.Kill(); err != nil {
		return err
	}
	leader, err := a.leader(ctx, "kafkasql-journal")
	if err != nil {
		return err
	}
	err = a.without(ctx, leader, func(ctx context.Context) error {
		if err := a.versions(ctx, secondURL, 1); err != nil {
			return err
		}
		_, err := a.client(ctx, secondURL, "write", "500", "500", "note")
		return err
	})
	if err != nil {
		return err
	}
	if err := a.versions(ctx, secondURL, 2); err != nil {
		return err
	}
	if err := a.check(ctx, secondURL, 1000); err != nil {
		return err
	}
	a.note("1000 orders, 2 versions of the schema")
	return a.migrate(ctx, secondURL)
}

// migrate imports the schemas into the nodes' own registry. The same consumer must then decode all orders by their ids.
func (a *schemas) migrate(ctx context.Context, from string) error {
	own := a.cluster.RegistryURLs()
	if err := run(ctx, a.binary, "schema", "import", "--from", from, "--registry", own[0]); err != nil {
		return err
	}
	return a.check(ctx, own[1], 1000)
}

// startNode starts a node of the registry and waits until it responds.
func (a *schemas) startNode(ctx context.Context, name string) (p *process, url string, err error) {
	ports, err := harness.FreePorts(2)
	if err != nil {
		return nil, "", err
	}
	command := slices.Concat([]string{"java"}, javaFlags, []string{
		"-Dapicurio.storage.kind=kafkasql",
		"-Dapicurio.kafkasql.bootstrap.servers=" + a.seeds,
		"-Dapicurio.kafkasql.topic=kafkasql-journal",
		"-Dapicurio.kafkasql.snapshots.topic=kafkasql-snapshots",
		"-Dquarkus.http.host=127.0.0.1", "-Dquarkus.http.port=" + strconv.Itoa(ports[0]),
		"-Dquarkus.management.host=127.0.0.1", "-Dquarkus.management.port=" + strconv.Itoa(ports[1]),
		"-jar", a.program,
	})
	if p, err = a.start(name, command...); err != nil {
		return nil, "", err
	}
	url = fmt.Sprintf("http://127.0.0.1:%d/apis/ccompat/v7", ports[0])
	return p, url, a.until(ctx, upLimit, "the registry", func(ctx context.Context) error {
		_, err := request(ctx, http.MethodGet, url+"/subjects", nil)
		return err
	})
}

// client runs the Avro client and returns what it prints.
func (a *schemas) client(ctx context.Context, url string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, workLimit)
	defer cancel()
	command := a.python("avro_orders.py", append([]string{a.seeds, url}, args...)...)
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	var complaint bytes.Buffer
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("the Avro client: %w: %s", errors.Join(err, ctx.Err()), complaint.String())
	}
	return out, err
}

// versions waits until a node knows so many versions of the schema.
func (a *schemas) versions(ctx context.Context, url string, want int) error {
	return a.until(ctx, time.Minute, "the schema's versions", func(ctx context.Context) error {
		response, err := request(ctx, http.MethodGet, url+"/subjects/orders-value/versions", nil)
		if err != nil {
			return err
		}
		var known []int
		if err := json.Unmarshal(response, &known); err != nil {
			return err
		}
		if len(known) != want {
			return fmt.Errorf("it has the versions %v", known)
		}
		return nil
	})
}

// check reads all orders: each must be there once, and only those with the newer schema have a note.
func (a *schemas) check(ctx context.Context, url string, count int) error {
	out, err := a.client(ctx, url, "read", strconv.Itoa(count))
	if err != nil {
		return err
	}
	seen := map[int]bool{}
	for line := range bytes.Lines(out) {
		var order struct {
			Number int
			Note   string
		}
		if err := json.Unmarshal(line, &order); err != nil {
			return err
		}
		if (order.Note == "new") != (order.Number >= count/2) {
			return fmt.Errorf("order %d has the note %q", order.Number, order.Note)
		}
		seen[order.Number] = true
	}
	if len(seen) != count {
		return fmt.Errorf("%d of %d orders came", len(seen), count)
	}
	return nil
}
