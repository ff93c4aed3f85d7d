package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/transport/client"
)

// Problem is the body of an error response.
type Problem struct {
	// Problem is the error code: unknown, no-rights, no-login, read-only, bad-request, no-answer, refused, unknown-host or busy.
	Problem string `json:"problem"`
	Message string `json:"message"`
}

// apiRequest is an HTTP request with its caller's session.
type apiRequest struct {
	context.Context
	*session
	httpRequest *http.Request
	searches    *searchLimits
	readable    bool // see chooseLogicalTypes
}

// badRequest is an error with HTTP status 400.
type badRequest string

func (e badRequest) Error() string { return string(e) }

// conflict is an error with HTTP status 409: the request is valid, but not in the cluster's present state.
type conflict string

func (e conflict) Error() string { return string(e) }

// param returns a path or query parameter.
func (q *apiRequest) param(name string) string {
	if v := q.httpRequest.PathValue(name); v != "" {
		return v
	}
	return q.httpRequest.URL.Query().Get(name)
}

// intParam parses a parameter in [lo, hi], or returns fallback if it is absent.
func (q *apiRequest) intParam(name string, fallback, lo, hi int64) (int64, error) {
	s := q.param(name)
	if s == "" {
		return fallback, nil
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < lo || n > hi {
		return 0, badRequest(fmt.Sprintf("%s=%s: must be a number from %d to %d", name, s, lo, hi))
	}
	return n, nil
}

// idsParam returns a list such as 1,2.
func (q *apiRequest) idsParam(name string) ([]int32, error) {
	out := []int32{}
	for _, s := range strings.FieldsFunc(q.param(name), func(r rune) bool { return r == ',' }) {
		n, err := strconv.ParseInt(s, 10, 32)
		if err != nil || n < 0 {
			return nil, badRequest(fmt.Sprintf("%s=%s: must be comma-separated numbers, such as 1,2", name, q.param(name)))
		}
		out = append(out, int32(n))
	}
	return out, nil
}

func (q *apiRequest) decodeBody(v any) error {
	if t := q.httpRequest.Header.Get("Content-Type"); !strings.HasPrefix(t, "application/json") {
		return badRequest("the body must be application/json")
	}
	d := json.NewDecoder(q.httpRequest.Body)
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return badRequest("invalid request body: " + err.Error())
	}
	return nil
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		writeProblem(w, http.StatusInternalServerError, "refused", err.Error())
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(b) // the browser disconnected
}

func writeProblem(w http.ResponseWriter, status int, problem, message string) {
	writeJSON(w, status, Problem{problem, message})
}

// writeError maps an error to its HTTP status and Problem.
func writeError(w http.ResponseWriter, err error) {
	var bad badRequest
	var tooLarge *http.MaxBytesError
	var invalid *client.OptionError
	var refused *client.RefusedError
	var state conflict
	var kafka *kerr.Error
	switch {
	case errors.As(err, &bad), errors.As(err, &tooLarge), errors.As(err, &invalid):
		writeProblem(w, http.StatusBadRequest, "bad-request", err.Error())
	case errors.Is(err, errTooManySessions):
		writeProblem(w, http.StatusServiceUnavailable, "busy", err.Error())
	case isDenied(err):
		writeProblem(w, http.StatusForbidden, "no-rights", err.Error())
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.BrokerIDNotRegistered), errors.Is(err, kerr.GroupIDNotFound):
		writeProblem(w, http.StatusNotFound, "unknown", err.Error())
	case errors.As(err, &refused), errors.As(err, &state), errors.As(err, &kafka) && !kafka.Retriable:
		writeProblem(w, http.StatusConflict, "refused", err.Error())
	case errors.Is(err, context.DeadlineExceeded):
		writeProblem(w, http.StatusGatewayTimeout, "no-answer", "the request to the cluster timed out")
	default:
		writeProblem(w, http.StatusBadGateway, "no-answer", "the request to the cluster failed: "+err.Error())
	}
}
