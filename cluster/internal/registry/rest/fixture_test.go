package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/internal/registry"
	"cordwood/cluster/internal/registry/state"
	"cordwood/logstore/record"
)

// memoryTopic implements registry.Topic for any number of nodes.
type memoryTopic struct {
	mu        sync.Mutex
	info      registry.TopicInfo
	batches   [][]byte
	ends      []int64
	offline   bool
	loseNext  bool // the response to the next append
	maxLength int
}

func (m *memoryTopic) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *memoryTopic) end() int64 { return slices.Max(append([]int64{0}, m.ends...)) }

func (m *memoryTopic) length() (n int) {
	m.change(func() { n = len(m.batches) })
	return n
}

func (m *memoryTopic) Local() (info registry.TopicInfo) {
	m.change(func() { info = m.info })
	return info
}

func (m *memoryTopic) ConfirmAbsent(context.Context) error {
	if m.Local().Exists {
		return errors.New("it exists")
	}
	return nil
}

func (m *memoryTopic) HighWatermark(_ context.Context, t registry.TopicInfo) (int64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.offline || t.LeaderEpoch != m.info.LeaderEpoch {
		return 0, errors.New("no leader")
	}
	return m.end(), nil
}

func (m *memoryTopic) Fetch(_ context.Context, t registry.TopicInfo, offset int64) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t.LeaderEpoch != m.info.LeaderEpoch {
		return nil, errors.New("fenced")
	}
	first, _ := slices.BinarySearch(m.ends, offset+1)
	nextTwo := slices.Concat(m.batches[first:min(first+2, len(m.batches))]...)
	return nextTwo[:min(len(nextTwo), len(m.batches[first])+100)], nil // cuts the next batch off
}

func (m *memoryTopic) Append(_ context.Context, t registry.TopicInfo, end int64, batch []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.maxLength > 0 && len(batch) > m.maxLength:
		return registry.ErrTooLarge
	case end != m.end() || t.LeaderEpoch != m.info.LeaderEpoch:
		return registry.ErrNotAppended
	}
	m.append(batch)
	if m.loseNext {
		m.loseNext = false
		return errors.New("connection reset")
	}
	return nil
}

func (m *memoryTopic) append(batch []byte) {
	record.SetOffset(batch, m.end(), 0)
	h, _ := record.ParseHeader(batch)
	m.batches, m.ends = append(m.batches, batch), append(m.ends, h.EndOffset())
	m.info.Exists, m.info.History.TopicID = true, "topic"
}

// produce writes like another registry.
func (m *memoryTopic) produce(key, value string) {
	m.change(func() { m.append(record.NewBatch(0, record.NewRecord{Key: []byte(key), Value: []byte(value)})) })
}

func (m *memoryTopic) eachRecord(t testing.TB, visit func(offset int64, r state.Record)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, batch := range m.batches {
		h, err := record.ParseHeader(batch)
		require.NoError(t, err)
		var reader record.RecordReader
		require.NoError(t, reader.Reset(&h, batch))
		for reader.Next() {
			visit(reader.Record.Offset, state.Record{Key: reader.Record.Key, Value: reader.Record.Value})
		}
	}
}

// compact removes the records that a later one of their key supersedes, and the tombstones, as with delete.retention.ms=0.
func (m *memoryTopic) compact(t testing.TB) {
	m.mu.Lock()
	defer m.mu.Unlock()
	seen := map[string]bool{}
	for i, batch := range slices.Backward(m.batches) {
		h, err := record.ParseHeader(batch)
		require.NoError(t, err)
		var reader record.RecordReader
		require.NoError(t, reader.Reset(&h, batch))
		var keep []bool
		var keys []string
		for reader.Next() {
			keep, keys = append(keep, reader.Record.Value != nil), append(keys, string(reader.Record.Key))
		}
		for n, key := range slices.Backward(keys) {
			keep[n] = keep[n] && !seen[key]
			seen[key] = true
		}
		require.NoError(t, reader.Reset(&h, batch))
		m.batches[i], err = reader.Rewrite(nil, record.Rewriting{Keep: keep})
		require.NoError(t, err)
	}
}

// cutOff is a node's own access to a topic, which can be interrupted.
type cutOff struct {
	*memoryTopic
	unreachable atomic.Bool
	// beforeFetch, if set, runs before each fetch.
	beforeFetch func(offset int64)
}

func (c *cutOff) Fetch(ctx context.Context, t registry.TopicInfo, offset int64) ([]byte, error) {
	if c.unreachable.Load() {
		return nil, errors.New("unreachable")
	}
	if c.beforeFetch != nil {
		c.beforeFetch(offset)
	}
	return c.memoryTopic.Fetch(ctx, t, offset)
}

func (m *memoryTopic) Own(context.Context, registry.TopicInfo) error {
	m.change(func() { m.info.Exists, m.info.Owned, m.info.History.TopicID = true, true, "topic" })
	return nil
}

// testCaller may do what allowed lists, as "OPERATION topic". Without a list it may do anything.
type testCaller struct {
	allowed []string
	denied  []string // topics
	mu      sync.Mutex
	events  []string
}

func (c *testCaller) May(op kmsg.ACLOperation, topic string) bool {
	return c.allowed == nil || slices.Contains(c.allowed, op.String()+" "+topic)
}

func (c *testCaller) MayDescribe(topic string) bool { return c.May(toDescribe, topic) }

func (c *testCaller) DeniedDescribe(topic string) bool { return slices.Contains(c.denied, topic) }

func (c *testCaller) Audit(e Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, fmt.Sprint(e.Action, " ", e.Subject, " ", e.After, " ", e.Err != nil))
}

// node is one node's registry.
type node struct {
	t       testing.TB
	handler *Handler
	caller  *testCaller
	timeout time.Duration
}

func newNode(t testing.TB, topic registry.Topic) *node {
	r := registry.New(registry.Options{Topic: topic, Wall: time.Now, Logger: slog.New(slog.DiscardHandler)})
	var running sync.WaitGroup
	running.Go(func() { r.Run(t.Context()) })
	t.Cleanup(running.Wait)
	n := &node{t: t, caller: &testCaller{}, timeout: time.Minute}
	n.handler = New(Options{Registry: r, Hosts: []string{"example.com"},
		Authenticate: func(*http.Request) (Caller, int) { return n.caller, http.StatusOK }})
	return n
}

// response has the error code, or 200.
type response struct {
	code int
	body string
}

// call sends a request such as "GET /subjects".
func (n *node) call(request, body string) response {
	method, path, _ := strings.Cut(request, " ")
	ctx, cancel := context.WithTimeout(n.t.Context(), n.timeout)
	defer cancel()
	return n.send(httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body)))
}

func (n *node) send(r *http.Request) response {
	w := httptest.NewRecorder()
	n.handler.ServeHTTP(w, r)
	result := response{w.Code, strings.TrimSpace(w.Body.String())}
	if w.Code != http.StatusOK {
		var e registry.Error
		require.NoError(n.t, json.Unmarshal(w.Body.Bytes(), &e))
		require.Equal(n.t, w.Code, e.Status())
		result = response{e.Code, e.Message}
	}
	return result
}

func (n *node) ok(request, body, want string) {
	n.t.Helper()
	require.Equal(n.t, response{http.StatusOK, want}, n.call(request, body), request)
}

func (n *node) fails(request, body string, code int) string {
	n.t.Helper()
	got := n.call(request, body)
	require.Equal(n.t, code, got.code, "%s: %s", request, got.body)
	return got.body
}

func (n *node) schema(request, body string) (s schemaBody) {
	n.t.Helper()
	require.NoError(n.t, json.Unmarshal([]byte(n.fails(request, body, http.StatusOK)), &s))
	return s
}

func (n *node) register(subject, body string) int {
	n.t.Helper()
	return n.schema("POST /subjects/"+subject+"/versions", body).ID
}

// avro returns the body of a registration. more are further members.
func avro(text string, more ...string) string {
	return "{" + strings.Join(append(more, fmt.Sprintf(`"schema":%q`, text)), ",") + "}"
}

// fixed returns a schema that is incompatible with that of any other size.
func fixed(size int, more ...string) string {
	return avro(fmt.Sprintf(`{"type":"fixed","name":"F","size":%d}`, size), more...)
}

func withFields(fields string) string {
	return avro(`{"type":"record","name":"R","fields":[` + fields + `]}`)
}

const reservedPath = "/subjects/" + state.ReservedSubject + "/versions"
