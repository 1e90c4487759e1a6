package s3

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/mwqueue/mw/internal/data/blob"
)

// classify converts the library's errors to those of package blob.
func (b *bucket) classify(err error) error {
	if err == nil {
		return nil
	}
	response, responded := errors.AsType[minio.ErrorResponse](err)
	if responded && !strings.Contains(err.Error(), response.Code) {
		err = fmt.Errorf("%s: %w", response.Code, err)
	}
	err = fmt.Errorf("s3://%s: %w", b.name, err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case untrusted, errors.Is(err, http.ErrSchemeMismatch):
		return err
	case response.Code == minio.NoSuchKey:
		return blob.ErrNotFound
	case response.Code == minio.NoSuchBucket:
		return blob.StoreMissing(err)
	case response.StatusCode == http.StatusRequestedRangeNotSatisfiable: // the object is truncated
		return blob.ErrMismatch
	case isFull(response):
		return fmt.Errorf("%w: %w", blob.ErrFull, err)
	case !responded, isTemporary(response):
		return blob.Unavailable(err)
	case isDenied(response):
		return fmt.Errorf("%w: %w (%s)", blob.ErrDenied, err, b.chain.describe())
	case isWrongRegion(response):
		return fmt.Errorf(`%w; set the bucket's region with AWS_REGION or "mw store set --region"`, err)
	}
	return err
}

// isFull covers Ceph's QuotaExceeded, and MinIO's XMinioAdminBucketQuotaExceeded and XMinioStorageFull.
func isFull(r minio.ErrorResponse) bool {
	return r.StatusCode == http.StatusInsufficientStorage || strings.HasSuffix(r.Code, "QuotaExceeded")
}

func isTemporary(r minio.ErrorResponse) bool {
	switch r.Code {
	case "BadDigest", "InvalidDigest", "XAmzContentSHA256Mismatch", "IncompleteBody", // damage in transit
		"InternalError", "SlowDown", "ServiceUnavailable", // CompleteMultipartUpload sends errors with status 200
		"RequestTimeout", "OperationAborted", "ConditionalRequestConflict", "NoSuchUpload", "InvalidPart":
		return true
	}
	switch r.StatusCode {
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	}
	return r.StatusCode >= 500 && r.StatusCode != http.StatusNotImplemented
}

func isDenied(r minio.ErrorResponse) bool {
	switch r.Code {
	case "ExpiredToken", "InvalidToken", "TokenRefreshRequired":
		return true
	}
	return r.StatusCode == http.StatusForbidden || r.StatusCode == http.StatusUnauthorized
}

func isWrongRegion(r minio.ErrorResponse) bool {
	switch r.Code {
	case minio.AuthorizationHeaderMalformed, minio.InvalidRegion, "IllegalLocationConstraintException":
		return true
	}
	return r.StatusCode == http.StatusMovedPermanently || r.StatusCode == http.StatusTemporaryRedirect
}
