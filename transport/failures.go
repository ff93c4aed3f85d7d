package transport

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/internal/codec"
)

// failures counts the errors of a response, and returns their number by code. Most responses have none.
func (m *metrics) failures(key int16, r *Response) (found map[int16]int) {
	count := func(code int16) {
		if code == 0 {
			return
		}
		if found == nil {
			found = map[int16]int{}
		}
		found[code]++
	}
	for _, code := range r.Failed {
		count(code)
	}
	switch body := r.Body.(type) {
	case nil:
	case *kmsg.ProduceResponse: // the only one on a hot path
		for i := range body.Topics {
			for j := range body.Topics[i].Partitions {
				count(body.Topics[i].Partitions[j].ErrorCode)
			}
		}
	default:
		codec.EachError(body, count)
	}
	for code, n := range found {
		m.errors.WithLabelValues(kmsg.NameForKey(key), errorName(code)).Add(float64(n))
	}
	return found
}

// errorName is Kafka's name of an error; codes that Kafka does not know share one.
func errorName(code int16) string {
	if e := kerr.TypedErrorForCode(code); e != nil {
		return e.Message
	}
	return "unknown"
}
