package store

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	libraryAttempts = 2 // it needs a second one to correct the region
	retryInterval   = 250 * time.Millisecond
)

// retry repeats a call while the service is unavailable, so that its restart does not end a backup of hours. The library's own retries
// last only seconds, and do not cover a response body. An endpoint that has never worked is probably wrong, and fails at once.
func (s *s3) retry(ctx context.Context, call func() error) error {
	deadline, _ := ctx.Deadline()
	reserve := time.Until(deadline) / 8 // to report the last error instead of a timeout
	for {
		err := s.explain(call())
		if err == nil {
			s.reached.Store(true)
		}
		if !errors.Is(err, ErrUnavailable) || !s.reached.Load() || time.Until(deadline) < reserve {
			return err
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return err
		}
	}
}

// explain adds S3's error code, and maps an error to those of this package.
func (s *s3) explain(err error) error {
	var response minio.ErrorResponse
	switch {
	case errors.As(err, &response):
		return s.explainResponse(response)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%w: check --s3-endpoint and --s3-ca", err)
	case errors.As(err, new(net.Error)), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
}

func (s *s3) explainResponse(r minio.ErrorResponse) error {
	switch r.Code {
	case "NoSuchKey":
		return fs.ErrNotExist
	case "NoSuchBucket":
		return fmt.Errorf("bucket %s does not exist", s.bucket)
	case "RequestTimeTooSkewed":
		return fmt.Errorf("%s: the clocks of this machine and of the S3 service differ too much", r.Code)
	case "InvalidObjectState":
		return fmt.Errorf("%s: the object is in an archive storage class, and must be restored there first", r.Code)
	}
	switch status := r.StatusCode; {
	case status == http.StatusForbidden, status == http.StatusUnauthorized: // the message may repeat parts of the credentials
		return fmt.Errorf("%w: %s: check the S3 credentials and their policy", fs.ErrPermission, r.Code)
	case status == http.StatusInsufficientStorage, status == http.StatusNotImplemented:
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout,
		r.Code == "RequestTimeout":
		return fmt.Errorf("%w: %s: %w", ErrUnavailable, r.Code, r)
	}
	return fmt.Errorf("%s: %w", r.Code, r)
}
