//go:build integration

package loops

import (
	"cmp"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// s3Fault handles a request in front of a real server. It can pass it to forward.
type s3Fault func(w http.ResponseWriter, r *http.Request, forward http.Handler)

// behind returns the arguments for a backup through a proxy, at a prefix of the test's own.
func (s s3Server) behind(t *testing.T, fault s3Fault) string {
	forward := httputil.NewSingleHostReverseProxy(s.EndpointURL())
	forward.ErrorLog = log.New(io.Discard, "", 0)
	var requests atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		fault(w, r, forward)
	}))
	t.Cleanup(func() {
		proxy.CloseClientConnections()
		proxy.Close()
		require.Positive(t, requests.Load())
	})
	return s3Arguments(t, proxy.URL, "backups/"+t.Name(), s3Secret)
}

// when applies a fault to the requests that match: to the first few, or to all if times is negative.
func when(matches func(*http.Request) bool, times int64, fault s3Fault) s3Fault {
	var seen atomic.Int64
	return func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if matches(r) && (times < 0 || seen.Add(1) <= times) {
			fault(w, r, forward)
		} else {
			forward.ServeHTTP(w, r)
		}
	}
}

func s3Request(method, part string) func(*http.Request) bool {
	return func(r *http.Request) bool { return r.Method == method && strings.Contains(r.URL.RequestURI(), part) }
}

func s3Response(status int, body string) s3Fault {
	return func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func s3Error(status int, code string) s3Fault {
	return s3Response(status, "<Error><Code>"+code+"</Code></Error>")
}

func truncatedListing(token string) s3Fault {
	return s3Response(http.StatusOK,
		"<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>"+token+"</NextContinuationToken></ListBucketResult>")
}

func stall(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

// cutResponse lets a request take effect, and closes the connection in the middle of the response.
func cutResponse(w http.ResponseWriter, r *http.Request, forward http.Handler) {
	whole := httptest.NewRecorder()
	forward.ServeHTTP(whole, r)
	if whole.Body.Len() > 0 {
		for name, values := range whole.Header() {
			w.Header()[name] = values
		}
		_, _ = w.Write(whole.Body.Next(whole.Body.Len() / 2))
		_ = http.NewResponseController(w).Flush()
	}
	panic(http.ErrAbortHandler)
}

// slowBody moves about 500 KB/s.
type slowBody struct{ io.ReadCloser }

func (b slowBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	time.Sleep(time.Duration(n) * 2 * time.Microsecond)
	return n, err
}

func TestBackupToS3ThroughFaults(t *testing.T) {
	e2e.OptIn(t, "backup-s3")
	s, cluster := startMinIO(t), e2e.Start(t, 1, harness.Options{})
	cluster.CreateUnreplicated("t", 3)
	sendLarge(t, cluster.Endpoint, "t", 12)
	want := content(t, cluster.Endpoint, "t")
	upload, listing := s3Request(http.MethodPut, "/data/"), s3Request(http.MethodGet, "list-type")
	for name, c := range map[string]struct {
		fault   s3Fault
		timeout string
		exit    int // of the first backup
	}{
		"LostResponse":   {fault: when(s3Request(http.MethodPut, ""), 5, cutResponse)},
		"GatewayTimeout": {fault: when(upload, 6, s3Response(http.StatusGatewayTimeout, "<html>504</html>"))},
		"SlowDown":       {fault: when(upload, 6, s3Error(http.StatusServiceUnavailable, "SlowDown"))},
		"RequestTimeout": {fault: when(upload, 6, s3Error(http.StatusBadRequest, "RequestTimeout"))},
		"StalledUpload":  {fault: when(upload, 1, stall), timeout: "40s"},
		"SlowUpload": {timeout: "15s", fault: when(upload, 2, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
			r.Body = slowBody{r.Body}
			forward.ServeHTTP(w, r)
		})},
		"CutDownload":         {fault: when(s3Request(http.MethodGet, "/data/"), 3, cutResponse)},
		"CutListing":          {fault: when(listing, 3, cutResponse)},
		"ListingWithoutToken": {fault: when(listing, 2, truncatedListing(""))},
		"LocationDenied":      {fault: when(s3Request(http.MethodGet, "location"), -1, s3Error(http.StatusForbidden, "AccessDenied"))},
		"DeleteRespondsWith200": {fault: when(s3Request(http.MethodDelete, ""), -1, func(_ http.ResponseWriter, r *http.Request, f http.Handler) {
			f.ServeHTTP(httptest.NewRecorder(), r)
		})},
		"NoResponse":      {fault: when(listing, -1, stall), timeout: "4s", exit: 3},
		"EndlessListing":  {fault: when(listing, -1, truncatedListing("same")), timeout: "4s", exit: 3},
		"DroppedObject":   {fault: when(upload, 1, s3Error(http.StatusOK, "InternalError")), exit: 20},
		"DroppedManifest": {fault: when(s3Request(http.MethodPut, "/manifests/"), -1, s3Error(http.StatusOK, "InternalError")), exit: 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e, url := cluster.For(t).Endpoint, s.behind(t, c.fault)+" --store-timeout "+cmp.Or(c.timeout, "2m")
			e.CLIf("backup create %s --topics t", url).RequireExit(c.exit)
			if c.exit != 0 {
				e.CLIf("backup verify %s", s3Arguments(t, s.url, "backups/"+t.Name(), s3Secret)).RequireExit(4)
				return
			}
			e.CLIf("backup restore %s --rename t=%s", url, name).RequireExit(0)
			require.Equal(t, want, content(t, e, name))
			e.CLIf("backup create %s --topics t --full", url).RequireExit(0)
			require.Contains(t, e.CLIf("backup prune %s --keep-full 1", url).RequireExit(0).Stdout, "1 backup kept")
		})
	}

	t.Run("RotatedCredentials", func(t *testing.T) {
		t.Parallel()
		e, file := cluster.For(t).Endpoint, e2e.SecretFile(t, credentialsText(s3Secret)+"aws_session_token = old\n")
		expired := func(r *http.Request) bool { return r.Header.Get("X-Amz-Security-Token") == "old" }
		url := s.behind(t, when(expired, -1, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
			assert.NoError(t, os.WriteFile(file, []byte(credentialsText(s3Secret)), 0o600))
			s3Error(http.StatusBadRequest, "ExpiredToken")(w, r, forward)
		}))
		e.CLIf("backup create %s --topics t --s3-credentials %s", url, file).RequireExit(0)
	})

	t.Run("KilledDuringAnUpload", func(t *testing.T) {
		t.Parallel()
		e, checkpointed := cluster.For(t).Endpoint, make(chan bool, 100)
		killed := e.Commandf("backup create %s --topics t", s.behind(t, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
			if upload(r) && !strings.HasSuffix(r.URL.Path, "/0") {
				stall(w, r, forward)
				return
			}
			forward.ServeHTTP(w, r)
			if s3Request(http.MethodPut, "/checkpoints/")(r) {
				checkpointed <- true
			}
		}))
		require.NoError(t, killed.Start())
		e2e.Receive(t, time.Minute, checkpointed, "a checkpoint")
		require.NoError(t, killed.Process.Kill())
		require.Error(t, killed.Wait())
		url := s3Arguments(t, s.url, "backups/"+t.Name(), s3Secret)
		require.Contains(t, e.CLIf("backup create %s --topics t", url).RequireExit(0).Stdout, "of an interrupted backup")
		e.CLIf("backup restore %s --rename t=resumed", url).RequireExit(0)
		require.Equal(t, want, content(t, e, "resumed"))
	})

	t.Run("PruneOfAFullStore", func(t *testing.T) {
		t.Parallel()
		e := cluster.For(t).Endpoint
		for range 2 {
			e.CLIf("backup create %s --topics t --full", s3Arguments(t, s.url, "backups/"+t.Name(), s3Secret)).RequireExit(0)
		}
		url := s.behind(t, when(s3Request(http.MethodPut, ""), -1, s3Error(http.StatusInsufficientStorage, "XMinioStorageFull")))
		e.CLIf("backup create %s --topics t --full", url).RequireExit(1)
		require.Contains(t, e.CLIf("backup prune %s --keep-full 1 --incomplete-after 1h", url).RequireExit(0).Stdout, "1 backup kept")
	})
}
