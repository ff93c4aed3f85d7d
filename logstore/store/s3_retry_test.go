package store

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/stretchr/testify/require"
)

// retried runs attempts within a limit of 80 s on a fake clock, and returns when each began and how long all took.
func retried(t *testing.T, attempt func(ctx context.Context) error) (starts []time.Duration, took time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		s, began := &s3{transport: new(watchedTransport)}, time.Now()
		s.transport.responded.Store(true)
		ctx, stop := watch(t.Context(), 80*time.Second)
		defer stop()
		err = s.retry(ctx, func(ctx context.Context) error {
			starts = append(starts, time.Since(began))
			return attempt(ctx)
		})
		took = time.Since(began)
	})
	return starts, took, err
}

// trickle moves a byte every 10 s.
func trickle(ctx context.Context, bytes int) error {
	for range bytes {
		select {
		case <-time.After(10 * time.Second):
			watchdogOf(ctx).advance(1)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func TestSlowTransferOutlastsTheTimeout(t *testing.T) {
	starts, took, err := retried(t, func(ctx context.Context) error { return trickle(ctx, 100) })
	require.NoError(t, err)
	require.Len(t, starts, 1)
	require.Equal(t, 1000*time.Second, took)
}

func TestTransferThatAlwaysFailsHalfWayEnds(t *testing.T) {
	_, took, err := retried(t, func(ctx context.Context) error {
		if err := trickle(ctx, 2); err != nil {
			return err
		}
		return io.ErrUnexpectedEOF
	})
	require.ErrorIs(t, err, ErrUnavailable)
	require.LessOrEqual(t, took, 100*time.Second)
}

func TestSlowDownGetsAGrowingBackoff(t *testing.T) {
	starts, _, err := retried(t, func(context.Context) error {
		return minio.ErrorResponse{StatusCode: http.StatusServiceUnavailable, Code: "SlowDown"}
	})
	require.ErrorContains(t, err, "SlowDown")
	require.Greater(t, len(starts), 7)
	for i := 1; i < len(starts); i++ {
		backoff := min(firstBackoff<<(i-1), 10*time.Second)
		require.InDelta(t, float64(backoff)*0.75, float64(starts[i]-starts[i-1]), float64(backoff)*0.25)
	}
}

func TestStalledBodyIsRequestedAgain(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	opt := s3Options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) > 1 {
			beginObject(w, "4", "data")
			return
		}
		beginObject(w, "4", "da")
		<-r.Context().Done()
	}), nil)
	opt.Timeout = 12 * time.Second
	data, err := open(t, opt).Get(t.Context(), "key", 4)
	require.NoError(t, err)
	require.Equal(t, "data", string(data))
}

func TestDeletingAMissingKeySucceeds(t *testing.T) {
	s := open(t, s3Options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		fail(w, http.StatusNotFound, strings.TrimPrefix(r.URL.Path, "/bucket/"))
	}), nil))
	require.NoError(t, s.Delete(t.Context(), "NoSuchKey"))
	require.ErrorContains(t, s.Delete(t.Context(), "NoSuchBucket"), "does not exist")
}

func TestServerSideEncryptionHeaders(t *testing.T) {
	headers := make(chan http.Header, 1)
	endpoint := serve(t, func(_ http.ResponseWriter, r *http.Request) { headers <- r.Header })
	for _, want := range [][2]string{{"", ""}, {"AES256", ""}, {"aws:kms", ""}, {"aws:kms", "alias/backups"}} {
		opt := s3Options(endpoint, nil)
		opt.S3.Encryption, opt.S3.KMSKey = want[0], want[1]
		require.NoError(t, open(t, opt).Put(t.Context(), "key", nil))
		got := <-headers
		require.Equal(t, want, [2]string{got.Get("X-Amz-Server-Side-Encryption"), got.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")})
	}
	for _, bad := range [][2]string{{"yes", ""}, {"", "key"}, {"AES256", "key"}} {
		opt := s3Options(endpoint, nil)
		opt.S3.Encryption, opt.S3.KMSKey = bad[0], bad[1]
		_, err := Open("s3://bucket", opt)
		require.ErrorIs(t, err, ErrOptions)
	}
}

// Presigning makes no request.
func TestAddressing(t *testing.T) {
	opt := s3Options("http://localhost:9", nil).S3
	opt.Region = "here"
	for addressing, want := range map[string]string{
		"": "localhost:9/bucket/key", "path": "localhost:9/bucket/key", "virtual-host": "bucket.localhost:9/key",
	} {
		opt.Addressing = addressing
		s, err := openS3("bucket", opt)
		require.NoError(t, err)
		u, err := s.client.PresignedGetObject(t.Context(), "bucket", "key", time.Minute, nil)
		require.NoError(t, err)
		require.Equal(t, want, u.Host+u.Path)
	}
	opt.Addressing = "dns"
	_, err := openS3("bucket", opt)
	require.ErrorContains(t, err, "--s3-addressing")
}
