package store

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"github.com/minio/minio-go/v7"
)

func credentialsRejected(err error) bool {
	rejections := []string{"ExpiredToken", "InvalidToken", "InvalidTokenId", "InvalidAccessKeyId", "SignatureDoesNotMatch"}
	return slices.Contains(rejections, minio.ToErrorResponse(err).Code)
}

// explain adds S3's error code, and maps an error to those of this package.
func (s *s3) explain(err error) error {
	var response minio.ErrorResponse
	switch {
	case errors.As(err, &response):
		return s.explainResponse(response)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%w: check %s and %s", err, s.options.name("endpoint"), s.options.name("ca"))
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
	case status == http.StatusInsufficientStorage, strings.HasSuffix(r.Code, "QuotaExceeded"):
		return fmt.Errorf("%w: %s: %w", syscall.ENOSPC, r.Code, r)
	case status == http.StatusForbidden, status == http.StatusUnauthorized: // the message may repeat parts of the credentials
		return fmt.Errorf("%w: %s: check the S3 credentials and their policy", fs.ErrPermission, r.Code)
	case status == http.StatusNotImplemented:
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout,
		r.Code == "RequestTimeout":
		return fmt.Errorf("%w: %s: %w", ErrUnavailable, r.Code, r)
	}
	return fmt.Errorf("%s: %w", r.Code, r)
}
