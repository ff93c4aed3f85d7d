//go:build integration

// Package examples tests franz-go clients against faults. Run it with: cordwood dev --nodes 3 -- go test -tags integration
package examples

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// wrong puts a typical mistake into each example, which must then fail.
var wrong = os.Getenv("WRONG_CLIENT") != ""

var digits = strings.Split("0123456789", "")

// setUp returns a context with a deadline, and a new name for a topic, group or transactional id.
func setUp(t *testing.T) (context.Context, string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx, t.Name() + "-" + rand.Text()
}

func newClient(t *testing.T, topic string, opts ...kgo.Opt) *kgo.Client {
	seeds := kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...)
	c, err := kgo.NewClient(append(opts, seeds, kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation(),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.HeartbeatInterval(100*time.Millisecond))...)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func produce(ctx context.Context, t *testing.T, c *kgo.Client, values ...string) {
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, kgo.StringRecord(v))
	}
	require.NoError(t, c.ProduceSync(ctx, records...).FirstErr())
}

// readAll returns the values in a topic. It finds the end by appending a record.
func readAll(ctx context.Context, t *testing.T, topic string, opts ...kgo.Opt) (values []string) {
	c := newClient(t, topic, append(opts, kgo.ConsumeTopics(topic))...)
	produce(ctx, t, c, "end")
	for {
		for _, r := range c.PollFetches(ctx).Records() {
			if string(r.Value) == "end" {
				return values
			}
			values = append(values, string(r.Value))
		}
		require.NoError(t, ctx.Err())
	}
}

type fault map[string]any

// inject adds a fault until the test ends, and returns a function that tells how often it has fired.
func inject(t *testing.T, f fault) (fired func() int) {
	path := fmt.Sprintf("/%d", call(t, http.MethodPost, "", f).ID)
	t.Cleanup(func() { call(t, http.MethodDelete, path, nil) })
	return func() int { return call(t, http.MethodGet, path, nil).Fired }
}

func call(t *testing.T, method, path string, f fault) (state struct{ ID, Fired int }) {
	body, err := json.Marshal(f)
	require.NoError(t, err)
	req, err := http.NewRequest(method, os.Getenv("CORDWOOD_DEV_URL")+"/v1/faults"+path, bytes.NewReader(body))
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	body, err = io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Less(t, resp.StatusCode, 300, "%s", body)
	require.NoError(t, json.Unmarshal(body, &state))
	return state
}
