package s3

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"trine/internal/service/tier"
)

var errNotS3 = errors.New("the response is not from an S3 server")

// retriable reports whether another attempt is worthwhile. A stalled request has used up its time.
func retriable(err error) bool {
	if r, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return r.StatusCode >= 500 && r.StatusCode != http.StatusNotImplemented || r.StatusCode == http.StatusTooManyRequests ||
			slices.Contains([]string{"RequestTimeout", "SlowDown", "InternalError", "BadDigest"}, r.Code)
	}
	return !errors.Is(err, errStalled) && !errors.Is(err, errCredentials) && !errors.Is(err, tier.ErrMissing)
}

// invalidKeys reports whether an error code means that the store does not accept the keys.
func invalidKeys(code string) bool {
	return slices.Contains([]string{"InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken",
		"TokenRefreshRequired", "Unauthorized"}, code)
}

// shorten removes the middle of a long message. Amazon states the cause last, after the role and the object.
func shorten(message string) string {
	const keptBytes = 300 // at each end
	if len(message) <= 2*keptBytes {
		return message
	}
	return strings.ToValidUTF8(message[:keptBytes]+" ... "+message[len(message)-keptBytes:], "")
}

// explain returns the cause of a failed request, with a remedy and without credentials.
func (s *Store) explain(err error) error {
	if errors.Is(err, tier.ErrMissing) || errors.Is(err, errCredentials) {
		return err
	}
	if r, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return fmt.Errorf("%s: %s%s", r.Code, shorten(s.keys.redact(r.Error())), s.remedy(r))
	}
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w; check --tier-endpoint, or set AWS_CA_BUNDLE to the server's CA file", err)
	}
	return fmt.Errorf("%w; check that %s (--tier-endpoint) is a reachable S3 server", err, s.client.EndpointURL())
}

func (s *Store) remedy(r minio.ErrorResponse) string {
	switch {
	case r.Region != "" && r.Region != s.region && r.StatusCode/100 != 5 && r.Code != minio.NoSuchBucket:
		return fmt.Sprintf("; the bucket is in region %q, not %q: set AWS_REGION, and check --tier-endpoint", r.Region, s.region)
	case r.Code == minio.AuthorizationHeaderMalformed || r.StatusCode/100 == 3:
		return fmt.Sprintf("; check --tier-endpoint and AWS_REGION (the region in use is %q)", s.region)
	case r.Code == minio.NoSuchBucket:
		return fmt.Sprintf("; create the bucket %q, or check --tier-url and --tier-endpoint", s.bucket)
	case r.Code == "PathStyleDomainForbidden" || r.Code == "VirtualHostDomainRequired":
		return "; set --tier-addressing virtual"
	case r.Code == "RequestTimeTooSkewed":
		return "; correct this node's clock"
	case r.Code == "InvalidObjectState":
		return "; restore the object, and remove the lifecycle rule that archives it"
	case strings.HasPrefix(r.Code, "KMS.") || r.Code == minio.AccessDenied && strings.Contains(r.Message, " kms:"):
		return "; check --tier-kms-key or the bucket's default key, and allow kms:GenerateDataKey and kms:Decrypt on it"
	case r.Code == minio.AccessDenied && strings.Contains(r.Message, "explicit deny"):
		return "; check that policy's Deny statements, and set --tier-encryption and --tier-kms-key if they require encryption"
	case r.Code == minio.AccessDenied:
		return "; check the credentials, and allow them s3:ListBucket on the bucket, and s3:GetObject, s3:PutObject and " +
			"s3:DeleteObject on the prefix"
	case invalidKeys(r.Code):
		return "; check the access key, the secret key and the session token"
	case r.XMLName.Local == "" && r.StatusCode/100 == 4:
		return "; check --tier-endpoint"
	}
	return ""
}
