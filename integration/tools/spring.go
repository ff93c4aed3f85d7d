package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

var spring = tool{
	name: "spring", title: "Spring Kafka", version: "4.2.1",
	use:  "a listener with retry and dead-letter topics, in two processes",
	jars: []string{"org.springframework.kafka:spring-kafka:4.2.1", "org.slf4j:slf4j-simple:2.0.20"},
	once: "KafkaTransactionManager",
	run: func(ctx context.Context, s *stage) error {
		o := orders{stage: s}
		return o.run(ctx)
	},
}

const orderStep = 300 // orders written at once

// orders are taken by the listener of java/Orders.java.
type orders struct {
	*stage
	written []string
	done    *reader
}

func (o *orders) run(ctx context.Context) error {
	if err := o.compile(ctx, "Orders"); err != nil {
		return err
	}
	if err := o.createTopics(ctx, 4, "orders", "done"); err != nil {
		return err
	}
	var err error
	if o.done, err = read(o.cluster.Bootstrap(), "done"); err != nil {
		return err
	}
	defer o.done.close()
	victim, err := o.start("first", o.java("Orders", o.seeds)...)
	if err != nil {
		return err
	}
	if err := o.joined(ctx, "orders", 2); err != nil { // it has created the retry topics
		return err
	}
	if _, err := o.start("second", o.java("Orders", o.seeds)...); err != nil {
		return err
	}
	for _, group := range []string{"orders", "orders-retry", "orders-dlt"} {
		if err := o.joined(ctx, group, 4); err != nil {
			return err
		}
	}
	if err := inOrder(ctx, o.write, o.taken, o.write); err != nil {
		return err
	}
	progress("  killing one of two processes while it works")
	if err := victim.Kill(); err != nil {
		return err
	}
	if err := o.taken(ctx); err != nil {
		return err
	}
	if err := o.withoutCoordinator(ctx, "orders", o.write, o.taken); err != nil {
		return err
	}
	if err := inOrder(ctx, o.write, o.taken); err != nil {
		return err
	}
	return o.check()
}

func (o *orders) write(ctx context.Context) error {
	var records []*kgo.Record
	for i := range orderStep {
		kind := "good"
		switch i % 20 {
		case 7:
			kind = "flaky"
		case 13:
			kind = "bad"
		}
		order := fmt.Sprintf("%s-%d", kind, len(o.written))
		o.written = append(o.written, order)
		records = append(records, &kgo.Record{Topic: "orders", Key: []byte(order), Value: []byte(order)})
	}
	return o.stage.write(ctx, records...)
}

// deliveries returns the topics from which each order was taken, and how often.
func (o *orders) deliveries() (map[string]map[string]int, error) {
	records, err := o.done.all()
	deliveries := map[string]map[string]int{}
	for _, r := range records {
		if deliveries[string(r.Key)] == nil {
			deliveries[string(r.Key)] = map[string]int{}
		}
		deliveries[string(r.Key)][string(r.Value)]++
	}
	return deliveries, err
}

// taken waits until every order was taken.
func (o *orders) taken(ctx context.Context) error {
	return o.until(ctx, workLimit, "the orders", func(context.Context) error {
		deliveries, err := o.deliveries()
		if err == nil && len(deliveries) < len(o.written) {
			err = fmt.Errorf("%d of %d were taken", len(deliveries), len(o.written))
		}
		return err
	})
}

// check compares where each order was taken with what it is.
func (o *orders) check() error {
	deliveries, err := o.deliveries()
	if err != nil {
		return err
	}
	again := 0
	for _, order := range o.written {
		want := map[string]string{"good": "orders", "flaky": "orders-retry", "bad": "orders-dlt"}[strings.Split(order, "-")[0]]
		if len(deliveries[order]) != 1 || deliveries[order][want] == 0 {
			return fmt.Errorf("%s was taken from %v, not from %s", order, deliveries[order], want)
		}
		again += deliveries[order][want] - 1
	}
	if again > 0 && o.eos {
		return fmt.Errorf("%d of %d orders were taken twice in exactly-once mode", again, len(o.written))
	}
	if again > orderStep {
		return fmt.Errorf("%d of %d orders were taken twice: more than the killed process can have left uncommitted", again, len(o.written))
	}
	o.note("%d orders, %d taken twice", len(o.written), again)
	return nil
}
