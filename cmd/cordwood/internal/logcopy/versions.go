package logcopy

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The first versions of Fetch in some releases of Kafka.
const (
	fetchOfKafka23 = 11
	fetchOfKafka31 = 13 // it names topics by id
)

// ErrNoQuotaAPI means that a source cannot list its quotas.
var ErrNoQuotaAPI = errors.New("the source is older than Kafka 2.6 and cannot list its quotas")

// Versions holds the highest version of each API that a cluster supports.
type Versions map[kmsg.Key]int16

// Supports reports whether the cluster has an API.
func (v Versions) Supports(key kmsg.Key) bool {
	_, ok := v[key]
	return ok
}

// BeforeKafka23 reports whether the cluster lacks what a mirror needs to notice divergence.
func (v Versions) BeforeKafka23() bool { return v[kmsg.Fetch] < fetchOfKafka23 }

// BeforeKafka31 reports whether the cluster fetches by topic name, and counts delete.retention.ms from the modification time of a segment
// (KIP-534). A tombstone or transaction marker may then vanish in the first compaction that reaches it.
func (v Versions) BeforeKafka31() bool { return v[kmsg.Fetch] < fetchOfKafka31 }

// Versions returns the APIs of one broker, which stands for the cluster.
func (c *Conn) Versions(ctx context.Context) (Versions, error) {
	versions := Versions{}
	return versions, c.Retry(ctx, func(ctx context.Context) error {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "cordwood", "mirror"
		resp, err := req.RequestWith(ctx, c)
		if err != nil {
			return err
		}
		for _, api := range resp.ApiKeys {
			versions[kmsg.Key(api.ApiKey)] = api.MaxVersion
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// sendFetch sends a Fetch request. A broker with an inter.broker.protocol.version below 2.8 has no topic ids, although it advertises the
// versions that require them.
func sendFetch(ctx context.Context, to kmsg.Requestor, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	if !slices.ContainsFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == [16]byte{} }) {
		return req.RequestWith(ctx, to)
	}
	resp, err := to.Request(ctx, fetchByName{req})
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.FetchResponse), nil
}

// fetchByName is a Fetch request in a version without topic ids.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return fetchOfKafka31 - 1 }

// Timeout and SetTimeout implement kmsg.TimeoutRequest, so that kgo allows for the wait.
func (f fetchByName) Timeout() int32          { return f.MaxWaitMillis }
func (f fetchByName) SetTimeout(millis int32) { f.MaxWaitMillis = millis }
