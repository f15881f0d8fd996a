package tier

import (
	"context"
	"errors"
)

// ErrMissing is wrapped by the error of a Get whose bucket exists, but lacks the object or part of the range.
var ErrMissing = errors.New("object is missing or truncated")

// Store is a prefix in a bucket. Keys are relative to it. The methods block, may be called concurrently, and must fail
// in bounded time if the server does not respond. Their errors must not contain credentials.
type Store interface {
	// Put creates or replaces an object that consists of the given parts.
	Put(ctx context.Context, key string, parts [][]byte) error
	// Get returns exactly size bytes of an object.
	Get(ctx context.Context, key string, position, size int64) ([]byte, error)
	// List calls visit for the objects whose keys begin with prefix, in the order of their keys, until it returns false.
	List(ctx context.Context, prefix string, visit func(key string, size int64) bool) error
	// Directories returns the names, without slashes, of the directories directly below a prefix that ends in a slash.
	Directories(ctx context.Context, prefix string) ([]string, error)
	// Delete deletes objects. It is no error if one does not exist.
	Delete(ctx context.Context, keys []string) error
	// String returns the location, such as s3://bucket/prefix.
	String() string
}
