package store

import (
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/require"
)

func open(t *testing.T, opt Options) Store {
	s, err := Open("s3://bucket", opt)
	require.NoError(t, err)
	return s
}

func fail(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>the service explains</Message></Error>", code)
}

// beginObject writes the headers of an object and its first bytes. Without a length, the rest is chunked.
func beginObject(w http.ResponseWriter, length, data string) {
	w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
	if length != "" {
		w.Header().Set("Content-Length", length)
	}
	_, _ = io.WriteString(w, data)
	_ = http.NewResponseController(w).Flush()
}

func TestS3OutageIsRetried(t *testing.T) {
	t.Parallel()
	var failures atomic.Int32
	s := open(t, s3Options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch failing := failures.Add(-1) >= 0; {
		case failing && r.Method == http.MethodGet:
			beginObject(w, "4", "da")
		case failing:
			fail(w, http.StatusServiceUnavailable, "SlowDown")
		case r.Method == http.MethodGet:
			beginObject(w, "4", "data")
		}
	}), nil))
	failures.Store(libraryAttempts)
	require.NoError(t, s.Put(t.Context(), "key", []byte("data")))
	failures.Store(1)
	data, err := s.Get(t.Context(), "key", 4)
	require.NoError(t, err, "the connection was closed inside the body")
	require.Equal(t, "data", string(data))
}

func TestS3ObjectWithoutALength(t *testing.T) {
	s := open(t, s3Options(serve(t, func(w http.ResponseWriter, _ *http.Request) { beginObject(w, "", "data") }), nil))
	data, err := s.Get(t.Context(), "key", 4)
	require.NoError(t, err)
	require.Equal(t, "data", string(data))
	_, err = s.Get(t.Context(), "key", 3)
	require.ErrorIs(t, err, ErrTooLarge)
}

func TestGetRange(t *testing.T) {
	directory, err := Open(t.TempDir(), Options{Timeout: time.Minute})
	require.NoError(t, err)
	require.NoError(t, directory.Put(t.Context(), "key", []byte("data")))
	bucket := open(t, s3Options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "key":
			http.ServeContent(w, r, "", time.Now(), strings.NewReader("data"))
		case "whole":
			beginObject(w, "4", "data")
		default:
			fail(w, http.StatusNotFound, "NoSuchKey")
		}
	}), nil))
	for _, s := range []Store{directory, bucket} {
		for r, want := range map[[2]int64]string{{0, 1}: "d", {0, 4}: "data", {1, 2}: "at", {3, 2}: "a", {4, 1}: "", {9, 1}: ""} {
			data, err := s.GetRange(t.Context(), "key", r[0], r[1])
			require.NoError(t, err, r)
			require.Equal(t, want, string(data), r)
		}
		_, err = s.GetRange(t.Context(), "missing", 0, 1)
		require.ErrorIs(t, err, fs.ErrNotExist)
	}
	_, err = bucket.GetRange(t.Context(), "whole", 1, 2)
	require.ErrorContains(t, err, "ignores the Range header")
}

func TestS3ForbiddenIsNotAlwaysBlamedOnTheCredentials(t *testing.T) {
	endpoint := serve(t, func(w http.ResponseWriter, r *http.Request) { fail(w, http.StatusForbidden, path.Base(r.URL.Path)) })
	s := open(t, s3Options(endpoint, nil))
	for code, want := range map[string]string{"RequestTimeTooSkewed": "the clocks", "InvalidObjectState": "archive storage class"} {
		_, err := s.Get(t.Context(), code, 1)
		require.ErrorContains(t, err, want)
		require.NotErrorIs(t, err, fs.ErrPermission)
	}
}

func TestS3BrokenListings(t *testing.T) {
	const (
		truncated = "<IsTruncated>true</IsTruncated>"
		object    = "<Contents><Key>dir/a</Key><Size>1</Size></Contents>"
	)
	pages := make(chan string, 2)
	endpoint := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		page := truncated + "<NextContinuationToken>same</NextContinuationToken>"
		if len(pages) > 0 {
			page = <-pages
		}
		_, _ = fmt.Fprintf(w, "<ListBucketResult>%s</ListBucketResult>", page)
	})
	pages <- truncated + object
	pages <- object
	entries, err := open(t, s3Options(endpoint, nil)).List(t.Context(), "dir")
	require.NoError(t, err)
	require.Equal(t, []Entry{{Key: "dir/a", Size: 1}}, entries)

	opt := s3Options(endpoint, nil)
	opt.Timeout = 200 * time.Millisecond
	_, err = open(t, opt).List(t.Context(), "dir")
	require.ErrorIs(t, err, ErrUnavailable, "an endless listing ends")
}

func TestS3ReadsRotatedCredentials(t *testing.T) {
	opt := s3Options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Security-Token") != "new" {
			fail(w, http.StatusBadRequest, "ExpiredToken")
		}
	}), nil)
	opt.S3.CredentialsFile = filepath.Join(t.TempDir(), "credentials")
	rotate := func(token string) {
		text := "aws_access_key_id = id\naws_secret_access_key = secret\naws_session_token = " + token
		require.NoError(t, os.WriteFile(opt.S3.CredentialsFile, []byte(text), 0o600))
	}
	rotate("old")
	s := open(t, opt)
	require.ErrorContains(t, s.Delete(t.Context(), "key"), "ExpiredToken")
	rotate("new")
	require.NoError(t, s.Delete(t.Context(), "key"), "the status is 200 instead of 204")
}

func TestS3WithAPrivateCA(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	opt := s3Options(server.URL, nil)
	require.ErrorContains(t, open(t, opt).Put(t.Context(), "key", nil), "--s3-ca")
	opt.S3.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	require.NoError(t, os.WriteFile(opt.S3.CAFile, ca, 0o600))
	require.NoError(t, open(t, opt).Put(t.Context(), "key", nil))
}

func TestJoined(t *testing.T) {
	parts := joined{[]byte("ab"), nil, []byte("c"), []byte("defg")}
	require.NoError(t, iotest.TestReader(io.NewSectionReader(parts, 0, 7), []byte("abcdefg")))
}
