package store

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

func (s *s3) List(ctx context.Context, dir string) ([]Entry, error) {
	return s.ListSome(ctx, dir, math.MaxInt)
}

func (s *s3) ListSome(ctx context.Context, dir string, limit int) ([]Entry, error) {
	return s.list(ctx, minio.ListObjectsOptions{Prefix: s.prefix + dir + "/", Recursive: true}, limit)
}

func (s *s3) Dirs(ctx context.Context) (names []string, err error) {
	entries, err := s.list(ctx, minio.ListObjectsOptions{Prefix: s.prefix}, math.MaxInt)
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Key, "/"); ok {
			names = append(names, name)
		}
	}
	return names, err
}

func (s *s3) list(ctx context.Context, opt minio.ListObjectsOptions, limit int) (entries []Entry, err error) {
	err = s.retry(ctx, func(ctx context.Context) error {
		entries = nil
		for o := range s.client.ListObjectsIter(context.WithValue(ctx, pagesKey{}, pages{}), s.bucket, opt) {
			if o.Err != nil {
				return explainListing(o.Err)
			}
			if opt.Recursive && strings.HasSuffix(o.Key, "/") { // some tools store an empty object for each directory
				continue
			}
			entries = append(entries, Entry{strings.TrimPrefix(o.Key, s.prefix), o.Size, o.LastModified})
			if len(entries) == limit {
				break
			}
		}
		return ctx.Err() // a canceled listing ends without an error
	})
	return entries, err
}

// explainListing makes a listing retriable that ends early, as those of some services do while objects are deleted. The library has no
// error value for that.
func explainListing(err error) error {
	if strings.Contains(strings.ToLower(err.Error()), "truncated") {
		return fmt.Errorf("%w: %s", ErrUnavailable, err.Error()) // not wrapped: its code is NotImplemented
	}
	return err
}

// pages counts the requests of one listing by continuation token. The library follows a cycle of them for ever, and the watchdog would
// take that for progress.
type pages map[string]int

type pagesKey struct{}

func countPage(req *http.Request) error {
	requested, isListing := req.Context().Value(pagesKey{}).(pages)
	token := continuationToken(req)
	if !isListing || token == "" {
		return nil
	}
	requested[token]++
	if requested[token] > libraryAttempts {
		return errors.New("the S3 service repeats a page of a listing")
	}
	return nil
}

func continuationToken(req *http.Request) string { return req.URL.Query().Get("continuation-token") }

const (
	pageAttempts = 7
	pageBackoff  = 50 * time.Millisecond
	maxPageBytes = 64 << 20
)

// sendPage repeats the request for a later page of a listing. The library cannot resume one, and a long listing that starts over after each
// failure may never end.
func (t *watchedTransport) sendPage(req *http.Request) (*http.Response, error) {
	for attempt := 1; ; attempt++ {
		resp, err := t.send(req)
		if err == nil {
			_, err = bufferBody(resp, maxPageBytes)
		}
		failed := err != nil || isTransient(resp.StatusCode)
		if failed && attempt < pageAttempts && backOff(req.Context(), pageBackoff<<(attempt-1)) {
			continue
		}
		if err != nil {
			return nil, err
		}
		return resp, nil
	}
}
