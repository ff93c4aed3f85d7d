package dev

import (
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"cordwood/transport/console"
)

const maxBodyBytes = 64 << 10

// FaultList is the response of GET and DELETE /v1/faults.
type FaultList struct {
	Faults []Fault `json:"faults"`
}

// advertisement is the body of PUT /v1/advertised.
type advertisement struct {
	Addresses []string `json:"addresses"` // by node
}

func (c *Cluster) handler() http.Handler {
	api := http.NewServeMux()
	api.HandleFunc("POST /v1/faults", c.handleAdd)
	api.HandleFunc("GET /v1/faults", c.handleFaults)
	api.HandleFunc("GET /v1/faults/{id}", c.handleFaults)
	api.HandleFunc("DELETE /v1/faults", c.handleFaults)
	api.HandleFunc("DELETE /v1/faults/{id}", c.handleFaults)
	api.HandleFunc("PUT /v1/advertised", c.handleAdvertise)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) { // nothing is served before the cluster is ready
		writeJSON(w, http.StatusOK, map[string]bool{"ready": true})
	})
	mux.Handle("/", requireToken(c.opt.Token, api))
	local, named := console.OnlyHere(mux), http.NewCrossOriginProtection().Handler(mux)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if slices.Contains(c.opt.APIHosts, (&url.URL{Host: r.Host}).Hostname()) {
			named.ServeHTTP(w, r)
		} else {
			local.ServeHTTP(w, r)
		}
	})
}

func requireToken(token string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if token != "" && subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+token)) != 1 {
			w.Header().Set("WWW-Authenticate", "Bearer")
			writeProblem(w, http.StatusUnauthorized, "no-login", errors.New("the token is missing or wrong: send Authorization: Bearer TOKEN"))
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (c *Cluster) handleAdd(w http.ResponseWriter, r *http.Request) {
	var s Spec
	var compiled *rule
	err := decodeBody(http.MaxBytesReader(w, r.Body, maxBodyBytes), &s)
	if err == nil {
		compiled, err = compile(s, c.served)
	}
	if err != nil {
		writeProblem(w, http.StatusBadRequest, "bad-request", err)
		return
	}
	f, err := c.add(r.Context(), compiled)
	if err != nil {
		writeProblem(w, http.StatusConflict, "refused", err)
		return
	}
	writeJSON(w, http.StatusCreated, c.faults.describe(f)[0])
}

// handleFaults shows or clears one fault or all. Clearing responds with the final counts.
func (c *Cluster) handleFaults(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("id")
	faults := c.faults.find(func(f *fault) bool { return f.id != 0 && (id == "" || id == strconv.Itoa(f.id)) })
	if id != "" && len(faults) == 0 {
		writeProblem(w, http.StatusNotFound, "unknown", fmt.Errorf("there is no fault %q", id))
		return
	}
	if r.Method == http.MethodDelete {
		if err := c.clear(r.Context(), faults); err != nil {
			writeProblem(w, http.StatusGatewayTimeout, "no-answer", fmt.Errorf("cleared, but the cluster has not recovered: %w", err))
			return
		}
	}
	if described := c.faults.describe(faults...); id == "" {
		writeJSON(w, http.StatusOK, FaultList{described})
	} else {
		writeJSON(w, http.StatusOK, described[0])
	}
}

func (c *Cluster) handleAdvertise(w http.ResponseWriter, r *http.Request) {
	var a advertisement
	err := decodeBody(http.MaxBytesReader(w, r.Body, maxBodyBytes), &a)
	if err == nil {
		err = c.directory.advertise(a.Addresses)
	}
	if err != nil {
		writeProblem(w, http.StatusBadRequest, "bad-request", err)
		return
	}
	writeJSON(w, http.StatusOK, a)
}

// decodeBody decodes one JSON object into a pointer to a struct, and rejects unknown fields.
func decodeBody(body io.Reader, into any) error {
	b, err := io.ReadAll(body)
	if err != nil {
		return fmt.Errorf("read the body: %w", err)
	}
	var given map[string]json.RawMessage
	if err := json.Unmarshal(b, &given); err != nil {
		return fmt.Errorf("the body is not a JSON object: %w", err)
	}
	var valid []string
	for f := range reflect.TypeOf(into).Elem().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		valid = append(valid, name)
	}
	for name := range given {
		if !slices.Contains(valid, name) {
			return unknown("field", name, valid)
		}
	}
	err = json.Unmarshal(b, into)
	if mismatch := (*json.UnmarshalTypeError)(nil); errors.As(err, &mismatch) {
		return fmt.Errorf("field %s must be of type %s, not %s", mismatch.Field, mismatch.Type, mismatch.Value)
	}
	return err
}

func writeProblem(w http.ResponseWriter, status int, problem string, err error) {
	writeJSON(w, status, console.Problem{Problem: problem, Message: err.Error()})
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // the client is gone
}
