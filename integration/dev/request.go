package dev

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport"
)

// Names of the match fields of a Spec.
const (
	fieldTopic           = "topic"
	fieldPartition       = "partition"
	fieldGroup           = "group"
	fieldTransactionalID = "transactionalId"
	fieldClientID        = "clientId"
)

// Types of coordinator keys.
const (
	groupKey       int8 = 0
	transactionKey int8 = 1
)

// noPartition is the partition of an item that names a whole topic.
const noPartition = -1

// request is a client's decoded request. kmsg uses the same field names in every API, so reflection finds what a request refers to.
type request struct {
	body        kmsg.Request
	correlation int32
	clientID    *string
	topicName   func(id [16]byte) string // "" if unknown
}

// anyAPI is a transport.Table with everything that kmsg can decode. The node decides what is served.
type anyAPI struct{}

// Lookup implements transport.Table.
func (anyAPI) Lookup(key, version int16, _ bool) (kmsg.Request, transport.Action) {
	req := kmsg.RequestForKey(key)
	if req == nil || version < 0 || version > req.MaxVersion() {
		return nil, transport.Refuse
	}
	req.SetVersion(version)
	return req, transport.Serve
}

// decodeRequest decodes a frame without its size.
func decodeRequest(frame []byte, topicName func([16]byte) string) (*request, error) {
	r, err := transport.DecodeFrame(anyAPI{}, frame, false)
	if err != nil {
		return nil, err
	}
	return &request{body: r.Body, correlation: r.CorrelationID, clientID: r.ClientID, topicName: topicName}, nil
}

// encode returns the frame with its size.
func (q *request) encode() []byte {
	var opts []kmsg.RequestFormatterOpt
	if q.clientID != nil {
		opts = append(opts, kmsg.FormatterClientID(*q.clientID))
	}
	return kmsg.NewRequestFormatter(opts...).AppendRequest(nil, q.body, q.correlation)
}

func (q *request) key() kmsg.Key         { return kmsg.Key(q.body.Key()) }
func (q *request) fields() reflect.Value { return reflect.ValueOf(q.body).Elem() }

func (q *request) expectsResponse() bool {
	p, ok := q.body.(*kmsg.ProduceRequest)
	return !ok || p.Acks != 0
}

// text returns a field of type string or *string, or "" if the struct has none.
func text(v reflect.Value, field string) string {
	if f := reflect.Indirect(v.FieldByName(field)); f.Kind() == reflect.String {
		return f.String()
	}
	return ""
}

// elements returns the elements of a slice field, or none if the struct has no such field.
func elements(v reflect.Value, field string) (all []reflect.Value) {
	if f := v.FieldByName(field); f.Kind() == reflect.Slice {
		for i := range f.Len() {
			all = append(all, f.Index(i))
		}
	}
	return all
}

func (q *request) memberID() string { return text(q.fields(), "MemberID") }

func (q *request) groups() []string {
	if find, ok := q.body.(*kmsg.FindCoordinatorRequest); ok {
		return coordinatorKeys(find, groupKey)
	}
	groups := []string{groupOf(q.fields())}
	for _, g := range slices.Concat(elements(q.fields(), "Groups"), elements(q.fields(), "GroupIDs")) {
		if g.Kind() == reflect.String {
			groups = append(groups, g.String())
		} else {
			groups = append(groups, groupOf(g))
		}
	}
	return groups
}

// groupOf returns the group that a struct names. The APIs of share groups call it GroupID.
func groupOf(v reflect.Value) string { return text(v, "Group") + text(v, "GroupID") }

// transactionalID returns "" unless the request comes from a transactional producer.
func (q *request) transactionalID() string {
	return text(q.fields(), "TransactionalID") + text(q.fields(), "TransactionID") // no API has both
}

func (q *request) transactionalIDs() []string {
	if find, ok := q.body.(*kmsg.FindCoordinatorRequest); ok {
		return coordinatorKeys(find, transactionKey)
	}
	return []string{q.transactionalID()}
}

func coordinatorKeys(req *kmsg.FindCoordinatorRequest, keyType int8) []string {
	switch {
	case req.CoordinatorType != keyType:
		return nil
	case req.Version < 4:
		return []string{req.CoordinatorKey}
	}
	return req.CoordinatorKeys
}

// item is a topic or partition that a request names.
type item struct {
	topic     string
	partition int32
}

func (q *request) items() (all []item) {
	topics := slices.Concat(elements(q.fields(), "Topics"), elements(q.fields(), "TopicNames"))
	if q.key() == kmsg.OffsetFetch {
		for _, g := range elements(q.fields(), "Groups") {
			topics = append(topics, elements(g, "Topics")...)
		}
	}
	for _, t := range topics {
		name := q.nameOf(t)
		all = append(all, item{name, noPartition})
		if t.Kind() == reflect.Struct {
			for _, p := range elements(t, "Partitions") {
				all = append(all, item{name, partitionOf(p)})
			}
		}
	}
	return all
}

// nameOf returns the name of an element of a topic list. Newer versions of many APIs carry only the topic id.
func (q *request) nameOf(topic reflect.Value) string {
	if topic.Kind() == reflect.String {
		return topic.String()
	}
	if name, id := text(topic, "Topic"), topic.FieldByName("TopicID"); name != "" || !id.IsValid() {
		return name
	}
	return q.topicName(topic.FieldByName("TopicID").Interface().([16]byte))
}

// partitionOf returns the number of an element of a partition list.
func partitionOf(p reflect.Value) int32 {
	if p.Kind() == reflect.Struct {
		p = p.FieldByName("Partition")
	}
	if p.Kind() != reflect.Int32 {
		return noPartition
	}
	return int32(p.Int())
}

// matchFields returns the fields of a Spec that requests of an API can be matched by.
func matchFields(key kmsg.Key) []string {
	fields := []string{fieldClientID}
	t := reflect.TypeOf(key.Request()).Elem()
	has := func(t reflect.Type, names ...string) bool {
		return t.Kind() == reflect.Struct && slices.ContainsFunc(names, func(name string) bool { _, ok := t.FieldByName(name); return ok })
	}
	// A ConsumerGroupHeartbeat and a ShareFetch list their partitions only when something changes.
	if topics, ok := t.FieldByName("Topics"); ok && key != kmsg.ConsumerGroupHeartbeat && key != kmsg.ShareFetch {
		fields = append(fields, fieldTopic)
		if has(topics.Type.Elem(), "Partitions") {
			fields = append(fields, fieldPartition)
		}
	}
	if key == kmsg.FindCoordinator || has(t, "Group", "Groups", "GroupID", "GroupIDs") {
		fields = append(fields, fieldGroup)
	}
	if key == kmsg.FindCoordinator || has(t, "TransactionalID", "TransactionID") {
		fields = append(fields, fieldTransactionalID)
	}
	return fields
}

// matches reports whether a request satisfies the rule's match, and could show the effect of its action.
func (r *rule) matches(q *request) bool {
	switch {
	case r.API != "" && r.key != q.key(),
		r.spares != nil && r.spares(q),
		r.ClientID != "" && (q.clientID == nil || *q.clientID != r.ClientID),
		r.Group != "" && !slices.Contains(q.groups(), r.Group),
		r.TransactionalID != "" && !slices.Contains(q.transactionalIDs(), r.TransactionalID),
		(r.Topic != "" || r.Partition != nil) && !slices.ContainsFunc(q.items(), r.selects):
		return false
	case r.Action == actionDropResponse:
		return q.expectsResponse()
	case r.Action == actionError:
		return canReturn(q, r.err)
	}
	return true
}

func (r *rule) selects(i item) bool {
	return (r.Topic == "" || r.Topic == i.topic) && (r.Partition == nil || *r.Partition == i.partition)
}
