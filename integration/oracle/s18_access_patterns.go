package main

import (
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() { accessScenarios["18-access-patterns"] = accessPatterns }

// accessPatterns shows which rule wins when several match.
func accessPatterns(r *run) {
	r.node()
	topic, read, write := kmsg.ACLResourceTypeTopic, kmsg.ACLOperationRead, kmsg.ACLOperationWrite
	t := r.createTopic("orders", 1)
	alice := r.asUser("alice")
	try := func(step string, bs ...binding) {
		r.createACLs(bs...)
		codes := map[string]any{}
		for name, q := range map[string]struct {
			v   int16
			req kmsg.Request
		}{
			"describe": {12, metadataOf(t.name)}, "read": {12, fetch(t, 0)}, "write": {9, produce(-1, t, 0, oneRecord.bytes())},
			"settings": {4, describeConfigsRequest(ofTopic, t.name, "retention.ms")},
		} {
			if resp := alice.requestUnrecorded(q.v, q.req); resp != nil {
				codes[name] = errorCodes(reflect.ValueOf(resp).Elem())["codes"]
			}
		}
		r.record(Step{Name: step, Answer: codes})
		r.deleteACLs()
	}
	one := func(op kmsg.ACLOperation) binding { return allowACL("alice", op, topic, t.name) }
	near := func(op kmsg.ACLOperation) binding {
		return allowACL("alice", op, topic, t.name[:len(t.name)-2]).prefixed()
	}
	everything := func(op kmsg.ACLOperation) binding { return allowACL("alice", op, topic, "*") }
	everyone := func(b binding) binding { b.principal = "User:*"; return b }
	at := func(b binding, host string) binding { b.host = host; return b }
	try("no rule")
	try("read", one(read))
	try("write", one(write))
	try("read by prefix", near(read))
	try("read by a prefix that is the whole name", one(read).prefixed())
	try("read by a prefix longer than the name", allowACL("alice", read, topic, t.name+"x").prefixed())
	try("read on every name", everything(read))
	try("read on the name in capitals", allowACL("alice", read, topic, strings.ToUpper(t.name)))
	try("read for everyone", everyone(one(read)))
	try("read, denied by prefix", one(read), near(read).denied())
	try("read by prefix, denied by name", near(read), one(read).denied())
	try("read by name, denied on every name", one(read), everything(read).denied())
	try("read for alice, denied for everyone", one(read), everyone(one(read)).denied())
	try("all, describe denied", one(kmsg.ACLOperationAll), one(kmsg.ACLOperationDescribe).denied())
	try("all, read denied", one(kmsg.ACLOperationAll), one(read).denied())
	try("read, all denied", one(read), one(kmsg.ACLOperationAll).denied())
	try("alter", one(kmsg.ACLOperationAlter))
	try("delete", one(kmsg.ACLOperationDelete))
	try("describe settings", one(kmsg.ACLOperationDescribeConfigs))
	try("alter settings", one(kmsg.ACLOperationAlterConfigs))
	try("read from this host", at(one(read), "127.0.0.1"))
	try("read from another host", at(one(read), "10.0.0.1"))
	try("read, denied from another host", one(read), at(one(read), "10.0.0.1").denied())
	try("read, denied from this host", one(read), at(one(read), "127.0.0.1").denied())
	try("read for another principal", allowACL("bob", read, topic, t.name))
	try("read for a group of principals of the same name", func() binding { b := one(read); b.principal = "Group:alice"; return b }())
}
