package console

import (
	"encoding/base64"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/transport/client"
)

// Written is the result of producing a record.
type Written struct {
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset"`
	Millis    float64   `json:"millis"` // until it was acknowledged
	Reached   []Reached `json:"reached"`
}

// Reached is when a replica was seen to have a record, in milliseconds since it was sent; -1: not yet.
type Reached struct {
	Name   string  `json:"name"`
	Memory float64 `json:"memory"`
	Disk   float64 `json:"disk"`
}

// NewRecord is a record to write.
type NewRecord struct {
	Key       *string           `json:"key"`
	Value     *string           `json:"value"`
	Base64    bool              `json:"base64"` // key and value are in base64
	Headers   map[string]string `json:"headers"`
	Partition *int32            `json:"partition"` // null: by the key
	Acks      string            `json:"acks"`      // all or 1
}

// Replication of a produced record is polled with exponential backoff.
const (
	traceTimeout = 800 * time.Millisecond
	tracePollMin = 2 * time.Millisecond
	tracePollMax = 50 * time.Millisecond
)

func serveProduce(q *apiRequest) (any, error) {
	var n NewRecord
	if err := q.decodeBody(&n); err != nil {
		return nil, err
	}
	acks, known := map[string]int16{"all": -1, "": -1, "1": 1}[n.Acks]
	if !known {
		return nil, badRequest("acks must be all or 1")
	}
	key, err := n.bytes(n.Key)
	if err != nil {
		return nil, err
	}
	value, err := n.bytes(n.Value)
	if err != nil {
		return nil, err
	}
	topic := q.param("topic")
	one := &kgo.Record{Topic: topic, Partition: -1, Key: key, Value: value, Timestamp: q.opt.Wall()}
	if n.Partition != nil {
		one.Partition = *n.Partition
	}
	for _, name := range slices.Sorted(maps.Keys(n.Headers)) {
		one.Headers = append(one.Headers, kgo.RecordHeader{Key: name, Value: []byte(n.Headers[name])})
	}
	began := time.Now()
	partition, offset, err := q.client.WriteOne(q, one, acks)
	if err != nil {
		return nil, err
	}
	return &Written{partition, offset, millisSince(began), q.traceReplication(topic, partition, offset, began)}, nil
}

func millisSince(t time.Time) float64 { return float64(time.Since(t).Microseconds()) / 1000 }

func (n *NewRecord) bytes(s *string) ([]byte, error) {
	switch {
	case s == nil:
		return nil, nil
	case !n.Base64:
		return []byte(*s), nil
	}
	b, err := base64.StdEncoding.DecodeString(*s)
	if err != nil {
		return nil, badRequest("key and value must be in base64: " + err.Error())
	}
	return b, nil
}

// traceReplication polls until every live replica has the record, or traceTimeout passes.
func (q *apiRequest) traceReplication(topic string, partition int32, offset int64, began time.Time) []Reached {
	out := []Reached{}
	pause := tracePollMin
	for deadline := time.Now().Add(traceTimeout); ; pause = min(2*pause, tracePollMax) {
		all, err := q.client.Safety(q, topic, partition, nil)
		if err != nil {
			return out
		}
		at, replicated := millisSince(began), true
		for i, c := range all[0].Replicas {
			if len(out) <= i {
				out = append(out, Reached{nodeName(c.ID), -1, -1})
			}
			r := &out[i]
			if r.Memory < 0 && c.CopyEnd() > offset {
				r.Memory = at
			}
			if r.Disk < 0 && min(c.Flushed, c.CopyEnd()) > offset {
				r.Disk = at
			}
			fetches := all[0].Facts.Copies[i].Alive && !all[0].Facts.Copies[i].Stuck
			replicated = replicated && (r.Memory >= 0 || !fetches)
		}
		if replicated || time.Now().After(deadline) || !client.Pause(q, pause) {
			return out
		}
	}
}
