package dev

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Spec describes a fault. It is the body of POST /v1/faults.
type Spec struct {
	Action string `json:"action"`
	Error  string `json:"error,omitempty"` // Kafka's name of the error code
	Delay  string `json:"delay,omitempty"` // a duration, such as 500ms

	// These select requests, and name the target of an action on the cluster. An empty field matches everything.
	API             string `json:"api,omitempty"`
	Topic           string `json:"topic,omitempty"`
	Partition       *int32 `json:"partition,omitempty"`
	Group           string `json:"group,omitempty"`
	TransactionalID string `json:"transactionalId,omitempty"`
	ClientID        string `json:"clientId,omitempty"`
	Nth             int    `json:"nth,omitempty"` // the first matching request that fires, from 1

	Count    int    `json:"count,omitempty"`    // how often it fires. Default: once, or without limit if there is a duration
	Duration string `json:"duration,omitempty"` // how long it fires; for an action on a node, how long the node stays down
}

// Actions on a request.
const (
	actionError        = "error"
	actionDelay        = "delay"
	actionDropResponse = "drop-response"
	actionClose        = "close"
)

// Actions on a coordinator's state.
const (
	actionRebalance     = "rebalance"
	actionExpireMember  = "expire-member"
	actionFenceProducer = "fence-producer"
)

// An action on a node is one of these verbs with a role, such as kill-leader.
const (
	verbKill    = "kill"
	verbPause   = "pause"
	verbIsolate = "isolate"
)

// target is what an action acts on.
type target int

const (
	onRequest target = iota
	onGroup
	onProducer
	onLeader
	onCoordinator
)

func (t target) isNode() bool { return t == onLeader || t == onCoordinator }

var actions = map[string]target{
	actionError: onRequest, actionDelay: onRequest, actionDropResponse: onRequest, actionClose: onRequest,
	actionRebalance: onGroup, actionExpireMember: onGroup, actionFenceProducer: onProducer,
	"kill-leader": onLeader, "pause-leader": onLeader, "isolate-leader": onLeader,
	"kill-coordinator": onCoordinator, "pause-coordinator": onCoordinator, "isolate-coordinator": onCoordinator,
}

// Actions returns the names of all actions, sorted.
func Actions() []string { return slices.Sorted(maps.Keys(actions)) }

// defaultDowntime is well above the session timeout, so that a paused or isolated node loses its leaderships.
const defaultDowntime = 10 * time.Second

// rule is a valid Spec. It never changes.
type rule struct {
	Spec
	target   target
	key      kmsg.Key // valid if API is set
	err      *kerr.Error
	delay    time.Duration
	window   time.Duration       // how long it matches requests; 0: no limit
	downtime time.Duration       // of a node
	spares   func(*request) bool // exempts requests that match; may be nil
}

// immediate reports whether the action runs when the fault is added, instead of at a matching request.
func (r *rule) immediate() bool { return r.target != onRequest && r.API == "" }

// compile validates a Spec. served lists the APIs of the nodes' client listeners.
func compile(s Spec, served []kmsg.Key) (*rule, error) {
	r := &rule{Spec: s}
	var known bool
	if r.target, known = actions[s.Action]; !known {
		return nil, unknown("action", s.Action, Actions())
	}
	for _, step := range []func() error{func() error { return r.parseAPI(served) }, r.parseError, r.parseLimits, r.checkTarget} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	// The default also narrows the match, and a request without partitions would never satisfy that.
	if r.target == onLeader && r.Partition == nil && (r.API == "" || slices.Contains(matchFields(r.key), fieldPartition)) {
		r.Partition = new(int32)
	}
	return r, nil
}

func unknown(what, value string, valid []string) error {
	if value == "" {
		return fmt.Errorf("%s is missing: use one of %s", what, strings.Join(valid, ", "))
	}
	return fmt.Errorf("unknown %s %q: use one of %s", what, value, strings.Join(valid, ", "))
}

func apiNames(keys []kmsg.Key) (names []string) {
	for _, k := range keys {
		names = append(names, k.Name())
	}
	slices.Sort(names)
	return names
}

// parseAPI also rejects a match that no request of the API can satisfy.
func (r *rule) parseAPI(served []kmsg.Key) error {
	if r.API == "" {
		return nil
	}
	i := slices.IndexFunc(served, func(k kmsg.Key) bool { return strings.EqualFold(k.Name(), r.API) })
	if i < 0 {
		return unknown("api", r.API, apiNames(served))
	}
	r.key, r.API = served[i], served[i].Name()
	has := matchFields(r.key)
	for _, name := range r.namedFields() {
		if !slices.Contains(has, name) {
			return fmt.Errorf("%s requests cannot be matched by %s: use %s", r.API, name, strings.Join(has, ", "))
		}
	}
	return nil
}

// namedFields returns the match fields that the rule sets.
func (r *rule) namedFields() (names []string) {
	for name, set := range map[string]bool{
		fieldTopic: r.Topic != "", fieldPartition: r.Partition != nil, fieldGroup: r.Group != "",
		fieldTransactionalID: r.TransactionalID != "", fieldClientID: r.ClientID != "",
	} {
		if set {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (r *rule) parseError() error {
	if r.Action != actionError {
		if r.Error != "" {
			return fmt.Errorf("the action %s takes no error", r.Action)
		}
		return nil
	}
	codes, ok := errorCodes[r.key]
	if r.API == "" || !ok {
		return fmt.Errorf("the action error needs one of these as api: %s", strings.Join(apiNames(slices.Collect(maps.Keys(errorCodes))), ", "))
	}
	var names []string
	for _, e := range slices.Concat(codes.item, codes.request) {
		if name := errorName(e); strings.EqualFold(name, r.Error) || strings.EqualFold(e.Message, r.Error) {
			r.err, r.Error = e, name
			return nil
		}
		names = append(names, errorName(e))
	}
	slices.Sort(names)
	return unknown(r.API+" error", r.Error, names)
}

func (r *rule) parseLimits() (err error) {
	if r.Nth < 0 || r.Count < 0 || r.Partition != nil && *r.Partition < 0 {
		return errors.New("partition, nth and count must not be negative")
	}
	if r.delay, err = parseDuration("delay", r.Delay); err != nil {
		return err
	}
	if r.window, err = parseDuration("duration", r.Duration); err != nil {
		return err
	}
	if r.target.isNode() {
		r.downtime, r.window = cmp.Or(r.window, defaultDowntime), 0
	}
	switch {
	case r.Action == actionDelay && r.delay == 0:
		return errors.New("the action delay needs a delay, such as 500ms")
	case r.Action != actionDelay && r.Action != actionDropResponse && r.delay != 0:
		return fmt.Errorf("the action %s takes no delay", r.Action)
	case r.immediate() && (r.Nth != 0 || r.Count > 1 || r.window != 0):
		return fmt.Errorf("%s without an api happens once, immediately: name an api to use nth, count or duration", r.Action)
	case r.Count == 0 && r.window == 0:
		r.Count = 1
	}
	return nil
}

func parseDuration(field, text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("%s %q is not a positive duration, such as 500ms or 2s", field, text)
	}
	return d, nil
}

// checkTarget checks that an action on the cluster names its target. Without an API, any other match field would be ignored.
func (r *rule) checkTarget() error {
	var required string
	var optional []string
	switch r.target {
	case onRequest:
		return nil
	case onGroup:
		required = fieldGroup
		if r.Action == actionExpireMember {
			optional = []string{fieldClientID}
		}
	case onProducer:
		required = fieldTransactionalID
	case onLeader:
		required, optional = fieldTopic, []string{fieldPartition}
	case onCoordinator:
		required = fieldGroup
		if r.Group == "" && r.TransactionalID != "" {
			required = fieldTransactionalID
		}
	}
	named := r.namedFields()
	if !slices.Contains(named, required) {
		return fmt.Errorf("the action %s needs a %s", r.Action, required)
	}
	for _, name := range named {
		if r.immediate() && name != required && !slices.Contains(optional, name) {
			return fmt.Errorf("the action %s takes no %s without an api", r.Action, name)
		}
	}
	return nil
}
