package store

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func countingPace(t *testing.T, total *atomic.Int64) Pace {
	return func(_ context.Context, n int) error {
		assert.LessOrEqual(t, n, paceStep)
		total.Add(int64(n))
		return nil
	}
}

func TestPutFromDirectory(t *testing.T) {
	var sent atomic.Int64
	s, err := Open(t.TempDir(), Options{Timeout: time.Minute, Pace: countingPace(t, &sent)})
	require.NoError(t, err)
	data := bytes.Repeat([]byte("0123456"), progressStep/3)
	size := int64(len(data) - 5)
	require.NoError(t, s.PutFrom(t.Context(), "a/object", bytes.NewReader(data), size))
	require.NoError(t, s.Put(t.Context(), "a/unpaced", data))
	stored, err := s.Get(t.Context(), "a/object", size)
	require.NoError(t, err)
	require.Equal(t, data[:size], stored)
	require.Equal(t, size, sent.Load())
}

func TestFailedPutFromLeavesNothing(t *testing.T) {
	root, refusal := t.TempDir(), errors.New("no budget")
	s, err := Open(root, Options{Timeout: time.Minute})
	require.NoError(t, err)
	require.ErrorIs(t, s.PutFrom(t.Context(), "short", bytes.NewReader([]byte("data")), 5), io.ErrUnexpectedEOF)
	s, err = Open(root, Options{Timeout: time.Minute, Pace: func(context.Context, int) error { return refusal }})
	require.NoError(t, err)
	require.ErrorIs(t, s.PutFrom(t.Context(), "refused", bytes.NewReader([]byte("data")), 4), refusal)
	files, err := os.ReadDir(root)
	require.NoError(t, err)
	require.Empty(t, files)
}

func TestPutFromS3PacesOnlyWhatItSends(t *testing.T) {
	data := bytes.Repeat([]byte("0123456"), paceStep)
	sum := md5.Sum(data)
	endpoint := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		assert.NoError(t, err)
		assert.True(t, bytes.Equal(data, body))
		assert.Equal(t, base64.StdEncoding.EncodeToString(sum[:]), r.Header.Get("Content-MD5"))
	})
	var sent atomic.Int64
	opt := s3Options(endpoint, nil)
	opt.Pace = countingPace(t, &sent)
	s, err := Open("s3://bucket/prefix", opt)
	require.NoError(t, err)
	require.NoError(t, s.PutFrom(t.Context(), "object", bytes.NewReader(data), int64(len(data))))
	require.EqualValues(t, len(data), sent.Load())
}

func TestErrorsNameConfigKeys(t *testing.T) {
	opt := s3Options(serve(t, func(http.ResponseWriter, *http.Request) {}), nil)
	opt.S3.ConfigPrefix, opt.S3.KMSKey = "tier.s3", "key"
	_, err := Open("s3://bucket", opt)
	require.EqualError(t, err, "invalid store: tier.s3.kms_key needs tier.s3.encryption aws:kms")
}
