package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Config selects a bucket and the source of its credentials. The standard AWS_* variables supply the rest.
type Config struct {
	URL                 string // s3://BUCKET/PREFIX
	Endpoint            string // empty: from the environment, or Amazon S3
	Addressing          string // "path" or "virtual"; empty: selected by the endpoint
	CredentialsFile     string
	InstanceCredentials bool
	Encryption          string // "AES256" or "aws:kms"; empty: the bucket's default
	KMSKey              string

	StallTimeout time.Duration // how long a request may make no progress; zero means 10 s
}

var addressingStyles = map[string]minio.BucketLookupType{
	"": minio.BucketLookupAuto, "path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS}

// Check validates the settings without reading any file.
func (c Config) Check() error {
	_, _, err := c.location()
	if err == nil {
		_, err = c.endpoint()
	}
	if err == nil {
		_, err = c.encryption()
	}
	if _, known := addressingStyles[c.Addressing]; err == nil && !known {
		err = fmt.Errorf("invalid --tier-addressing %q (use path or virtual)", c.Addressing)
	}
	if err == nil && c.InstanceCredentials && c.CredentialsFile != "" {
		err = errors.New("--tier-credentials-file and --tier-instance-credentials cannot be combined")
	}
	return err
}

// MayContainSecret reports whether a URL has user information or a query, so that it must not be printed.
func MayContainSecret(rawURL string) bool { return strings.ContainsAny(rawURL, "@?") }

func secretInURL(setting string) error {
	return fmt.Errorf("invalid %s: the URL must not contain credentials or a query; "+
		"use AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or --tier-credentials-file", setting)
}

// location returns the bucket, and the prefix, which is empty or ends in a slash.
func (c Config) location() (bucket, prefix string, err error) {
	if MayContainSecret(c.URL) {
		return "", "", secretInURL("--tier-url")
	}
	rest, ok := strings.CutPrefix(c.URL, "s3://")
	bucket, prefix, _ = strings.Cut(strings.TrimSuffix(rest, "/")+"/", "/")
	switch {
	case !ok || strings.Contains(bucket, ":"):
		err = errors.New("expected s3://BUCKET/PREFIX; specify the server with --tier-endpoint")
	case s3utils.IsS3ExpressBucket(bucket):
		err = errors.New("directory buckets are not supported, because they do not list keys in order")
	case prefix != "" && !validKey(strings.TrimSuffix(prefix, "/")) || s3utils.EncodePath(prefix) != prefix:
		err = errors.New("the prefix must consist of letters, digits and -_.~, with single slashes and no . or .. between them")
	default:
		err = s3utils.CheckValidBucketName(bucket)
	}
	if err != nil {
		return "", "", fmt.Errorf("invalid --tier-url %q: %w", c.URL, err)
	}
	return bucket, prefix, nil
}

// validKey reports whether a key means the same to servers and proxies that normalize paths.
func validKey(key string) bool { return key != "" && path.Clean("/"+key) == "/"+key }

func (c Config) endpoint() (*url.URL, error) {
	setting, value := "--tier-endpoint", c.Endpoint
	for _, name := range []string{"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"} {
		if value == "" {
			setting, value = name, os.Getenv(name)
		}
	}
	if MayContainSecret(value) {
		return nil, secretInURL(setting)
	}
	u, err := url.Parse(strings.TrimSuffix(cmp.Or(value, "https://s3.amazonaws.com"), "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.Path+u.Fragment != "" {
		return nil, fmt.Errorf("invalid %s %q: expected https://HOST[:PORT] or http://HOST[:PORT], without a bucket or path", setting, value)
	}
	return u, nil
}

// Open returns the store that c describes. It reads the credentials and AWS_CA_BUNDLE, but sends no request.
func Open(c Config) (*Store, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	transport, err := newTransport(cmp.Or(c.StallTimeout, 10*time.Second))
	if err != nil {
		return nil, err
	}
	return c.open(transport)
}

func (c Config) open(transport *transport) (s *Store, err error) {
	s = &Store{}
	if s.keys, err = c.keySource(); err != nil {
		return nil, err
	}
	if c.InstanceCredentials {
		s.role = newRoleKeys(s.keys.Provider, transport)
		s.keys.Provider = s.role
	}
	s.bucket, s.prefix, _ = c.location() // Open has checked all three
	s.encryption, _ = c.encryption()
	endpoint, _ := c.endpoint()
	// Without a region, the client would need the permission s3:GetBucketLocation.
	s.region = cmp.Or(s3utils.GetRegionFromURL(*endpoint), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1")
	s.client, err = minio.New(endpoint.Host, &minio.Options{Creds: credentials.New(s.keys), Secure: endpoint.Scheme == "https",
		Region: s.region, Transport: transport, BucketLookup: addressingStyles[c.Addressing],
		MaxRetries: 1}) // Store.retry also covers broken response bodies
	if err != nil {
		return nil, fmt.Errorf("invalid --tier-endpoint %q: %w", endpoint, err)
	}
	s.client.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack."))
	return s, nil
}
