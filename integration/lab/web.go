package lab

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"

	"cordwood/transport/console"
)

const (
	actionTimeout   = 15 * time.Second
	maxActionBytes  = 1 << 10
	shutdownTimeout = time.Second
)

// Serve serves the console with the lab in it until Close, and returns its address at once. It tries address first, and falls back to a
// free loopback port.
func (l *Lab) Serve(address string) (at string, err error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		if listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return "", err
		}
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/lab", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, l.State()) })
	mux.HandleFunc("POST /v1/lab", l.handleAction)
	mux.Handle("/v1/", l.nodeProxy())
	mux.HandleFunc("GET /js/place.js", func(w http.ResponseWriter, _ *http.Request) { // the pages show the lab only where there is one
		w.Header().Set("Content-Type", "text/javascript")
		_, _ = io.WriteString(w, "export const lab = true;\n")
	})
	mux.Handle("/", console.Pages())
	server := &http.Server{Handler: console.OnlyHere(mux), ReadHeaderTimeout: 5 * time.Second, ErrorLog: log.New(io.Discard, "", 0)}
	l.loops.Go(func() { _ = server.Serve(listener) }) // it ends with the server
	l.loops.Go(func() {
		<-l.running.Done()
		limited, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		if server.Shutdown(limited) != nil {
			_ = server.Close() // event streams never end by themselves
		}
	})
	return "http://" + listener.Addr().String(), nil
}

// actionRequest sets a node's state or the commit rule, or corrupts a record of a node.
type actionRequest struct {
	Node    int    `json:"node"`
	Make    string `json:"make"`
	Rule    string `json:"rule"`
	Corrupt bool   `json:"corrupt"`
}

func (l *Lab) handleAction(w http.ResponseWriter, r *http.Request) {
	var o actionRequest
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxActionBytes)).Decode(&o)
	ctx, cancel := context.WithTimeout(r.Context(), actionTimeout)
	defer cancel()
	switch {
	case err != nil:
	case o.Rule != "":
		err = l.Commit(ctx, o.Rule)
	case o.Corrupt:
		err = l.Corrupt(ctx, o.Node)
	default:
		err = l.Make(o.Node, o.Make)
	}
	if err != nil {
		writeJSON(w, http.StatusConflict, console.Problem{Problem: "refused", Message: err.Error()})
		return
	}
	writeJSON(w, http.StatusOK, l.State())
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // the browser is gone
}

// nodeProxy forwards API requests to a ready node, so that the page survives node failures.
func (l *Lab) nodeProxy() http.Handler {
	return &httputil.ReverseProxy{
		FlushInterval: -1, // events must not wait
		ErrorLog:      log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			to := &url.URL{Scheme: "http", Host: l.cluster.Nodes[0].HTTP}
			for _, n := range l.cluster.Answering() {
				if !l.isolated(n.ID) && n.Ready(r.In.Context()) {
					to.Host = n.HTTP
					break
				}
			}
			r.SetURL(to)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			if !errors.Is(err, context.Canceled) {
				writeJSON(w, http.StatusBadGateway, console.Problem{Problem: "no-answer", Message: "no node is reachable"})
			}
		},
	}
}
