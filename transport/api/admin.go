package api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/metadata"
)

// maxAdminTimeout caps the timeout of an admin request.
const maxAdminTimeout = time.Minute

// operationsOmitted is the value of an AuthorizedOperations field that was not requested.
const operationsOmitted int32 = math.MinInt32

const maxPartitionsPerRequest = 10000

// timeout converts a request's timeout, capped at maxAdminTimeout.
func timeout(millis int32) time.Duration {
	return min(max(0, time.Duration(millis)*time.Millisecond), maxAdminTimeout)
}

// withTimeoutMillis bounds ctx by a request's timeout in milliseconds.
func withTimeoutMillis(ctx context.Context, millis int32) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, timeout(millis))
}

// requestID is the idempotency key of a request's commands: retries of the request take effect once.
func requestID(ctx context.Context) metadata.RequestID { return attemptOf(ctx).Request }

// propose appends a command and returns its result once this node's image has it. An error means that the whole command was
// rejected, or that it did not get through.
func (h *Handlers) propose(ctx context.Context, cmd metadata.Command) (metadata.Result, error) {
	res, err := h.Metadata.Propose(ctx, cmd)
	if err != nil {
		return res, attemptOf(ctx).recordError(err)
	}
	if res.Err != nil {
		return res, res.Err
	}
	if err := h.Metadata.WaitIndex(ctx, res.Index); err != nil {
		return res, fmt.Errorf("wait for metadata index %d: %w", res.Index, err)
	}
	return res, nil
}

// itemError is why one item of a command was rejected.
func itemError(res metadata.Result, i int) error {
	if i < len(res.Items) {
		return res.Items[i]
	}
	return errItemOutcomeUnknown
}

// errItemOutcomeUnknown is for a retry whose earlier attempt proposed only some items, the others being invalid or no-ops. The stored
// results cannot be matched to the request's items.
var errItemOutcomeUnknown = fmt.Errorf(
	"%w: the controller was lost, and the new controller does not know which parts of the request it accepted", metadata.ErrOutcomeUnknown)

// earlierResults returns the results of a request's n items if an earlier attempt was applied.
func earlierResults(ctx context.Context, img *metadata.Image, n int) (errs []error, done bool) {
	res, done := img.Answer(requestID(ctx))
	if !done {
		return nil, false
	}
	if res.Err == nil && len(res.Items) == n {
		return res.Items, true
	}
	return slices.Repeat([]error{cmp.Or(res.Err, errItemOutcomeUnknown)}, n), true
}

// apiError is an error with its own Kafka code and message, where no sentinel fits.
type apiError struct {
	kafka *kerr.Error
	msg   string
}

func apiErrorf(kafka *kerr.Error, format string, args ...any) error {
	return &apiError{kafka, fmt.Sprintf(format, args...)}
}

func (r *apiError) Error() string { return r.msg }

// Unwrap lets code find Kafka's error.
func (r *apiError) Unwrap() error { return r.kafka }

// messageOrEmpty is message for fields in which Kafka never sends null.
func messageOrEmpty(err error) *string {
	if m := message(err); m != nil {
		return m
	}
	none := ""
	return &none
}

// registeredBrokers counts the nodes of the cluster, including those that are down. A topic created while one of them restarts
// gets replicas on all. A node that is being decommissioned does not count.
func registeredBrokers(img *metadata.Image) int { return img.PlaceableBrokers() }
