package console

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/transport/client"
)

// quiet is a meter that has measured nothing.
type quiet struct{ Meter }

func (quiet) Watch() func() { return func() {} }
func (quiet) Consoles() map[int32]string {
	return map[int32]string{1: "http://n1:8080", 2: "https://n2:8080"}
}

// console returns one without a cluster behind it.
func newTest(t *testing.T, change func(*Options)) *httptest.Server {
	t.Helper()
	opt := Options{
		Node: 1, Version: "v1", Hosts: func() []string { return []string{"kafka.example.net"} },
		Who:      func(*http.Request) (Caller, int) { return Caller{}, http.StatusOK },
		Client:   func(Caller) (*client.Client, error) { return nil, errTooManySessions },
		Metadata: func() uint64 { return 1 }, Meter: quiet{}, Events: func() []Event { return nil },
		Read: func(Caller, string) {}, Logger: slog.New(slog.DiscardHandler),
	}
	if change != nil {
		change(&opt)
	}
	c := New(opt)
	s := httptest.NewServer(c)
	t.Cleanup(func() {
		c.Close()
		s.Close()
	})
	return s
}

func get1(t *testing.T, s *httptest.Server, path string, change func(*http.Request)) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+path, nil)
	require.NoError(t, err)
	if change != nil {
		change(r)
	}
	resp, err := s.Client().Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp, string(b)
}

func TestServesItsPagesAndLoadsNothingFromElsewhere(t *testing.T) {
	s := newTest(t, nil)
	resp, body := get1(t, s, "/", nil)
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.Contains(t, body, "Cordwood")
	require.Contains(t, resp.Header.Get("Content-Security-Policy"), "default-src 'self'")
	require.Contains(t, resp.Header.Get("Content-Security-Policy"), "connect-src 'self' http://n1:8080 https://n2:8080;")
	tag := resp.Header.Get("ETag")
	resp, _ = get1(t, s, "/topics.html", func(r *http.Request) { r.Header.Set("If-None-Match", tag) })
	require.Equal(t, http.StatusNotModified, resp.StatusCode)
}

func TestServesThePageOfEachReason(t *testing.T) {
	s := newTest(t, nil)
	for _, kind := range client.ReasonKinds() {
		page, _, _ := strings.Cut(client.Runbook(kind), "#")
		require.NotEmpty(t, page, kind)
		resp, body := get1(t, s, "/"+page, nil)
		require.Equal(t, http.StatusOK, resp.StatusCode, page)
		require.Contains(t, body, "# ")
	}
}

// TestRespondsOnlyToItsOwnNames: a page of somebody else can give its own name the address of this node.
func TestRespondsOnlyToItsOwnNames(t *testing.T) {
	s := newTest(t, nil)
	for host, want := range map[string]int{
		"localhost:8080": 200, "127.0.0.1": 200, "[::1]:8080": 200, "kafka.example.net:8080": 200, "KAFKA.example.net": 200,
		"evil.example": 421, "localhost.evil.example": 421, "kafka.example.net.evil": 421,
	} {
		resp, body := get1(t, s, "/", func(r *http.Request) { r.Host = host })
		require.Equal(t, want, resp.StatusCode, "%s: %s", host, body)
	}
}

func TestRefusesChangesWithoutALoginAndFromOtherPages(t *testing.T) {
	post := func(s *httptest.Server, change func(*http.Request)) (int, string) {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+"/v1/topics", strings.NewReader(`{"name":"a"}`))
		require.NoError(t, err)
		r.Header.Set("Content-Type", "application/json")
		if change != nil {
			change(r)
		}
		resp, err := s.Client().Do(r)
		require.NoError(t, err)
		defer resp.Body.Close()
		b, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(b)
	}
	status, body := post(newTest(t, nil), nil)
	require.Equal(t, 403, status)
	require.Contains(t, body, "read-only")
	open := newTest(t, func(o *Options) { o.Writable = true })
	status, _ = post(open, nil)
	require.Equal(t, 503, status, "it went on to the cluster")
	status, _ = post(open, func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") })
	require.Equal(t, 403, status)
}

func TestWithoutAuthenticationOnlyReadsAndSearchesAreAllowed(t *testing.T) {
	s := newTest(t, nil)
	for _, r := range routes {
		want := http.StatusForbidden
		if r.method == http.MethodGet || strings.HasSuffix(r.path, "/search") {
			want = http.StatusServiceUnavailable // it went on to the cluster
		}
		resp, body := get1(t, s, pathParameter.ReplaceAllString(r.path, "1"), func(req *http.Request) { req.Method = r.method })
		require.Equal(t, want, resp.StatusCode, "%s %s: %s", r.method, r.path, body)
	}
}
