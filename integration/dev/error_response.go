package dev

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// injectError makes a request fail as the rule says. It removes from q what must not be applied, and returns the function that adds the
// errors to the response. If forward is false, nothing is left for the node and edit applies to an empty response.
func injectError(q *request, r *rule) (edit func(kmsg.Response), forward bool) {
	if followsEffect(r.err) || r.err == kerr.UnstableOffsetCommit {
		return func(resp kmsg.Response) { overwriteErrors(q, resp, r) }, true
	}
	perItem := slices.Contains(errorCodes[q.key()].item, r.err)
	switch {
	case q.key() == kmsg.AddPartitionsToTxn:
		return failAddPartitions(q, r), false
	case q.key() == kmsg.OffsetFetch, len(errorCodes[q.key()].item) == 0:
		return func(resp kmsg.Response) { failRequest(q, resp, r.err) }, false
	}
	removed := removeItems(q, func(i item) bool { return !perItem || r.selects(i) })
	if fetch, ok := q.body.(*kmsg.FetchRequest); ok {
		fetch.MaxWaitMillis = 0 // Kafka does not park a fetch that has an error
	}
	forward = q.key() == kmsg.Metadata || len(elements(q.fields(), "Topics")) > 0
	return func(resp kmsg.Response) { addErrors(resp, removed, r.err) }, forward
}

// failAddPartitions adds no partition. An error about a topic is reported only for the selected partitions.
func failAddPartitions(q *request, r *rule) (edit func(kmsg.Response)) {
	aboutTopic := r.err == kerr.TopicAuthorizationFailed || r.err == kerr.UnknownTopicOrPartition
	failed := removeItems(q, func(i item) bool { return !aboutTopic || r.selects(i) })
	others := removeItems(q, func(item) bool { return true })
	return func(resp kmsg.Response) {
		addErrors(resp, failed, r.err)
		addErrors(resp, others, kerr.OperationNotAttempted)
	}
}

// removedTopic is a topic of a request, and those of its partitions that were removed. There are none in an API without partitions.
type removedTopic struct {
	topic      reflect.Value
	partitions []int32
}

// removeItems removes the selected partitions from a request, and the topics that this leaves empty.
func removeItems(q *request, selected func(item) bool) (removed []removedTopic) {
	topics := q.fields().FieldByName("Topics")
	keptTopics := reflect.MakeSlice(topics.Type(), 0, topics.Len())
	for _, t := range elements(q.fields(), "Topics") {
		name, partitions := q.nameOf(t), t.FieldByName("Partitions")
		if !partitions.IsValid() {
			if selected(item{name, noPartition}) {
				removed = append(removed, removedTopic{topic: t})
			} else {
				keptTopics = reflect.Append(keptTopics, t)
			}
			continue
		}
		gone, kept := removedTopic{topic: t}, reflect.MakeSlice(partitions.Type(), 0, partitions.Len())
		for _, p := range elements(t, "Partitions") {
			if selected(item{name, partitionOf(p)}) {
				gone.partitions = append(gone.partitions, partitionOf(p))
			} else {
				kept = reflect.Append(kept, p)
			}
		}
		if len(gone.partitions) > 0 {
			removed = append(removed, gone)
		}
		if partitions.Set(kept); kept.Len() > 0 {
			keptTopics = reflect.Append(keptTopics, t)
		}
	}
	topics.Set(keptTopics)
	return removed
}

// addErrors adds an entry with an error to a response for everything that removeItems took from its request.
func addErrors(resp kmsg.Response, removed []removedTopic, e *kerr.Error) {
	fields := reflect.ValueOf(resp).Elem()
	for _, gone := range removed {
		topic := topicEntry(fields, gone.topic)
		if len(gone.partitions) == 0 {
			setError(topic, e)
		}
		for _, number := range gone.partitions {
			p := appendDefault(topic.FieldByName("Partitions"))
			p.FieldByName("Partition").SetInt(int64(number))
			setError(p, e)
		}
	}
}

// topicEntry returns the entry of a response for a topic of its request, and adds it if necessary.
func topicEntry(resp, requested reflect.Value) reflect.Value {
	id := requested.FieldByName("TopicID")
	for _, t := range elements(resp, "Topics") {
		if text(t, "Topic") == text(requested, "Topic") && (!id.IsValid() || id.IsZero() || id.Equal(t.FieldByName("TopicID"))) {
			return t
		}
	}
	t := appendDefault(resp.FieldByName("Topics"))
	t.FieldByName("Topic").Set(requested.FieldByName("Topic"))
	if id.IsValid() {
		t.FieldByName("TopicID").Set(id)
	}
	return t
}

// appendDefault appends an element with the protocol's default values to a slice, and returns it.
func appendDefault(slice reflect.Value) reflect.Value {
	element := reflect.New(slice.Type().Elem())
	element.Interface().(interface{ Default() }).Default()
	slice.Set(reflect.Append(slice, element.Elem()))
	return slice.Index(slice.Len() - 1)
}

// unknownOnError are the fields that Kafka sets to -1 beside an error code.
var unknownOnError = []string{
	"BaseOffset", "HighWatermark", "LowWatermark", "Offset", "EndOffset", "Timestamp", "ProducerID", "ProducerEpoch", "NodeID", "Port",
}

// setError sets the error code of a response, or of one of its entries.
func setError(v reflect.Value, e *kerr.Error) {
	v.FieldByName("ErrorCode").SetInt(int64(e.Code))
	for _, name := range unknownOnError {
		if f := v.FieldByName(name); f.IsValid() {
			f.SetInt(-1)
		}
	}
	if f := v.FieldByName("RecordBatches"); f.IsValid() {
		f.SetBytes([]byte{}) // some clients cannot parse null
	}
}

// overwriteErrors replaces the success of the selected items in a node's response.
func overwriteErrors(q *request, resp kmsg.Response, r *rule) {
	overwrite := func(entry reflect.Value, i item) {
		if r.selects(i) && entry.FieldByName("ErrorCode").IsZero() {
			setError(entry, r.err)
		}
	}
	fields := reflect.ValueOf(resp).Elem()
	topics := elements(fields, "Topics")
	for _, g := range elements(fields, "Groups") { // OffsetFetch
		if r.Group == "" || r.Group == text(g, "Group") {
			topics = append(topics, elements(g, "Topics")...)
		}
	}
	for _, t := range topics {
		if !t.FieldByName("Partitions").IsValid() {
			overwrite(t, item{q.nameOf(t), noPartition})
		}
		for _, p := range elements(t, "Partitions") {
			overwrite(p, item{q.nameOf(t), partitionOf(p)})
		}
	}
}

// failRequest fills in the response of an API whose errors are not per topic.
func failRequest(q *request, resp kmsg.Response, e *kerr.Error) {
	setError(reflect.ValueOf(resp).Elem(), e)
	switch resp := resp.(type) {
	case *kmsg.JoinGroupResponse:
		resp.MemberID = q.memberID()
	case *kmsg.FindCoordinatorResponse:
		for _, key := range q.body.(*kmsg.FindCoordinatorRequest).CoordinatorKeys {
			resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1, ErrorCode: e.Code})
		}
	case *kmsg.OffsetFetchResponse:
		for _, g := range q.body.(*kmsg.OffsetFetchRequest).Groups {
			resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: e.Code})
		}
	}
}
