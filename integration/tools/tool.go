package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/internal/quorumall"
	"cordwood/integration/internal/tierall"
)

// tool is a program of Kafka's ecosystem, with one use that shows whether it works with Cordwood.
type tool struct {
	name           string // its directory in the cache
	title, version string
	use            string   // what is done with it, in a few words
	jars           []string // what it needs of Maven Central, as GROUP:ARTIFACT:VERSION
	archives       []string // the same, as GROUP:ARTIFACT:VERSION:TYPE:CLASSIFIER
	wheels         []string // what it needs of PyPI
	once           string   // setting with which it processes each record exactly once; empty: it cannot, or not reliably with Kafka either
	eos            bool     // run with that setting, and require exact results
	played         bool     // the program is not in any registry: its requests are sent by this one

	nodes func(*harness.Options) error // changes the options of the nodes; may be nil
	run   func(ctx context.Context, s *stage) error
}

// tools are all rows of the table.
var tools = []tool{connect, mirror, streams, flink, spark, spring, quix, faust, apicurio, deserializers,
	confluentRegistry, karapace, exporter, kminion, redpandaConsole, kafbat,
	connect.withEOS(), streams.withEOS(), flink.withEOS(), spring.withEOS(), quix.withEOS()}

// withEOS returns the same program in exactly-once mode.
func (t tool) withEOS() tool {
	t.eos = true
	return t
}

// id names the row for -only, and its working directory.
func (t tool) id() string {
	if t.eos {
		return "eos-" + t.name
	}
	return t.name
}

// toolTimeout bounds one program, with its download.
const toolTimeout = 30 * time.Minute

// row is the result of one program.
type row struct {
	tool
	notes []string
	took  time.Duration
	fault error
}

// configureNodes applies -quorum and -tier.
func (opt options) configureNodes(nodes *harness.Options) error {
	if opt.quorum {
		quorumall.Configure(nodes)
	}
	if opt.tier {
		return tierall.Configure(nodes)
	}
	return nil
}

// do starts three nodes and runs the program.
func (t tool) do(ctx context.Context, opt options, dir string) (r row) {
	ctx, cancel := context.WithTimeout(ctx, toolTimeout)
	defer cancel()
	r.tool = t
	installed, err := t.install(ctx, opt)
	if err != nil {
		r.fault = err
		return r
	}
	began := time.Now()
	adjust := func(o *harness.Options) error {
		if t.nodes != nil {
			if err := t.nodes(o); err != nil {
				return err
			}
		}
		return opt.configureNodes(o)
	}
	s, err := newStage(ctx, opt.binary, filepath.Join(dir, t.id()), adjust)
	s.installed, s.kafka, s.sources = installed, opt.kafka, opt.sources
	s.eos = t.eos
	if err == nil && opt.tier {
		err = s.tierAllTopics(ctx)
	}
	if err == nil {
		err = t.run(ctx, s)
	}
	if err == nil && opt.quorum {
		var summary string
		summary, err = quorumall.Summary(s.cluster)
		s.note("%s", summary)
	}
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, s.tails())
	}
	r.fault = errors.Join(err, s.close())
	r.notes, r.took = s.notes, time.Since(began)
	return r
}
