package dialect

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
)

// partitionErrorCode replaces every partition error, since a follower retries them all alike.
const partitionErrorCode = -1 // UNKNOWN_SERVER_ERROR

// DeliverFetch returns the response to req as a follower would receive it, by encoding and decoding it. It replaces the handler and
// connection in the simulation and in replica tests. It releases the spans of res.
func DeliverFetch(req *kmsg.FetchRequest, res *partition.FetchResult) (*kmsg.FetchResponse, error) {
	defer res.Release()
	sequence, err := FetchSequence(&req.UnknownTags)
	if err != nil {
		return nil, err
	}
	a := FetchResponse{Version: req.Version, SessionID: res.SessionID, Follower: true, Sequence: sequence, Held: res.Held}
	for i := range res.Answers {
		code := int16(0)
		if res.Answers[i].Err != nil {
			code = partitionErrorCode
		}
		a.Partitions = append(a.Partitions, NewFetchPart(&res.Answers[i], code))
	}
	b, err := a.encodeWithRecords()
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	return resp, resp.ReadFrom(b)
}

// encodeWithRecords encodes the response with its records inline.
func (a *FetchResponse) encodeWithRecords() ([]byte, error) {
	b, cuts := a.Encode()
	total := len(b)
	for i := range a.Partitions {
		total += int(a.Partitions[i].Bytes)
	}
	out := make([]byte, 0, total)
	from := 0
	for _, c := range cuts {
		out = append(out, b[from:c.At]...)
		from = c.At
		for _, s := range c.Spans {
			if s.Len == 0 {
				continue
			}
			at := len(out)
			out = out[:at+int(s.Len)]
			if _, err := s.Src.ReadAt(out[at:], s.Off); err != nil {
				return nil, err
			}
		}
	}
	return append(out, b[from:]...), nil
}
