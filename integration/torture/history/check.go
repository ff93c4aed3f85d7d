package history

import (
	"cmp"
	"fmt"
	"slices"
)

// Options configure Check.
type Options struct {
	// WW also searches for cycles that need the order of writes within a log. Kafka does not isolate writes, so such cycles are
	// allowed. It does not change what is found without it.
	WW bool
}

// Check checks a history without Options. The history must be valid, as those from Read are. Check does not change it.
func Check(h *History) Report { return Options{}.Check(h) }

// Check checks a valid history.
func (o Options) Check(h *History) Report {
	c := &checker{h: h, rules: rulesOf(h), found: map[findingKey]*finding{}, acked: make([]int, len(h.Header.Topics))}
	c.logs = c.readLogs()
	c.readCompacted()
	c.readExpired()
	c.checkValues()
	c.checkPolls()
	c.checkSends()
	c.checkWatermarks()
	c.checkReplicas()
	c.checkPositions()
	c.checkShareGroup()
	c.checkKeyOrder()
	c.checkLossReports()
	c.checkCycles(o.WW)
	return c.report()
}

// checker is the state that all checks share.
type checker struct {
	h     *History
	rules *rules
	logs  []*keyLog // by key
	acked []int     // acknowledged records, by topic
	found map[findingKey]*finding
}

type findingKey struct {
	kind Kind
	key  int
}

type finding struct {
	Anomaly
	allowed []Example      // appended to Examples at the end, so that violations come first
	rules   map[string]int // allowed findings, by rule
}

// addFinding records one finding. rule is the reason why it is allowed, or empty. show is called only if the example is kept.
func (c *checker) addFinding(kind Kind, key int, rule string, show func() Example) *finding {
	f := c.found[findingKey{kind, key}]
	if f == nil {
		f = &finding{Anomaly: Anomaly{Kind: kind, Topic: c.h.Header.Keys[key].Topic, Key: key}, rules: map[string]int{}}
		c.found[findingKey{kind, key}] = f
	}
	f.Count++
	list := &f.Examples
	if rule != "" {
		f.Allowed++
		f.rules[rule]++
		list = &f.allowed
	}
	if len(*list) < maxExamples {
		e := show()
		e.Allowed = rule
		*list = append(*list, e)
	}
	return f
}

func (c *checker) report() Report {
	r := Report{Verdict: VerdictOK, Operations: len(c.h.Ops), Anomalies: []Anomaly{}, Topics: []TopicReport{}}
	r.CompactedUnread = c.compactedUnread()
	var all []*finding
	for _, f := range c.found {
		f.Examples = append(f.Examples, f.allowed...)
		f.Examples = f.Examples[:min(len(f.Examples), maxExamples)]
		all = append(all, f)
	}
	rank := map[Kind]int{}
	for i, k := range Kinds {
		rank[k] = i
	}
	slices.SortFunc(all, func(a, b *finding) int {
		return cmp.Or(cmp.Compare(rank[a.Kind], rank[b.Kind]), cmp.Compare(a.Key, b.Key))
	})
	for _, f := range all {
		r.Anomalies = append(r.Anomalies, f.Anomaly)
	}
	for i := range c.h.Header.Topics {
		t := c.topic(i, all)
		r.Topics = append(r.Topics, t)
		r.Acknowledged += t.Acknowledged
		if t.Verdict == VerdictViolated {
			r.Verdict = VerdictViolated
		}
	}
	for _, a := range r.Anomalies {
		switch {
		case a.Count == a.Allowed:
		case !orderOnly[a.Kind]:
			r.Exit = ExitLost
		case r.Exit == ExitOK:
			r.Exit = ExitOrder
		}
	}
	r.Registry = checkRegistry(c.h)
	r.Counters = checkCounters(c.h)
	if r.Registry.Violated() || r.ViolatedCounter() != nil {
		r.Verdict, r.Exit = VerdictViolated, ExitLost
	}
	if r.Exit == ExitOK && c.h.Unsettled != "" {
		r.Verdict, r.Exit = VerdictUnrecovered, ExitUnrecovered
	}
	return r
}

// key returns a partition as text, such as "orders/0".
func (c *checker) key(k int) string { return c.h.Header.key(k) }

func (h *Header) key(k int) string {
	return fmt.Sprintf("%s/%d", h.Topics[h.Keys[k].Topic].Name, h.Keys[k].Partition)
}

// op returns an operation as text.
func (c *checker) op(i int) string {
	return fmt.Sprintf("operation %d (client %d)", i, c.h.Ops[i].Process)
}
