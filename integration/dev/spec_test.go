package dev

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var testAPIs = append(slices.Collect(maps.Keys(errorCodes)), kmsg.ApiVersions, kmsg.DeleteTopics, kmsg.DescribeGroups)

func parse(body string) (*rule, error) {
	var s Spec
	if err := decodeBody(strings.NewReader(body), &s); err != nil {
		return nil, err
	}
	return compile(s, testAPIs)
}

var invalidSpecs = map[string]string{
	``:                                  "not a JSON object",
	`[]`:                                "not a JSON object",
	`{"action":"close"} {}`:             "not a JSON object",
	`{}`:                                "action is missing: use one of close, delay, drop-response, error, expire-member",
	`{"action":"explode"}`:              `unknown action "explode": use one of close,`,
	`{"action":"close","topics":"a"}`:   `unknown field "topics": use one of action, error, delay, api, topic,`,
	`{"action":"close","nth":"2"}`:      "field nth must be of type int, not string",
	`{"action":"close","api":"Send"}`:   `unknown api "Send": use one of AddOffsetsToTxn,`,
	`{"action":"close","count":-1}`:     "must not be negative",
	`{"action":"close","delay":"1s"}`:   "takes no delay",
	`{"action":"close","error":"X"}`:    "takes no error",
	`{"action":"delay"}`:                "needs a delay",
	`{"action":"delay","delay":"500"}`:  "not a positive duration",
	`{"action":"error","error":"X"}`:    "needs one of these as api: AddOffsetsToTxn,",
	`{"action":"error","api":"Fetch"}`:  "Fetch error is missing: use one of CORRUPT_MESSAGE,",
	`{"action":"rebalance"}`:            "needs a group",
	`{"action":"fence-producer"}`:       "needs a transactionalId",
	`{"action":"kill-leader"}`:          "needs a topic",
	`{"action":"pause-coordinator"}`:    "needs a group",
	`{"action":"close","duration":"0"}`: "not a positive duration",

	`{"action":"error","api":"Produce","error":"REBALANCE_IN_PROGRESS"}`: `unknown Produce error "REBALANCE_IN_PROGRESS": use one of CORRUPT`,
	`{"action":"close","api":"Produce","group":"g"}`:                     "cannot be matched by group: use clientId, topic, partition",
	`{"action":"close","api":"Metadata","partition":0}`:                  "cannot be matched by partition",
	`{"action":"rebalance","group":"g","count":2}`:                       "happens once, immediately",
	`{"action":"rebalance","group":"g","topic":"t"}`:                     "takes no topic without an api",
}

func TestInvalidSpecsAreRejectedWithTheChoices(t *testing.T) {
	for body, want := range invalidSpecs {
		_, err := parse(body)
		require.ErrorContains(t, err, want, body)
	}
}

func TestSpecDefaults(t *testing.T) {
	r, err := parse(`{"action":"error","api":"initproducerid","error":"not_coordinator"}`)
	require.NoError(t, err)
	require.Equal(t, Spec{Action: "error", API: "InitProducerID", Error: "NOT_COORDINATOR", Count: 1}, r.Spec)

	r, err = parse(`{"action":"close","duration":"2s"}`)
	require.NoError(t, err)
	f := &fault{rule: r, attempts: 100}
	require.True(t, f.armed(f.added.Add(time.Second)))
	require.False(t, f.armed(f.added.Add(2*time.Second)))

	r, err = parse(`{"action":"kill-leader","topic":"t","duration":"2s"}`)
	require.NoError(t, err)
	require.Equal(t, []any{int32(0), 1, 2 * time.Second, true}, []any{*r.Partition, r.Count, r.downtime, r.immediate()})
}

func TestLeaderActionMatchesAnAPIWithoutPartitions(t *testing.T) {
	r, err := parse(`{"action":"kill-leader","topic":"a","api":"Metadata"}`)
	require.NoError(t, err)
	require.True(t, r.matches(sampleRequest(kmsg.Metadata, 9)))
}

func TestChaosSpecsAreValid(t *testing.T) {
	for _, s := range chaosSpecs {
		r, err := compile(s, testAPIs)
		require.NoError(t, err)
		require.True(t, r.err == nil || r.err.Retriable, s.Error)
	}
}

func FuzzSpec(f *testing.F) {
	for body := range invalidSpecs {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		if r, err := parse(body); err == nil {
			require.True(t, r.Count > 0 || r.window > 0, "every fault ends")
		}
	})
}
