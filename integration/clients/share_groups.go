package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const shareRecords = 1000

// shareKeys is the number of keys in a queue that is in key order. The value n has the key n modulo shareKeys.
const shareKeys = 21

// shareWorker runs a share consumer with the arguments SEEDS NAME COUNT. NAME is its topic and its group. It releases the values that end
// in 3 once, rejects those that end in 7 and accepts the others, until COUNT are finished. It prints "delivered: VALUE DELIVERIES".
type shareWorker func(ctx context.Context, args ...string) (string, error)

// queue prepares and inspects a share group and its topic, which have the same name, with the cordwood binary.
type queue struct {
	binary, seeds, name string
	keyOrder            bool
}

func (q queue) cli(ctx context.Context, stdin, line string) (string, error) {
	return run(ctx, strings.NewReader(stdin), q.binary, append([]string{"-b", q.seeds}, strings.Fields(line)...)...)
}

// fill creates the topic with the values below shareRecords, and a dead-letter topic.
func (q queue) fill(ctx context.Context) error {
	var values strings.Builder
	configs, produce := "share.auto.offset.reset=earliest errors.deadletterqueue.topic.name=dlq.NAME", "produce NAME"
	if q.keyOrder {
		configs += " share.delivery.order=key"
		produce += " -K : --compression gzip"
	}
	for n := range shareRecords {
		if q.keyOrder {
			fmt.Fprint(&values, n%shareKeys, ":")
		}
		fmt.Fprintln(&values, n)
	}
	for _, line := range []string{
		"topic create NAME -p 3",
		"topic create dlq.NAME -c errors.deadletterqueue.group.enable=true",
		"group set NAME " + configs,
		produce,
	} {
		if _, err := q.cli(ctx, values.String(), strings.ReplaceAll(line, "NAME", q.name)); err != nil {
			return err
		}
	}
	return nil
}

// shareGroups runs the share consumers of Java, franz-go and confluent-kafka, and then Kafka's tools for share groups.
func (opt options) shareGroups(ctx context.Context, seeds []string) (rows []ToolRow) {
	k, python := opt.kafkaTools(), script{name: "confluent-kafka (Python)", command: words(opt.python, "python/client.py")}
	for _, c := range []struct {
		name, queue string
		worker      shareWorker
	}{
		{"Java", "share-java", func(ctx context.Context, args ...string) (string, error) {
			if k.script == "" {
				return "", absent{"Kafka's tools"}
			}
			return run(ctx, nil, k.script, append([]string{"tool", "java/Share.java"}, args...)...)
		}},
		{"franz-go", "share-franz", franzShareWorker},
		{python.name, "share-python", func(ctx context.Context, args ...string) (string, error) {
			return python.run(ctx, nil, append([]string{"share"}, args...)...)
		}},
	} {
		if !opt.wanted(c.name) {
			continue
		}
		unordered := queue{binary: opt.binary, seeds: strings.Join(seeds, ","), name: c.queue}
		ordered := queue{binary: opt.binary, seeds: unordered.seeds, name: c.queue + "-keys", keyOrder: true}
		for _, q := range []queue{unordered, ordered} {
			did := "share consumer: accept, release, reject"
			if q.keyOrder {
				did += ", in key order"
			}
			err := q.work(ctx, c.worker, opt.limit)
			if err != nil {
				progress("%s, %s: %v", c.name, did, err)
			}
			rows = append(rows, ToolRow{Tool: c.name, Did: did, Fault: err})
		}
	}
	if opt.wanted("Kafka's tools") {
		rows = append(rows, k.shareGroups(ctx, queue{binary: opt.binary, seeds: strings.Join(seeds, ","), name: "share-tools"}, opt.limit)...)
	}
	return rows
}

// work compares what a worker received with what was produced, and with the group's dead letters.
func (q queue) work(ctx context.Context, worker shareWorker, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := q.fill(ctx); err != nil {
		return err
	}
	out, err := worker(ctx, q.seeds, q.name, strconv.Itoa(shareRecords))
	if err != nil {
		return err
	}
	if err := errors.Join(checkDeliveries(out), q.checkOrder(out)); err != nil {
		return err
	}
	again, err := q.cli(ctx, "", "consume -e "+q.name+" --share-group "+q.name) // it ends once the dead letters are written
	if err != nil || again != "" {
		return errors.Join(err, fmt.Errorf("after the worker, the group still delivers %q", tail(again, 200)))
	}
	letters, err := q.cli(ctx, "", "group dead-letters -o name "+q.name)
	if n := len(strings.Fields(letters)); err == nil && n != shareRecords/10 {
		err = fmt.Errorf("there are %d dead letters, not %d", n, shareRecords/10)
	}
	return err
}

var deliveredLine = regexp.MustCompile(`(?m)^delivered: (\d+) (\d+)$`)

// checkDeliveries requires one delivery of each value, and a second one of those that were released.
func checkDeliveries(out string) error {
	counts := map[string][]string{}
	for _, m := range deliveredLine.FindAllStringSubmatch(out, -1) {
		counts[m[1]] = append(counts[m[1]], m[2])
	}
	for n := range shareRecords {
		want := []string{"1"}
		if n%10 == 3 {
			want = append(want, "2")
		}
		if got := counts[strconv.Itoa(n)]; !slices.Equal(got, want) {
			return fmt.Errorf("value %d had the delivery counts %v, not %v", n, got, want)
		}
	}
	return nil
}

// checkOrder requires that the values of a key never fall, so a released one has returned before the next was delivered.
func (q queue) checkOrder(out string) error {
	if !q.keyOrder {
		return nil
	}
	var last [shareKeys]int
	for _, m := range deliveredLine.FindAllStringSubmatch(out, -1) {
		n, err := strconv.Atoi(m[1])
		if err != nil {
			return err
		}
		if n < last[n%shareKeys] {
			return fmt.Errorf("value %d was delivered after value %d, which has the same key", n, last[n%shareKeys])
		}
		last[n%shareKeys] = n
	}
	return nil
}

// shareGroups runs Kafka's tools on one queue. Each call depends on those before it.
func (k kafkaTools) shareGroups(ctx context.Context, q queue, limit time.Duration) (rows []ToolRow) {
	const tool, class = "kafka-share-groups", "consumer.group.ShareGroupCommand"
	if err := q.fill(ctx); err != nil {
		return []ToolRow{{Tool: tool, Did: "fill a topic", Fault: err}}
	}
	args := func(line string) []string { return strings.Fields(strings.ReplaceAll(line, "NAME", q.name)) }
	all := strconv.Itoa(shareRecords)
	command := func(did string, want ...string) use {
		return use{tool: tool, class: class, did: did, args: args(did + " --group NAME"), want: want}
	}
	reset := command("--reset-offsets --to-earliest --all-topics --execute", `(?s)(`+q.name+` +[012] +0\s.*){3}`)
	for _, u := range []use{
		{tool: "kafka-console-share-consumer", class: "consumer.ConsoleShareConsumer", did: all + " records",
			args: args("--topic NAME --group NAME --max-messages " + all), want: []string{`(?m)^0$`, `(?m)^999$`}, never: "Exception"},
		{tool: tool, class: class, did: "--list --state", args: args("--list --state"), want: []string{`(?m)^` + q.name + ` +Empty`}},
		command("--describe --state", q.name+` .*\(\d\) +Empty +0`),
		command("--describe --offsets", `(?s)(`+q.name+` +[012] +\d+ +0\s.*){3}`),
		reset,
		{tool: "kafka-share-consumer-perf-test", class: "ShareConsumerPerformance", did: all + " records",
			args: args("--topic NAME --group NAME --num-records " + all), want: []string{`, ` + all + `, `}, never: "Exception"},
		reset,
		{tool: "kafka-verifiable-share-consumer", class: "VerifiableShareConsumer", did: all + " records",
			args: args("--topic NAME --group-id NAME --acknowledgement-mode sync --max-messages " + all),
			want: []string{`"name":"offsets_acknowledged".*"success":true`, `shutdown_complete`}, never: `"success":false`},
		command("--delete-offsets --topic NAME", q.name+` +Successful`),
		command("--delete", `Deletion of requested share groups \('`+q.name+`'\) was successful`),
	} {
		rows = append(rows, k.row(ctx, u, strings.Split(q.seeds, ","), limit))
	}
	return rows
}
