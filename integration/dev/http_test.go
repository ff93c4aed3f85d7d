package dev

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPIChecksHostOriginAndToken(t *testing.T) {
	c := newCluster(Options{Token: "secret", APIHosts: []string{"broker"}})
	for _, tc := range []struct {
		host, origin, token string
		want                int
	}{
		{"localhost:8092", "", "secret", http.StatusCreated},
		{"127.0.0.1:8092", "http://127.0.0.1:8092", "secret", http.StatusCreated},
		{"broker:8092", "", "secret", http.StatusCreated},
		{"localhost:8092", "", "", http.StatusUnauthorized},
		{"broker:8092", "", "wrong", http.StatusUnauthorized},
		{"other.example:8092", "", "secret", http.StatusMisdirectedRequest},
		{"localhost:8092", "http://other.example", "secret", http.StatusForbidden},
		{"broker:8092", "http://other.example", "secret", http.StatusForbidden},
	} {
		before := len(c.faults.faults)
		r, w := httptest.NewRequest(http.MethodPost, "/v1/faults", strings.NewReader(`{"action":"close"}`)), httptest.NewRecorder()
		r.Host = tc.host
		r.Header.Set("Origin", tc.origin)
		r.Header.Set("Authorization", "Bearer "+tc.token)
		c.handler().ServeHTTP(w, r)
		require.Equal(t, tc.want, w.Code, "%+v", tc)
		require.Equal(t, tc.want == http.StatusCreated, len(c.faults.faults) > before, "%+v", tc)
	}
}

func TestStartRequiresATokenBeyondLoopback(t *testing.T) {
	_, err := Start(t.Context(), Options{Bind: netip.IPv4Unspecified()})
	require.ErrorContains(t, err, "needs a token")
}

func TestAdvertisedAddressesMustBeUsable(t *testing.T) {
	d := newDirectory([]int{9092})
	for _, bad := range [][]string{nil, {"a:1", "b:1"}, {"a"}, {":1"}, {"a:0"}, {"a:65536"}, {"0.0.0.0:1"}, {"PLAINTEXT://a:1"}} {
		require.Error(t, d.advertise(bad), bad)
	}
	require.NoError(t, d.advertise([]string{"[::1]:32768"}))
	require.Equal(t, []endpoint{{"::1", 32768}}, d.advertised)
}
