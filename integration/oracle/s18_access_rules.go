package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() { accessScenarios["18-access-rules"] = accessRules }

// accessRules makes, lists and deletes access rules, with every filter and bad input.
func accessRules(r *run) {
	r.rule("Host").show = true
	topic, group, cluster := kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeCluster
	read := kmsg.ACLOperationRead
	settled := func(n int) { r.until("access rules", func() bool { return r.countACLs() == n }) }
	sortACLs := func(resp kmsg.Response) {
		switch a := resp.(type) {
		case *kmsg.DescribeACLsResponse:
			sortByName(a.Resources, func(x kmsg.DescribeACLsResponseResource) string {
				return fmt.Sprint(int(x.ResourceType), x.ResourceName, int(x.ResourcePatternType))
			})
			for i := range a.Resources {
				sortByName(a.Resources[i].ACLs, func(x kmsg.DescribeACLsResponseResourceACL) string {
					return fmt.Sprint(x.Principal, x.Host, int(x.Operation), int(x.PermissionType))
				})
			}
		case *kmsg.DeleteACLsResponse:
			for i := range a.Results {
				sortByName(a.Results[i].MatchingACLs, func(x kmsg.DeleteACLsResponseResultMatchingACL) string {
					return fmt.Sprint(int(x.ResourceType), x.ResourceName, int(x.ResourcePatternType), x.Principal, x.Host,
						int(x.Operation), int(x.PermissionType))
				})
			}
		}
	}
	create := func(step string, bs ...binding) { r.query(step, 3, createACLsRequest(bs...)) }
	alice := func(kind kmsg.ACLResourceType, name string) binding { return allowACL("alice", read, kind, name) }
	with := func(b binding, edit func(*binding)) binding { edit(&b); return b }
	a, b := r.topic("a"), r.topic("b")
	create("no rule")
	create("one rule", alice(topic, a))
	settled(1)
	create("the same rule again", alice(topic, a))
	create("the same rule twice in one request", alice(topic, b), alice(topic, b))
	settled(2)
	create("allow and deny", alice(topic, b).denied())
	create("a prefix", alice(topic, a).prefixed())
	create("a name that is no topic yet, with letters no topic has", alice(topic, "bad/name"))
	create("every name", alice(topic, "*"))
	create("every name as a prefix", alice(topic, "*").prefixed())
	create("a group, an id, a token and a user", alice(group, a),
		alice(kmsg.ACLResourceTypeTransactionalId, a), alice(kmsg.ACLResourceTypeDelegationToken, a),
		allowACL("alice", kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, "User:bob"))
	create("an operation that its resource does not know", allowACL("alice", kmsg.ACLOperationClusterAction, topic, a))
	create("the cluster", alice(cluster, "kafka-cluster"))
	create("the cluster under another name", alice(cluster, "other"))
	create("the cluster with every name", alice(cluster, "*"))
	create("the cluster as a prefix", alice(cluster, "kafka-cluster").prefixed())
	create("an empty name", alice(topic, ""))
	create("an unknown resource", alice(0, a))
	create("any resource", alice(1, a))
	create("resource 99", alice(99, a))
	create("an unknown operation", allowACL("alice", 0, topic, a))
	create("any operation", allowACL("alice", 1, topic, a))
	create("operation 99", allowACL("alice", 99, topic, a))
	create("an unknown verdict", with(alice(topic, a), func(b *binding) { b.permission = 99 }))
	create("any verdict", with(alice(topic, a), func(b *binding) { b.permission = 1 }))
	create("an unknown pattern", with(alice(topic, a), func(b *binding) { b.pattern = 99 }))
	create("any pattern", with(alice(topic, a), func(b *binding) { b.pattern = 1 }))
	create("a pattern that only filters have", with(alice(topic, a), func(b *binding) { b.pattern = 2 }))
	for _, p := range []string{"", "alice", "User:", ":alice", "user:alice", "Group:alice", "User:*", "User:a:b", "User:CN=x,O=y"} {
		create(fmt.Sprintf("principal %q", p), with(alice(topic, r.topic("p")), func(b *binding) { b.principal = p }))
	}
	for _, h := range []string{"127.0.0.1", "::1", "localhost", "10.0.0.0/8", "no host"} {
		create(fmt.Sprintf("host %q", h), with(alice(topic, r.topic("h")), func(b *binding) { b.host = h }))
	}
	empty := createACLsRequest(alice(topic, r.topic("h")))
	empty.Creations[0].Host = ""
	r.query("an empty host", 3, empty)
	create("a good and a bad rule", alice(topic, r.topic("good")), allowACL("alice", 0, topic, a))
	r.query("a new rule, v1", 1, createACLsRequest(alice(topic, r.topic("v1"))))
	r.query("a prefix, v1", 1, createACLsRequest(alice(topic, r.topic("v1")).prefixed()))
	r.barrier()
	r.query("all rules", 3, allACLs(), sortACLs)

	find := func(step string, edit func(*kmsg.DescribeACLsRequest)) {
		req := allACLs()
		edit(req)
		r.query(step, 3, req, sortACLs)
	}
	s := kmsg.StringPtr
	find("rules of topics", func(q *kmsg.DescribeACLsRequest) { q.ResourceType = topic })
	find("rules of one name", func(q *kmsg.DescribeACLsRequest) { q.ResourceType, q.ResourceName = topic, s(a) })
	find("literal rules of one name", func(q *kmsg.DescribeACLsRequest) {
		q.ResourceType, q.ResourceName, q.ResourcePatternType = topic, s(a), 3
	})
	find("prefixed rules of one name", func(q *kmsg.DescribeACLsRequest) {
		q.ResourceType, q.ResourceName, q.ResourcePatternType = topic, s(a), 4
	})
	find("rules that match a name", func(q *kmsg.DescribeACLsRequest) {
		q.ResourceType, q.ResourceName, q.ResourcePatternType = topic, s(a+"bc"), 2
	})
	find("rules that match without a name", func(q *kmsg.DescribeACLsRequest) { q.ResourcePatternType = 2 })
	find("rules of an empty name", func(q *kmsg.DescribeACLsRequest) { q.ResourceName = s("") })
	find("rules of a principal", func(q *kmsg.DescribeACLsRequest) { q.Principal = s("User:*") })
	find("rules of a principal without a kind", func(q *kmsg.DescribeACLsRequest) { q.Principal = s("alice") })
	find("rules of a host", func(q *kmsg.DescribeACLsRequest) { q.Host = s("127.0.0.1") })
	find("rules of an operation", func(q *kmsg.DescribeACLsRequest) { q.Operation = kmsg.ACLOperationCreateTokens })
	find("rules that deny", func(q *kmsg.DescribeACLsRequest) { q.PermissionType = deny })
	find("an unknown resource in a filter", func(q *kmsg.DescribeACLsRequest) { q.ResourceType = 0 })
	find("resource 99 in a filter", func(q *kmsg.DescribeACLsRequest) { q.ResourceType = 99 })
	find("an unknown pattern in a filter", func(q *kmsg.DescribeACLsRequest) { q.ResourcePatternType = 0 })
	find("an unknown operation in a filter", func(q *kmsg.DescribeACLsRequest) { q.Operation = 0 })
	find("an unknown verdict in a filter", func(q *kmsg.DescribeACLsRequest) { q.PermissionType = 0 })
	find("nothing matches", func(q *kmsg.DescribeACLsRequest) { q.Principal = s("User:missing") })

	remove := func(step string, edits ...func(*kmsg.DeleteACLsRequestFilter)) {
		req := kmsg.NewPtrDeleteACLsRequest()
		for _, edit := range edits {
			f := kmsg.NewDeleteACLsRequestFilter()
			f.ResourceType, f.ResourcePatternType, f.Operation, f.PermissionType = 1, 1, 1, 1
			edit(&f)
			req.Filters = append(req.Filters, f)
		}
		r.query(step, 3, req, sortACLs)
	}
	remove("deletes with no filter")
	remove("deletes with a filter that matches nothing", func(f *kmsg.DeleteACLsRequestFilter) { f.Principal = s("User:missing") })
	remove("deletes with a bad filter", func(f *kmsg.DeleteACLsRequestFilter) { f.Operation = 0 })
	remove("deletes with a bad and a good filter",
		func(f *kmsg.DeleteACLsRequestFilter) { f.ResourceType = 0 }, func(f *kmsg.DeleteACLsRequestFilter) { f.Host = s("127.0.0.1") })
	remove("deletes with two filters that match the same",
		func(f *kmsg.DeleteACLsRequestFilter) { f.ResourceName = s(b) }, func(f *kmsg.DeleteACLsRequestFilter) { f.ResourceName = s(b) })
	remove("deletes everything", func(*kmsg.DeleteACLsRequestFilter) {})
	settled(0)
	r.query("no rules are left", 3, allACLs())

	many := make([]binding, 1000)
	for i := range many {
		many[i] = alice(topic, r.topic(fmt.Sprintf("many-%d", i)))
	}
	counts := map[string]int{}
	if resp, ok := r.requestUnrecorded(3, createACLsRequest(many...)).(*kmsg.CreateACLsResponse); ok {
		for _, x := range resp.Results {
			counts[fmt.Sprint("error ", x.ErrorCode)]++
		}
	}
	r.record(Step{Name: "1,000 rules at once", API: "CreateACLs", Version: 3, Answer: counts})
	settled(1000)
	remove("deletes by a prefix of names, which filters do not have",
		func(f *kmsg.DeleteACLsRequestFilter) { f.ResourceName = s(r.topic("many-")) })
	r.deleteACLs()
}
