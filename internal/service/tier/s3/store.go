package s3

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"trine/internal/service/tier"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

const (
	attemptsMax = 3
	retryDelay  = 50 * time.Millisecond // the library adds a random delay of up to 200 ms
)

// Store is a prefix in an S3 bucket. It implements tier.Store.
type Store struct {
	client         *minio.Client
	keys           *keySource
	role           *roleKeys          // nil unless the keys belong to an IAM role
	encryption     encrypt.ServerSide // nil selects the bucket's default
	bucket, region string
	prefix         string // empty, or ends in a slash
}

// String returns the location, such as s3://bucket/prefix.
func (s *Store) String() string { return strings.TrimSuffix("s3://"+s.bucket+"/"+s.prefix, "/") }

// retry runs an idempotent request for a key or a key prefix, and describes its failure.
func (s *Store) retry(ctx context.Context, verb, key string, request func() error) error {
	if !validKey(key + "x") {
		return fmt.Errorf("%s %s: invalid key %q", verb, s, key)
	}
	for attempt := 1; ; attempt++ {
		err := s.attempt(ctx, request)
		switch {
		case ctx.Err() != nil: // the library then ends listings and deletions without an error
			return fmt.Errorf("%s %s/%s: %w", verb, s, key, ctx.Err())
		case err == nil:
			return nil
		case attempt == attemptsMax || !retriable(err):
			return fmt.Errorf("%s %s/%s: %w", verb, s, key, s.explain(err))
		}
		ctxtime.Sleep(ctx, retryDelay<<attempt)
	}
}

// attempt runs a request. If the store refuses a role's keys, it repeats the request with new ones.
func (s *Store) attempt(ctx context.Context, request func() error) error {
	began := uptime.Now()
	err := request()
	code := minio.ToErrorResponse(err).Code
	if s.role == nil || !invalidKeys(code) && code != minio.AccessDenied { // Amazon denies access to a revoked session
		return err
	}
	replaced := s.role.replace(ctx, began)
	if !replaced {
		return err
	}
	return request()
}

func (s *Store) checkKeys(keys ...string) error {
	if i := slices.IndexFunc(keys, func(key string) bool { return !validKey(key) }); i >= 0 {
		return fmt.Errorf("invalid key %q for %s", keys[i], s)
	}
	return nil
}

// Put writes an object with a single request, which the server verifies with its MD5 sum. It does not use the parts
// after it has returned.
func (s *Store) Put(ctx context.Context, key string, parts [][]byte) error {
	if err := s.checkKeys(key); err != nil {
		return err
	}
	sum, size := md5.New(), int64(0)
	for _, part := range parts {
		sum.Write(part)
		size += int64(len(part))
	}
	digest := base64.StdEncoding.EncodeToString(sum.Sum(nil))
	return s.retry(ctx, "PUT", key, func() error {
		body := &partsReader{parts: slices.Clone(parts)}
		defer body.detach()
		info, err := minio.Core{Client: s.client}.PutObject(ctx, s.bucket, s.prefix+key, body, size, digest, "",
			minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption})
		if err == nil && info.ETag == "" {
			return errNotS3
		}
		return err
	})
}

// partsReader is the body of an upload. The HTTP client may still read it after the request has ended.
type partsReader struct {
	mu    sync.Mutex
	parts net.Buffers
}

func (r *partsReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.parts.Read(p)
}

func (r *partsReader) detach() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.parts = nil
}

// Get returns exactly size bytes of an object. The size must be positive.
func (s *Store) Get(ctx context.Context, key string, position, size int64) (data []byte, err error) {
	if err := s.checkKeys(key); err != nil {
		return nil, err
	}
	err = s.retry(ctx, "GET", key, func() (err error) {
		data, err = s.get(ctx, key, position, size)
		return err
	})
	if errors.Is(err, tier.ErrMissing) {
		// Proxies and some servers also answer 404 for a missing bucket. That is an outage, not a loss of data.
		if err := s.List(ctx, key, func(string, int64) bool { return false }); err != nil {
			return nil, err
		}
	}
	return data, err
}

func (s *Store) get(ctx context.Context, key string, position, size int64) ([]byte, error) {
	var options minio.GetObjectOptions
	options.Set("Range", fmt.Sprintf("bytes=%d-%d", position, position+size-1))
	body, info, header, err := minio.Core{Client: s.client}.GetObject(ctx, s.bucket, s.prefix+key, options)
	if code := minio.ToErrorResponse(err).Code; code == minio.NoSuchKey || code == minio.InvalidRange {
		return nil, fmt.Errorf("%w (%s)", tier.ErrMissing, code)
	} else if err != nil {
		return nil, err
	}
	defer body.Close()
	first, total := int64(0), info.Size // a server may send the whole object instead of the range
	if text := header.Get("Content-Range"); text != "" {
		_, err = fmt.Sscanf(text, "bytes %d-%d/%d", &first, new(int64), &total)
	}
	switch {
	case err != nil || info.ETag == "" || total < 0:
		return nil, errNotS3
	case total < position+size:
		return nil, fmt.Errorf("%w: it has %d bytes, expected at least %d", tier.ErrMissing, total, position+size)
	case first != position:
		return nil, fmt.Errorf("the response begins at byte %d instead of %d", first, position)
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(body, data); err != nil {
		return nil, err
	}
	return data, nil
}

// List calls visit for the objects whose keys begin with prefix, in the order of their keys, until it returns false.
func (s *Store) List(ctx context.Context, prefix string, visit func(key string, size int64) bool) error {
	last := ""
	return s.retry(ctx, "LIST", prefix, func() error {
		return s.list(ctx, prefix, minio.ListObjectsOptions{Recursive: true, StartAfter: last}, func(key string, size int64) bool {
			last = s.prefix + key
			return visit(key, size)
		})
	})
}

// Directories returns the names of the directories directly below a prefix that ends in a slash.
func (s *Store) Directories(ctx context.Context, prefix string) (names []string, err error) {
	err = s.retry(ctx, "LIST", prefix, func() error {
		names = nil
		return s.list(ctx, prefix, minio.ListObjectsOptions{}, func(key string, _ int64) bool {
			if name, ok := strings.CutSuffix(key[len(prefix):], "/"); ok && name != "" {
				names = append(names, name)
			}
			return true
		})
	})
	return names, err
}

func (s *Store) list(ctx context.Context, prefix string, options minio.ListObjectsOptions, visit func(string, int64) bool) error {
	options.Prefix, options.FetchOwner = s.prefix+prefix, new(false)
	for object := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if object.Err != nil {
			return object.Err
		}
		if strings.HasPrefix(object.Key, options.Prefix) && !visit(object.Key[len(s.prefix):], object.Size) {
			break
		}
	}
	return nil
}

// Delete deletes objects in batches. If the server refuses some, it still tries the others, and names the first.
func (s *Store) Delete(ctx context.Context, keys []string) (first error) {
	if err := s.checkKeys(keys...); err != nil {
		return err
	}
	for batch := range slices.Chunk(keys, 1000) {
		var refused []minio.RemoveObjectResult
		err := s.retry(ctx, "DELETE", batch[0], func() (err error) {
			refused, err = s.deleteBatch(ctx, batch)
			return err
		})
		if err != nil {
			return err
		}
		if len(refused) > 0 && first == nil {
			first = fmt.Errorf("DELETE s3://%s/%s (refused for %d of %d objects): %w", s.bucket, refused[0].ObjectName,
				len(refused), len(batch), s.explain(refused[0].Err))
		}
	}
	return first
}

// deleteBatch returns the objects that the server refused to delete, or the error of the whole request.
func (s *Store) deleteBatch(ctx context.Context, keys []string) (refused []minio.RemoveObjectResult, err error) {
	objects := make([]minio.ObjectInfo, len(keys))
	for i, key := range keys {
		objects[i].Key = s.prefix + key
	}
	results, err := s.client.RemoveObjectsWithIter(ctx, s.bucket, slices.Values(objects), minio.RemoveObjectsOptions{})
	if err != nil {
		return nil, err
	}
	for result := range results {
		switch r := minio.ToErrorResponse(result.Err); {
		case result.Err == nil || r.Code == minio.NoSuchKey:
		case r.StatusCode != 0 || retriable(result.Err) || r.Code == "":
			return nil, result.Err
		default:
			refused = append(refused, result)
		}
	}
	return refused, nil
}
