package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// With the default tier.timeout, the first case is an upload of 35 s that is confirmed after 9 s.
func TestLongUploadMayBeConfirmedLate(t *testing.T) {
	for confirmation, attempts := range map[time.Duration]int{24 * time.Second: 1, 70 * time.Second: 2} {
		starts, _, err := retried(t, func(ctx context.Context) error {
			if err := trickle(ctx, 9); err != nil {
				return err
			}
			select {
			case <-time.After(confirmation):
			case <-ctx.Done():
			}
			return ctx.Err()
		})
		require.NoError(t, err)
		require.Len(t, starts, attempts)
	}
}

func TestProxyRejectsTheSize(t *testing.T) {
	s := open(t, s3Options(serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusRequestEntityTooLarge) }), nil))
	require.ErrorIs(t, s.Put(t.Context(), "key", []byte("data")), ErrSizeRejected)
}

func TestOnlyTheServiceProvesAbsence(t *testing.T) {
	t.Parallel()
	var failures atomic.Int32
	opt := s3Options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if failures.Add(-1) >= 0 {
			http.NotFound(w, r)
			return
		}
		beginObject(w, "4", "data")
	}), nil)
	failures.Store(libraryAttempts)
	data, err := open(t, opt).Get(t.Context(), "key", 4)
	require.NoError(t, err)
	require.Equal(t, "data", string(data))
	failures.Store(libraryAttempts)
	require.NoError(t, open(t, opt).Put(t.Context(), "key", data))

	failures.Store(1000)
	opt.Timeout = 200 * time.Millisecond
	_, err = open(t, opt).Get(t.Context(), "key", 4)
	require.ErrorIs(t, err, ErrUnavailable)
	require.ErrorIs(t, open(t, opt).Delete(t.Context(), "key"), ErrUnavailable)
}

func TestCredentialsAreReadAgainAfterAccessDenied(t *testing.T) {
	opt := s3Options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "=writer/") {
			fail(w, http.StatusForbidden, "AccessDenied")
		}
	}), nil)
	opt.S3.CredentialsFile = filepath.Join(t.TempDir(), "credentials")
	use := func(id string) {
		require.NoError(t, os.WriteFile(opt.S3.CredentialsFile, []byte("aws_secret_access_key = s\naws_access_key_id = "+id), 0o600))
	}
	use("reader")
	s := open(t, opt)
	require.ErrorIs(t, s.Put(t.Context(), "key", nil), fs.ErrPermission)
	use("writer")
	require.NoError(t, s.Put(t.Context(), "key", nil))
}

func TestBusySTSIsRetried(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	sts := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case 2:
			fail(w, http.StatusBadRequest, "Throttling")
		default:
			fmt.Fprint(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
				<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
				<Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult>
				</AssumeRoleWithWebIdentityResponse>`)
		}
	})
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("token"), 0o600))
	opt := s3Options(serve(t, func(http.ResponseWriter, *http.Request) {}),
		map[string]string{"AWS_ENDPOINT_URL_STS": sts, "AWS_WEB_IDENTITY_TOKEN_FILE": token})
	opt.S3.Auth = AuthWebIdentity
	require.NoError(t, open(t, opt).Put(t.Context(), "key", nil))
	require.EqualValues(t, 3, requests.Load())
}

func TestListingRepeatsOnlyTheFailedPage(t *testing.T) {
	t.Parallel()
	const pages = 30
	var requests atomic.Int32
	s := open(t, s3Options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if (requests.Add(1)-1)%23 >= 20 {
			fail(w, http.StatusServiceUnavailable, "SlowDown")
			return
		}
		page := len(continuationToken(r)) + 1
		fmt.Fprintf(w, `<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>%s</NextContinuationToken>
			<Contents><Key>dir/%d</Key></Contents></ListBucketResult>`, page < pages, strings.Repeat("x", page), page)
	}), nil))
	entries, err := s.List(t.Context(), "dir")
	require.NoError(t, err)
	require.Len(t, entries, pages)
	require.EqualValues(t, pages+3, requests.Load())
}

// noNetwork fails the test instead of sending a request.
type noNetwork struct{ t *testing.T }

func (n noNetwork) RoundTrip(req *http.Request) (*http.Response, error) {
	n.t.Errorf("a request for %s", req.URL)
	return nil, errors.ErrUnsupported
}

// Presigning only formats a URL.
func TestAWSEndpointIsNotRewritten(t *testing.T) {
	for _, host := range []string{"s3.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com"} {
		s, err := openS3("bucket", s3Options("https://"+host, map[string]string{"AWS_REGION": "eu-west-1"}).S3)
		require.NoError(t, err)
		s.transport.RoundTripper = noNetwork{t}
		u, err := s.client.PresignedGetObject(t.Context(), "bucket", "key", time.Minute, nil)
		require.NoError(t, err)
		require.Equal(t, "bucket."+host, u.Host)
	}
}
