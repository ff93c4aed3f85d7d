package client

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// scriptedConn discards requests, and responds with fixed bytes.
type scriptedConn struct {
	net.Conn
	responses io.Reader
}

func (c scriptedConn) Write(p []byte) (int, error) { return len(p), nil }
func (c scriptedConn) Read(p []byte) (int, error)  { return c.responses.Read(p) }

// watchResults sends Produce requests with the correlation ids 1 (version 8) and 3 (version 13), and another request between them.
func watchResults(t *testing.T, responses []byte) (results []string) {
	conn := &produceWatchConn{Conn: scriptedConn{responses: iotest.HalfReader(bytes.NewReader(responses))}, versions: map[int32]int16{},
		report: func(partition int32, code int16, message *string) {
			results = append(results, fmt.Sprint(partition, " ", code, " ", message != nil))
		}}
	for i, req := range []kmsg.Request{&kmsg.ProduceRequest{Version: 8}, &kmsg.MetadataRequest{}, &kmsg.ProduceRequest{Version: 13}} {
		_, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, int32(i+1)))
		require.NoError(t, err)
	}
	passed, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Equal(t, string(responses), string(passed))
	return results
}

func produceFrame(correlationID uint32, version int16, p kmsg.ProduceResponseTopicPartition) []byte {
	resp := kmsg.ProduceResponse{Version: version, Topics: []kmsg.ProduceResponseTopic{{Partitions: []kmsg.ProduceResponseTopicPartition{p}}}}
	body := binary.BigEndian.AppendUint32(nil, correlationID)
	if resp.IsFlexible() {
		body = append(body, 0)
	}
	body = resp.AppendTo(body)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

var watchedResponses = slices.Concat(
	produceFrame(1, 8, kmsg.ProduceResponseTopicPartition{Partition: 4}),
	produceFrame(2, 8, kmsg.ProduceResponseTopicPartition{Partition: 5}),
	produceFrame(3, 13, kmsg.ProduceResponseTopicPartition{Partition: 6, ErrorCode: 19, ErrorMessage: new("too few")}),
)

func TestWatchesOnlyProduceResponses(t *testing.T) {
	require.Equal(t, []string{"4 0 false", "6 19 true"}, watchResults(t, watchedResponses))
}

func FuzzProduceWatch(f *testing.F) {
	f.Add(watchedResponses)
	f.Fuzz(func(t *testing.T, responses []byte) { watchResults(t, responses) })
}
