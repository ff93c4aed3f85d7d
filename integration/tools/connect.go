package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
)

var connect = tool{
	name: "connect", title: "Kafka Connect", version: "4.4.0 with Debezium 3.8.0",
	use: "two workers copy the changes of a PostgreSQL table into a compacted topic",
	jars: []string{"org.apache.kafka:connect-runtime:4.4.0", "org.apache.kafka:connect-json:4.4.0", "org.apache.kafka:kafka-tools:4.4.0",
		"org.apache.logging.log4j:log4j-slf4j-impl:2.26.1", "org.apache.logging.log4j:log4j-core:2.26.1"},
	archives: []string{"io.debezium:debezium-connector-postgres:3.8.0.Final:tar.gz:plugin"},
	once:     "exactly.once.source.support=enabled",
	run: func(ctx context.Context, s *stage) error {
		c := changes{stage: s, workers: map[string]*process{}}
		return c.run(ctx)
	},
}

const (
	changesTopic = "shop.public.orders"
	changedRows  = 300 // rows changed at once
	// Statements for the rows from %[1]d to %[2]d. Every third row is deleted in the end.
	changeStatements = `INSERT INTO orders SELECT id, 1 FROM generate_series(%[1]d, %[2]d) AS id;
UPDATE orders SET version = 2 WHERE id BETWEEN %[1]d AND %[2]d;
UPDATE orders SET version = 3 WHERE id BETWEEN %[1]d AND %[2]d;
DELETE FROM orders WHERE id %% 3 = 0 AND id BETWEEN %[1]d AND %[2]d;
`
)

// changes lets Connect copy the changes of a table.
type changes struct {
	*stage
	db      *postgres
	workers map[string]*process // by HTTP address
	topic   *reader
	rows    int // with ids from 1
}

func (c *changes) run(ctx context.Context) (err error) {
	if c.db, err = c.startPostgres(ctx); err != nil {
		return err
	}
	if _, err := c.db.do(ctx, "CREATE TABLE orders (id int PRIMARY KEY, version int)"); err != nil {
		return err
	}
	for _, name := range []string{"first", "second"} {
		if err := c.startWorker(name); err != nil {
			return err
		}
	}
	if err := c.joined(ctx, "connect", 2); err != nil {
		return err
	}
	if err := c.until(ctx, upLimit, "the connector", c.configure); err != nil {
		return err
	}
	var victim string
	err = c.until(ctx, upLimit, "the connector's task", func(ctx context.Context) (err error) {
		victim, err = c.taskWorker(ctx)
		return err
	})
	if err != nil {
		return err
	}
	c.topic, err = read(c.cluster.Bootstrap(), changesTopic)
	if err != nil {
		return err
	}
	defer c.topic.close()
	if err := inOrder(ctx, c.change, c.copied, c.waitOffsetsSaved, c.change); err != nil {
		return err
	}
	progress("  killing the worker that runs the connector")
	if err := c.workers[victim].Kill(); err != nil {
		return err
	}
	if err := inOrder(ctx, c.change, c.copied); err != nil {
		return err
	}
	if err := c.withoutCoordinator(ctx, "connect", c.change, c.copied); err != nil {
		return err
	}
	if err := inOrder(ctx, c.change, c.copied); err != nil {
		return err
	}
	records, err := c.topic.all()
	if err != nil {
		return err
	}
	if c.eos && len(records) != c.changed() {
		return fmt.Errorf("%d changes produced %d records in exactly-once mode", c.changed(), len(records))
	}
	c.note("%d rows, %d of %d changes twice", c.rows, len(records)-c.changed(), c.changed())
	return c.compacted(ctx)
}

func (c *changes) startWorker(name string) error {
	address, err := harness.FreeAddress()
	if err != nil {
		return err
	}
	support := "disabled"
	if c.eos {
		support = "enabled"
	}
	file := filepath.Join(c.dir, name+".properties")
	err = os.WriteFile(file, fmt.Appendf(nil, `bootstrap.servers=%s
group.id=connect
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
config.storage.replication.factor=-1
offset.storage.replication.factor=-1
status.storage.replication.factor=-1
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
key.converter.schemas.enable=false
value.converter.schemas.enable=false
listeners=http://%s
plugin.path=%s
exactly.once.source.support=%s
plugin.discovery=service_load
offset.flush.interval.ms=1000
# A killed worker is missed soon, and its tasks don't stand still for the five minutes that are the default.
session.timeout.ms=6000
heartbeat.interval.ms=1000
scheduled.rebalance.max.delay.ms=2000
`, c.seeds, address, filepath.Join(c.installed, "debezium-connector-postgres"), support), 0o644)
	if err != nil {
		return err
	}
	c.workers[address], err = c.start(name, c.java("org.apache.kafka.connect.cli.ConnectDistributed", file)...)
	return err
}

// configure submits the connector's configuration to a worker.
func (c *changes) configure(ctx context.Context) error {
	settings, err := json.Marshal(map[string]string{
		"connector.class":   "io.debezium.connector.postgresql.PostgresConnector",
		"database.hostname": "127.0.0.1", "database.port": strconv.Itoa(c.db.port),
		"database.user": "postgres", "database.password": "none", "database.dbname": "postgres",
		"plugin.name": "pgoutput", "publication.autocreate.mode": "filtered", "slot.retry.delay.ms": "1000",
		"topic.prefix": "shop", "table.include.list": "public.orders",
		"topic.creation.default.replication.factor": "-1", "topic.creation.default.partitions": "3",
		"topic.creation.default.cleanup.policy": "compact",
	})
	if err != nil {
		return err
	}
	_, err = c.request(ctx, http.MethodPut, "/connectors/shop/config", settings)
	return err
}

// taskWorker returns the address of the worker that runs the connector's only task.
func (c *changes) taskWorker(ctx context.Context) (string, error) {
	response, err := c.request(ctx, http.MethodGet, "/connectors/shop/status", nil)
	if err != nil {
		return "", err
	}
	var status struct {
		Tasks []struct {
			State  string
			Worker string `json:"worker_id"`
			Trace  string
		}
	}
	if err := json.Unmarshal(response, &status); err != nil {
		return "", err
	}
	if len(status.Tasks) != 1 || status.Tasks[0].State != "RUNNING" || c.workers[status.Tasks[0].Worker] == nil {
		return "", fmt.Errorf("the status is %s", response)
	}
	return status.Tasks[0].Worker, nil
}

// request sends a request to a worker that runs.
func (c *changes) request(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	for address, p := range c.workers {
		if !p.Running() {
			continue
		}
		return request(ctx, method, "http://"+address+path, body)
	}
	return nil, errors.New("no worker runs")
}

// request sends an HTTP request with JSON and returns the response. Everything but success is an error.
func request(ctx context.Context, method, url string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %.500s", method, url, resp.Status, response)
	}
	return response, err
}

// change inserts, updates and deletes the next rows.
func (c *changes) change(ctx context.Context) error {
	var all strings.Builder
	for range 6 {
		fmt.Fprintf(&all, changeStatements, c.rows+1, c.rows+changedRows/6)
		c.rows += changedRows / 6
	}
	_, err := c.db.do(ctx, all.String())
	return err
}

// waitOffsetsSaved waits until Connect has saved how far it is for the first time. After a kill before that it begins with a new snapshot
// of the table, which is not what is tested here.
func (c *changes) waitOffsetsSaved(ctx context.Context) error {
	return c.until(ctx, upLimit, "Connect's offsets", func(ctx context.Context) error {
		saved, err := c.contents(ctx, "connect-offsets")
		if err == nil && len(saved) == 0 {
			err = errors.New("there are none")
		}
		return err
	})
}

// changed returns how many records the changes of all rows should make. A deletion makes two.
func (c *changes) changed() int { return 3*c.rows + 2*(c.rows/3) }

// copied waits until the topic has every change, and checks their order. After a kill the records since the last commit come again, also
// in order.
func (c *changes) copied(ctx context.Context) error {
	var events map[int][]string
	err := c.until(ctx, workLimit, "the changes", func(context.Context) error {
		records, err := c.topic.all()
		if err != nil {
			return err
		}
		if events, err = eventsOf(records); err != nil {
			return err
		}
		for id := range c.rows {
			want := expected(id + 1)
			if got := events[id+1]; len(got) == 0 || got[len(got)-1] != want[len(want)-1] {
				return fmt.Errorf("of row %d came %v", id+1, got)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for id := range c.rows {
		if !inSequence(events[id+1], expected(id+1)) {
			return fmt.Errorf("the changes of row %d came as %v", id+1, events[id+1])
		}
	}
	return nil
}

// inSequence reports whether events came in the wanted order, from the first to the last. Some may come again, from one on.
func inSequence(got, want []string) bool {
	next := 0
	for _, event := range got {
		i := slices.Index(want, event)
		if i < 0 || i > next {
			return false
		}
		next = i + 1
	}
	return next == len(want)
}

// expected returns what should come of a row: see changeStatements.
func expected(id int) []string {
	events := []string{"c1", "u2", "u3"}
	if id%3 == 0 {
		events = append(events, "d", "tombstone")
	}
	return events
}

// eventsOf returns what came of each row, in order.
func eventsOf(records []*kgo.Record) (map[int][]string, error) {
	events := map[int][]string{}
	for _, r := range records {
		var key struct{ ID int }
		var value struct {
			Op    string
			After struct{ Version int }
		}
		if err := json.Unmarshal(r.Key, &key); err != nil {
			return nil, fmt.Errorf("the key %q: %w", r.Key, err)
		}
		event := "tombstone"
		if r.Value != nil {
			if err := json.Unmarshal(r.Value, &value); err != nil {
				return nil, fmt.Errorf("the value %q: %w", r.Value, err)
			}
			if event = value.Op; event != "d" {
				event += strconv.Itoa(value.After.Version)
			}
		}
		events[key.ID] = append(events[key.ID], event)
	}
	return events, nil
}

// compacted lets the nodes compact the topic, and compares what is left with the table.
func (c *changes) compacted(ctx context.Context) error {
	if err := c.compactNow(ctx, changesTopic); err != nil {
		return err
	}
	left, err := c.db.do(ctx, "SELECT id FROM orders")
	if err != nil {
		return err
	}
	return c.until(ctx, workLimit, "the compaction", func(ctx context.Context) error {
		records, err := c.contents(ctx, changesTopic)
		if err != nil {
			return err
		}
		events, err := eventsOf(records)
		if err != nil {
			return err
		}
		for _, id := range left {
			if n, err := strconv.Atoi(id); err != nil || !slices.Equal(events[n], []string{"u3"}) {
				return fmt.Errorf("of row %s is left %v", id, events[n])
			}
		}
		if len(records) != len(left) {
			return fmt.Errorf("%d records are left of %d rows", len(records), len(left))
		}
		return nil
	})
}
