package main

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	accessScenarios["19-quotas"] = quotas
	accessScenarios["19-quota-precedence"] = quotaPrecedence
	accessScenarios["19-throttling"] = throttling
}

// An owner is whom a quota is for: kind, name, kind, name. The name null stands for the default.
type quotaEntity []string

func quotaOps(who quotaEntity, ops ...kmsg.AlterClientQuotasRequestEntryOp) kmsg.AlterClientQuotasRequestEntry {
	e := kmsg.NewAlterClientQuotasRequestEntry()
	for i := 0; i+1 < len(who); i += 2 {
		x := kmsg.NewAlterClientQuotasRequestEntryEntity()
		x.Type = who[i]
		if who[i+1] != null {
			x.Name = &who[i+1]
		}
		e.Entity = append(e.Entity, x)
	}
	e.Ops = ops
	return e
}

func setQuota(key string, value float64) kmsg.AlterClientQuotasRequestEntryOp {
	o := kmsg.NewAlterClientQuotasRequestEntryOp()
	o.Key, o.Value = key, value
	return o
}

func removeQuota(key string) kmsg.AlterClientQuotasRequestEntryOp {
	o := setQuota(key, 0)
	o.Remove = true
	return o
}

func alterQuotasRequest(entries ...kmsg.AlterClientQuotasRequestEntry) *kmsg.AlterClientQuotasRequest {
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = entries
	return req
}

// A match selects quotas by the name of one kind.
type match struct {
	kind string
	how  int8 // 0 exactly, 1 the default, 2 any
	name string
}

func describeQuotasRequest(strict bool, ms ...match) *kmsg.DescribeClientQuotasRequest {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Strict = strict
	for _, m := range ms {
		c := kmsg.NewDescribeClientQuotasRequestComponent()
		c.EntityType, c.MatchType = m.kind, kmsg.QuotasMatchType(m.how)
		if m.how == 0 {
			c.Match = &m.name
		}
		req.Components = append(req.Components, c)
	}
	return req
}

func sortedQuotas(resp kmsg.Response) {
	a := resp.(*kmsg.DescribeClientQuotasResponse)
	for i := range a.Entries {
		sortByName(a.Entries[i].Entity, func(x kmsg.DescribeClientQuotasResponseEntryEntity) string { return x.Type })
		sortByName(a.Entries[i].Values, func(x kmsg.DescribeClientQuotasResponseEntryValue) string { return x.Key })
	}
	sortByName(a.Entries, func(e kmsg.DescribeClientQuotasResponseEntry) string {
		s := ""
		for _, x := range e.Entity {
			if s += x.Type + "="; x.Name != nil {
				s += *x.Name
			}
		}
		return s
	})
}

func quotas(r *run) {
	r.node()
	r.unordered("Entries", "Entity", "Values")
	const (
		produce     = "producer_byte_rate"
		fetch       = "consumer_byte_rate"
		request     = "request_percentage"
		mutation    = "controller_mutation_rate"
		connections = "connection_creation_rate"
	)
	alter := func(step string, entries ...kmsg.AlterClientQuotasRequestEntry) {
		r.query(step, 1, alterQuotasRequest(entries...))
	}
	alter("nothing")
	alter("a user", quotaOps(quotaEntity{"user", "u1"}, setQuota(produce, 1e9)))
	alter("a user and a client id", quotaOps(quotaEntity{"user", "u1", "client-id", "c1"}, setQuota(produce, 2e9), setQuota(fetch, 2e9)))
	alter("a client id and a user, in the other order", quotaOps(quotaEntity{"client-id", "c2", "user", "u1"}, setQuota(produce, 2e9)))
	alter("a client id", quotaOps(quotaEntity{"client-id", "c1"}, setQuota(request, 200)))
	alter("the default user", quotaOps(quotaEntity{"user", null}, setQuota(produce, 3e9)))
	alter("the default user with a client id", quotaOps(quotaEntity{"user", null, "client-id", "c1"}, setQuota(produce, 4e9)))
	alter("a user with the default client id", quotaOps(quotaEntity{"user", "u1", "client-id", null}, setQuota(produce, 5e9)))
	alter("both defaults", quotaOps(quotaEntity{"user", null, "client-id", null}, setQuota(produce, 6e9)))
	alter("an address", quotaOps(quotaEntity{"ip", "10.0.0.1"}, setQuota(connections, 5)))
	alter("the default address", quotaOps(quotaEntity{"ip", null}, setQuota(connections, 1e6)))
	alter("an address of version 6", quotaOps(quotaEntity{"ip", "::1"}, setQuota(connections, 1e6)))
	r.barrier()
	r.query("all quotas", 1, describeQuotasRequest(false), sortedQuotas)
	r.query("all quotas, v0", 0, describeQuotasRequest(false), sortedQuotas)
	for _, strict := range []bool{false, true} {
		stepName := func(step string) string { return fmt.Sprintf("%s, strict %v", step, strict) }
		r.query(stepName("quotas of a user"), 1, describeQuotasRequest(strict, match{"user", 0, "u1"}), sortedQuotas)
		r.query(stepName("quotas of the default user"), 1, describeQuotasRequest(strict, match{"user", 1, ""}), sortedQuotas)
		r.query(stepName("quotas of any user"), 1, describeQuotasRequest(strict, match{"user", 2, ""}), sortedQuotas)
		r.query(stepName("quotas of any client id"), 1, describeQuotasRequest(strict, match{"client-id", 2, ""}), sortedQuotas)
		r.query(stepName("quotas of a user with any client id"), 1,
			describeQuotasRequest(strict, match{"user", 0, "u1"}, match{"client-id", 2, ""}), sortedQuotas)
		r.query(stepName("quotas of any address"), 1, describeQuotasRequest(strict, match{"ip", 2, ""}), sortedQuotas)
		r.query(stepName("quotas of a user without any"), 1, describeQuotasRequest(strict, match{"user", 0, "missing"}), sortedQuotas)
		r.query(stepName("no component"), 1, describeQuotasRequest(strict), sortedQuotas)
	}
	r.query("quotas of a user and an address", 1, describeQuotasRequest(false, match{"user", 2, ""}, match{"ip", 2, ""}))
	r.query("quotas of the same kind twice", 1, describeQuotasRequest(false, match{"user", 2, ""}, match{"user", 1, ""}))

	alter("an unknown key", quotaOps(quotaEntity{"user", "u1"}, setQuota("no.such.key", 1)))
	alter("a key of addresses for a user", quotaOps(quotaEntity{"user", "u1"}, setQuota(connections, 1)))
	alter("a key of users for an address", quotaOps(quotaEntity{"ip", "10.0.0.1"}, setQuota(produce, 1)))
	alter("a value of 0", quotaOps(quotaEntity{"user", "u2"}, setQuota(produce, 0)))
	alter("a value of -1", quotaOps(quotaEntity{"user", "u2"}, setQuota(produce, -1)))
	alter("a value of 0.5 for whole bytes", quotaOps(quotaEntity{"user", "u2"}, setQuota(produce, 0.5)))
	alter("a value of 0.5 for a percentage", quotaOps(quotaEntity{"user", "u2"}, setQuota(request, 0.5)))
	alter("a value that is no number", quotaOps(quotaEntity{"user", "u2"}, setQuota(produce, math.NaN())))
	alter("a value without end", quotaOps(quotaEntity{"user", "u2"}, setQuota(produce, math.Inf(1))))
	alter("a value beyond 64 bits", quotaOps(quotaEntity{"user", "u2"}, setQuota(produce, 1e20)))
	alter("half a connection", quotaOps(quotaEntity{"ip", "10.0.0.2"}, setQuota(connections, 0.5)))
	alter("an address that is none", quotaOps(quotaEntity{"ip", "no address"}, setQuota(connections, 1)))
	alter("a name of a host", quotaOps(quotaEntity{"ip", "localhost"}, setQuota(connections, 1e6)))
	alter("an unknown kind", quotaOps(quotaEntity{"planet", "x"}, setQuota(produce, 1)))
	alter("an empty kind", quotaOps(quotaEntity{"", "x"}, setQuota(produce, 1)))
	alter("an empty name", quotaOps(quotaEntity{"user", ""}, setQuota(produce, 1e9)))
	alter("nobody", quotaOps(quotaEntity{}, setQuota(produce, 1)))
	alter("a user and an address", quotaOps(quotaEntity{"user", "u1", "ip", "10.0.0.1"}, setQuota(produce, 1)))
	alter("a client id and an address", quotaOps(quotaEntity{"client-id", "c1", "ip", "10.0.0.1"}, setQuota(produce, 1)))
	alter("the same kind twice", quotaOps(quotaEntity{"user", "u1", "user", "u2"}, setQuota(produce, 1e9)))
	alter("the same owner twice", quotaOps(quotaEntity{"user", "u3"}, setQuota(produce, 1e9)),
		quotaOps(quotaEntity{"user", "u3"}, setQuota(produce, 2e9)))
	alter("the same key twice", quotaOps(quotaEntity{"user", "u4"}, setQuota(produce, 1e9), setQuota(produce, 2e9)))
	alter("no key", quotaOps(quotaEntity{"user", "u5"}))
	alter("removes a key", quotaOps(quotaEntity{"user", "u1"}, removeQuota(produce)))
	alter("removes a key that is not set", quotaOps(quotaEntity{"user", "u1"}, removeQuota(produce)))
	alter("removes an unknown key", quotaOps(quotaEntity{"user", "u1"}, removeQuota("no.such.key")))
	alter("a good and a bad one", quotaOps(quotaEntity{"user", "u6"}, setQuota(produce, 1e9)),
		quotaOps(quotaEntity{"user", "u7"}, setQuota("no.such.key", 1)))
	alter("a good and a bad key of one owner", quotaOps(quotaEntity{"user", "u8"}, setQuota(produce, 1e9), setQuota("no.such.key", 1)))
	checked := alterQuotasRequest(quotaOps(quotaEntity{"user", "u9"}, setQuota(mutation, 100)))
	checked.ValidateOnly = true
	r.query("only checked", 1, checked)
	r.query("v0", 0, alterQuotasRequest(quotaOps(quotaEntity{"user", "u10"}, setQuota(mutation, 100))))
	r.barrier()
	r.query("all quotas at the end", 1, describeQuotasRequest(false), sortedQuotas)
	r.removeAllQuotas()
}

// waitForQuotaChange waits until the broker acts on a change of quotas. It does so after it shows topics of the same moment.
func (r *run) waitForQuotaChange(change string) {
	r.newTopic("after-"+change, 1)
	r.newTopic("later-after-"+change, 1)
}

// removeAllQuotas removes every quota without recording that.
func (r *run) removeAllQuotas() {
	a, ok := r.requestUnrecorded(1, describeQuotasRequest(false)).(*kmsg.DescribeClientQuotasResponse)
	if !ok {
		return
	}
	var entries []kmsg.AlterClientQuotasRequestEntry
	for _, e := range a.Entries {
		var who quotaEntity
		for _, x := range e.Entity {
			name := null
			if x.Name != nil {
				name = *x.Name
			}
			who = append(who, x.Type, name)
		}
		x := quotaOps(who)
		for _, v := range e.Values {
			x.Ops = append(x.Ops, removeQuota(v.Key))
		}
		entries = append(entries, x)
	}
	r.requestUnrecorded(1, alterQuotasRequest(entries...))
}

// quotaPrecedence finds out which of several quotas holds for a client, by how long it has to wait: b/q-10 seconds after b bytes under a
// quota of q.
func quotaPrecedence(r *run) {
	const burst = 200000
	t := r.createTopic("t", 1)
	levels := []struct {
		name string
		who  func(user, client string) quotaEntity
	}{
		{"the default client id", func(_, _ string) quotaEntity { return quotaEntity{"client-id", null} }},
		{"the client id", func(_, c string) quotaEntity { return quotaEntity{"client-id", c} }},
		{"the default user", func(_, _ string) quotaEntity { return quotaEntity{"user", null} }},
		{"the default user with the default client id", func(_, _ string) quotaEntity { return quotaEntity{"user", null, "client-id", null} }},
		{"the default user with the client id", func(_, c string) quotaEntity { return quotaEntity{"user", null, "client-id", c} }},
		{"the user", func(u, _ string) quotaEntity { return quotaEntity{"user", u} }},
		{"the user with the default client id", func(u, _ string) quotaEntity { return quotaEntity{"user", u, "client-id", null} }},
		{"the user with the client id", func(u, c string) quotaEntity { return quotaEntity{"user", u, "client-id", c} }},
	}
	rate := func(level int) float64 { return math.Round(1000 * math.Pow(1.4, float64(level))) }
	users := []string{"alice", "bob", "carol", "nobody", "cluster-read", "cluster-write", "cluster-create", "cluster-delete"}
	r.createACLs(binding{kind: kmsg.ACLResourceTypeTopic, name: "*", principal: "User:*", op: kmsg.ACLOperationAll})
	for n, user := range users { // the first n+1 levels have a quota; each user and client id is new
		client := fmt.Sprintf("client-%d", n)
		var entries []kmsg.AlterClientQuotasRequestEntry
		for i := range n + 1 {
			entries = append(entries, quotaOps(levels[i].who(user, client), setQuota("producer_byte_rate", rate(i))))
		}
		r.requestUnrecorded(1, alterQuotasRequest(entries...))
		r.waitForQuotaChange(client)
		p := r.asUser(user)
		p.client = client
		a, ok := p.requestUnrecorded(9,
			produce(-1, t, 0, batchSpec{values: []string{string(make([]byte, burst))}}.bytes())).(*kmsg.ProduceResponse)
		p.close()
		holds := "none"
		if ok && a.ThrottleMillis > 0 {
			q := burst / (float64(a.ThrottleMillis)/1000 + 10)
			best := math.Inf(1)
			for i, l := range levels {
				if d := math.Abs(math.Log(q / rate(i))); d < best {
					best, holds = d, l.name
				}
			}
		}
		r.record(Step{Name: "quotas up to " + levels[n].name, API: "Produce", Version: 9, Answer: map[string]any{"holds": holds}})
		r.removeAllQuotas()
	}
	r.deleteACLs()
}

// throttling records what a client over its quota gets as throttle time, and whether its next request is answered after that time.
func throttling(r *run) {
	t := r.createTopic("t", 1)
	r.produceBatches(t, 0, batchSpec{values: []string{string(make([]byte, 30000))}})
	side := func(client string, key string, value float64) *run {
		r.requestUnrecorded(1, alterQuotasRequest(quotaOps(quotaEntity{"client-id", client}, setQuota(key, value))))
		r.waitForQuotaChange(client)
		s := r.secondConn()
		s.client = client
		return s
	}
	// recordThrottle records how long a client is to wait, and whether the next response on its connection came after that.
	// Each client has its own quota and connection, so their throttle times may overlap.
	var throttled sync.WaitGroup
	defer throttled.Wait()
	recordThrottle := func(step string, s *run, v int16, req kmsg.Request, throttle func(kmsg.Response) int32, more func(kmsg.Response) any) {
		began := time.Now()
		resp := s.requestUnrecorded(v, req)
		first := time.Since(began)
		if resp == nil {
			r.record(Step{Name: step, Answer: "closed or silent"})
			return
		}
		wait := time.Duration(throttle(resp)) * time.Millisecond
		began = time.Now()
		response := map[string]any{
			"told to wait, seconds":    seconds(wait),
			"answered before the wait": first < wait || wait == 0,
			"what the answer has":      more(resp),
		}
		r.record(Step{Name: step, API: kmsg.NameForKey(req.Key()), Version: v, Answer: response})
		throttled.Go(func() {
			defer func() {
				if e := recover(); e != nil { // as in play
					response["scenario stopped"] = fmt.Sprint(e)
				}
			}()
			s.requestUnrecorded(1, brokersOnly(1))
			response["the next answer comes after it"] = time.Since(began) > wait*8/10 && wait > 0
		})
	}
	written := func(resp kmsg.Response) any { return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode }
	produceThrottle := func(resp kmsg.Response) int32 { return resp.(*kmsg.ProduceResponse).ThrottleMillis }
	batch := batchSpec{values: []string{string(make([]byte, 26000))}}.bytes()
	recordThrottle("produces 26 kB at 2 kB a second", side("p1", "producer_byte_rate", 2000), 9, produce(-1, t, 0, batch), produceThrottle,
		written)
	recordThrottle("produces 26 kB at 100 kB a second", side("p2", "producer_byte_rate", 100000), 9, produce(-1, t, 0, batch),
		produceThrottle, written)
	fetched := func(resp kmsg.Response) any {
		return len(resp.(*kmsg.FetchResponse).Topics) > 0 && len(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches) > 0
	}
	fetchThrottle := func(resp kmsg.Response) int32 { return resp.(*kmsg.FetchResponse).ThrottleMillis }
	f := side("f1", "consumer_byte_rate", 2300)
	recordThrottle("fetches 30 kB at 2.3 kB a second", f, 11, fetch(t, 0), fetchThrottle, fetched)
	q := side("r1", "request_percentage", 0.00001)
	q.requestUnrecorded(4, metadataOf())
	q.close()
	recordThrottle("asks for brokers under a quota of time", q, 4, metadataOf(),
		func(resp kmsg.Response) int32 { return resp.(*kmsg.MetadataResponse).ThrottleMillis },
		func(resp kmsg.Response) any { return len(resp.(*kmsg.MetadataResponse).Brokers) })
	createResult := func(resp kmsg.Response) any {
		n := map[string]int{}
		for _, x := range resp.(*kmsg.CreateTopicsResponse).Topics {
			n[fmt.Sprint("error ", x.ErrorCode)]++
		}
		return n
	}
	createThrottle := func(resp kmsg.Response) int32 { return resp.(*kmsg.CreateTopicsResponse).ThrottleMillis }
	topics := func(suffix string, n int, partitions int32) *kmsg.CreateTopicsRequest {
		req := createTopics()
		for i := range n {
			req.Topics = append(req.Topics, topicCreation(r.topic(fmt.Sprint(suffix, i)), partitions))
		}
		return req
	}
	c := side("c1", "controller_mutation_rate", 1)
	recordThrottle("creates a topic of 15 partitions at one a second", c, 7, topics("a", 1, 15), createThrottle, createResult)
	d := side("c2", "controller_mutation_rate", 1)
	d.requestUnrecorded(7, topics("b", 1, 17))
	d.close()
	recordThrottle("creates another while over the quota, v7", d, 7, topics("c", 1, 1), createThrottle, createResult)
	e := side("c3", "controller_mutation_rate", 1)
	e.requestUnrecorded(5, topics("d", 1, 17))
	e.close()
	recordThrottle("creates another while over the quota, v5", e, 5, topics("e", 1, 1), createThrottle, createResult)
	throttled.Wait()
	r.removeAllQuotas()
}

// seconds puts a wait between two powers of two, because the exact time depends on the moment.
func seconds(d time.Duration) string {
	if d == 0 {
		return "0"
	}
	for n := 1; ; n *= 2 {
		if d <= time.Duration(n)*time.Second {
			return fmt.Sprintf("%d to %d", n/2, n)
		}
	}
}
