// Package fakes3 serves a directory as one S3 bucket on loopback, with faults. It knows only the requests that logstore/store sends, and
// checks no signature.
package fakes3

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"cordwood/logstore/store"
)

const (
	bucket         = "tier"
	maxObjectBytes = 2 << 30
	diskTimeout    = time.Minute
)

// Fault is how an Endpoint misbehaves. The zero value is no fault.
type Fault struct {
	Down    bool          // every request fails with 503
	Delay   time.Duration // before a request takes effect; it does so even if the client has given up
	Lost    float64       // share of the requests that take effect, but whose connection is closed instead of a response
	Corrupt float64       // share of the reads with one flipped bit
	Swapped bool          // the bucket is another one, at first empty, as behind a failed mount or a wrong DNS record
}

// Endpoint is one address of a bucket. Endpoints on the same directory share its objects. Safe for concurrent use.
type Endpoint struct {
	objects, other store.Store
	credentials    string // path
	address        string
	server         *http.Server
	fault          atomic.Pointer[Fault]
}

// Listen serves the bucket in dir, which it creates, on a free port.
func Listen(dir string) (*Endpoint, error) {
	e := &Endpoint{credentials: filepath.Join(dir, "credentials")}
	e.SetFault(Fault{})
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	err := os.WriteFile(e.credentials, []byte("aws_access_key_id = unchecked\naws_secret_access_key = unchecked\n"), 0o600)
	if err != nil {
		return nil, err
	}
	opt := store.Options{Create: true, Timeout: diskTimeout}
	if e.objects, err = store.Open(filepath.Join(dir, "objects"), opt); err != nil {
		return nil, err
	}
	if e.other, err = store.Open(filepath.Join(dir, "other"), opt); err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	e.address = listener.Addr().String()
	e.server = &http.Server{Handler: http.HandlerFunc(e.serve), ReadHeaderTimeout: time.Minute}
	go func() { _ = e.server.Serve(listener) }() // until Close
	return e, nil
}

// Address returns the host and port.
func (e *Endpoint) Address() string { return e.address }

// TierSettings returns the keys of a node's section tier that lead to this endpoint, as the inside of a YAML flow mapping.
func (e *Endpoint) TierSettings() string {
	return fmt.Sprintf(`url: "s3://%s", s3: { endpoint: "http://%s", region: local, credentials_file: %q }`, bucket, e.address, e.credentials)
}

// SetFault replaces the fault, for the requests that arrive from now on.
func (e *Endpoint) SetFault(f Fault) { e.fault.Store(&f) }

// Fault returns the current fault.
func (e *Endpoint) Fault() Fault { return *e.fault.Load() }

// Close closes the listener and all connections.
func (e *Endpoint) Close() error { return e.server.Close() }

func (e *Endpoint) serve(w http.ResponseWriter, r *http.Request) {
	fault := e.fault.Load()
	request, err := io.ReadAll(io.LimitReader(r.Body, maxObjectBytes))
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	if fault.Down {
		fail(w, http.StatusServiceUnavailable, "ServiceUnavailable")
		return
	}
	time.Sleep(fault.Delay)
	objects := e.objects
	if fault.Swapped {
		objects = e.other
	}
	status, response, err := apply(objects, r, request)
	if rand.Float64() < fault.Lost {
		panic(http.ErrAbortHandler)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && r.Method == http.MethodGet:
		fail(w, http.StatusNotFound, "NoSuchKey")
		return
	case err != nil:
		fail(w, http.StatusInternalServerError, "InternalError")
		return
	}
	if len(response) > 0 && !isListing(r) && rand.Float64() < fault.Corrupt {
		response[rand.IntN(len(response))] ^= 1 << rand.IntN(8)
	}
	w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
	w.Header().Set("Content-Length", strconv.Itoa(len(response)))
	w.WriteHeader(status)
	_, _ = w.Write(response) // the client may have given up
}

func fail(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, http.StatusText(status))
}

func isListing(r *http.Request) bool { return r.URL.Query().Has("list-type") }

// apply executes a request.
func apply(objects store.Store, r *http.Request, body []byte) (status int, response []byte, err error) {
	ctx := context.WithoutCancel(r.Context())
	_, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/") // the bucket has any name
	switch {
	case isListing(r):
		response, err = list(ctx, objects, r.URL.Query().Get("prefix"), r.URL.Query().Get("delimiter"))
		return http.StatusOK, response, err
	case r.Method == http.MethodPut:
		sum := md5.Sum(body) //nolint:gosec // S3's checksum
		if r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]) {
			return http.StatusBadRequest, []byte("<Error><Code>BadDigest</Code></Error>"), nil
		}
		return http.StatusOK, nil, objects.Put(ctx, key, body)
	case r.Method == http.MethodDelete:
		return http.StatusNoContent, nil, objects.Delete(ctx, key)
	case r.Header.Get("Range") == "":
		response, err = objects.Get(ctx, key, maxObjectBytes)
		return http.StatusOK, response, err
	}
	var first, last int64
	if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last); err != nil {
		return 0, nil, err
	}
	response, err = objects.GetRange(ctx, key, first, last-first+1)
	if len(response) == 0 {
		return http.StatusRequestedRangeNotSatisfiable, nil, err
	}
	return http.StatusPartialContent, response, err
}

// list returns everything below a prefix that ends with a slash, in one page.
func list(ctx context.Context, objects store.Store, prefix, delimiter string) ([]byte, error) {
	type content struct {
		Key          string
		Size         int64
		LastModified time.Time
	}
	type directory struct{ Prefix string }
	var page struct {
		XMLName        xml.Name `xml:"ListBucketResult"`
		Contents       []content
		CommonPrefixes []directory
	}
	entries, err := objects.List(ctx, path.Clean(prefix))
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if name, _, nested := strings.Cut(strings.TrimPrefix(e.Key, prefix), delimiter); nested && delimiter != "" {
			page.CommonPrefixes = append(page.CommonPrefixes, directory{prefix + name + delimiter})
		} else if !strings.HasSuffix(e.Key, ".tmp") { // S3 does not show an unfinished write
			page.Contents = append(page.Contents, content{e.Key, e.Size, e.Modified.UTC()})
		}
	}
	page.CommonPrefixes = slices.Compact(page.CommonPrefixes)
	return xml.Marshal(page)
}
