package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/service/tier"
)

// The faults of the bucket.
const (
	bucketFails = "bucket request failed"
	bucketLate  = "bucket request took effect after failing"
	bucketHangs = "bucket hangs"
)

// bucketTimeout is how long a request to a hanging bucket takes to fail.
const bucketTimeout = 10 * core.Second

var errBucket = errors.New("simulated failure of the bucket")

// bucket is the model of an object store. It implements tier.Store.
type bucket struct {
	w       *World
	objects map[string][]byte

	latency   core.Time // of each request; 0: drawn from the seed
	failing   int       // percentage of the requests that fail
	hangsTill core.Time
	forbidden []string // keys that cannot be read

	gets     int
	onPut    func(key string)
	onDelete func(key string)
}

func (b *bucket) String() string { return "s3://simulated" }

func (b *bucket) hangs() bool { return b.w.now < b.hangsTill }

func (b *bucket) fails() bool {
	if b.failing == 0 || !b.w.chance(b.failing) {
		return false
	}
	b.w.fired(bucketFails)
	return true
}

// change carries out a write. One that fails may still take effect, at once or later.
func (b *bucket) change(effect func()) error {
	if !b.fails() {
		effect()
		return nil
	}
	if b.w.chance(60) {
		b.w.fired(bucketLate)
		b.w.After(b.w.between(0, 2*core.Second), effect)
	}
	return errBucket
}

func (b *bucket) Put(_ context.Context, key string, parts [][]byte) error {
	data := bytes.Join(parts, nil)
	return b.change(func() {
		if b.w.trace("bucket: put %s", key); b.onPut != nil {
			b.onPut(key)
		}
		if old, exists := b.objects[key]; exists && !bytes.Equal(old, data) && !strings.HasSuffix(key, "/marker") {
			b.w.bad(Differs, "object %s was replaced by other bytes", key)
		}
		if !b.w.lies.dropsUpload(key) {
			b.objects[key] = data
		}
	})
}

func (b *bucket) Get(_ context.Context, key string, position, size int64) ([]byte, error) {
	if b.gets++; b.fails() || slices.Contains(b.forbidden, key) {
		return nil, errBucket
	}
	data, exists := b.objects[key]
	if !exists || position+size > int64(len(data)) {
		return nil, fmt.Errorf("get %s: %w", key, tier.ErrMissing)
	}
	return slices.Clone(data[position : position+size]), nil
}

func (b *bucket) keys(prefix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.objects)), func(key string) bool { return !strings.HasPrefix(key, prefix) })
}

func (b *bucket) List(_ context.Context, prefix string, visit func(string, int64) bool) error {
	if b.fails() {
		return errBucket
	}
	for _, key := range b.keys(prefix) {
		if !visit(key, int64(len(b.objects[key]))) {
			break
		}
	}
	return nil
}

func (b *bucket) Directories(_ context.Context, prefix string) (names []string, err error) {
	if b.fails() {
		return nil, errBucket
	}
	for _, key := range b.keys(prefix) {
		if name, _, found := strings.Cut(key[len(prefix):], "/"); found {
			names = append(names, name)
		}
	}
	return slices.Compact(names), nil
}

func (b *bucket) Delete(_ context.Context, keys []string) error {
	return b.change(func() {
		for _, key := range keys {
			if b.w.trace("bucket: delete %s", key); b.onDelete != nil {
				b.onDelete(key)
			}
			delete(b.objects, key)
		}
	})
}

// listed returns the keys that a manifest needs, and its data objects. It omits the contents of a missing index.
func (b *bucket) listed(m *core.Manifest) (keys []string, data []core.TierObject) {
	if m == nil {
		return nil, nil
	}
	for _, o := range m.Objects {
		key, objects := tier.Key(m.Directory, &o), []core.TierObject{o}
		if o.Listed > 0 {
			keys, objects = append(keys, key), core.ObjectsFrom(tier.DecodeIndex(b.objects[key]), m.Start)
		}
		for _, o := range objects {
			keys, data = append(keys, tier.Key(m.Directory, &o)), append(data, o)
		}
	}
	return keys, data
}
