//go:build integration

package loops

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

const deadLetterConfig = "errors.deadletterqueue.group.enable=true"

// queueWorker is a member of a share group that fetches only when it is told to.
type queueWorker struct {
	*kgo.Client
	t *testing.T
}

func newQueueWorker(t *testing.T, e *e2e.Endpoint, group, topic, id string, fetch int32) queueWorker {
	return queueWorker{e.ManualClient(kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.ClientID(id), kgo.ShareMaxRecords(fetch),
		kgo.ShareMaxRecordsStrict()), t}
}

// take polls once, and requires these values. The next poll accepts those that are not acknowledged otherwise.
func (w queueWorker) take(want ...string) []*kgo.Record {
	w.t.Helper()
	fetches := w.PollFetches(e2e.Context(w.t, e2e.LongWait))
	require.NoError(w.t, fetches.Err())
	var got []string
	fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	require.Equal(w.t, want, got)
	return fetches.Records()
}

func (w queueWorker) acknowledge(status kgo.AckStatus, records ...*kgo.Record) {
	w.t.Helper()
	w.MarkAcks(status, records...)
	require.NoError(w.t, w.FlushAcks(e2e.Context(w.t, e2e.LongWait)))
}

func describeQueue(e *e2e.Endpoint, group string) client.Group {
	var view struct{ Groups []client.Group }
	e.CLIf("group describe %s -o json --timeout 1m", group).RequireExit(0).DecodeJSON(&view)
	return view.Groups[0]
}

// drainQueue consumes all that a share group still delivers, and returns the values, sorted.
func drainQueue(e *e2e.Endpoint, group, topic string) []string {
	out := e.CLIf("consume %s --share-group %s -e --timeout 1m", topic, group).RequireExit(0).Stdout
	return slices.Sorted(slices.Values(strings.Fields(out)))
}

func awaitEmptyQueue(t *testing.T, e *e2e.Endpoint, group string) {
	t.Helper()
	e2e.AwaitEqual(t, "Empty", func() string { return describeQueue(e, group).State })
}

// allowShortLocks lowers the cluster's bounds on locks and sessions.
func allowShortLocks(e *e2e.Endpoint) {
	bound := fmt.Sprint(time.Second.Milliseconds())
	e.CLI("cluster", "config", "group.share.min.record.lock.duration.ms="+bound, "group.share.min.session.timeout.ms="+bound).RequireExit(0)
}
