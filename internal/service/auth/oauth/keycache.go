package oauth

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

const (
	fetchInterval = 2 * time.Second  // minimum time between fetches, so that clients cannot flood the provider
	retryMax      = 30 * time.Second // maximum time between fetches while they fail
	keyWaitMax    = 4 * time.Second  // how long a login waits for a fetch; AMQP clients give up after 5s

	waitingBytesMax = 2 << 20 // total size of the tokens that wait for a fetch
	waiterBytesMin  = 1 << 10 // what a smaller token counts as
)

// keyCache holds the last key set that was fetched successfully.
type keyCache struct {
	fetch  func(context.Context) ([]key, error)
	log    *slog.Logger
	demand chan struct{} // requests a fetch before the scheduled one

	waiting atomic.Int64 // bytes of the tokens that wait for a fetch

	mu        sync.Mutex
	keys      []key
	fetchedAt time.Time
	err       error         // of the last fetch
	next      chan struct{} // closed when the next fetch to start has finished
}

func newKeyCache(fetch func(context.Context) ([]key, error), log *slog.Logger) *keyCache {
	return &keyCache{fetch: fetch, log: log, demand: make(chan struct{}, 1), next: make(chan struct{})}
}

// run fetches the key set now, every refresh interval and on demand, until ctx is canceled.
func (c *keyCache) run(ctx context.Context, refresh time.Duration) {
	retry := fetchInterval
	for {
		pause := refresh
		if err := c.update(ctx); err != nil {
			pause, retry = min(retry, refresh), min(2*retry, retryMax)
		} else {
			retry = fetchInterval
		}
		scheduled := time.After(pause)
		if ctxtime.Sleep(ctx, fetchInterval) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-scheduled:
		case <-c.demand:
		}
	}
}

// update fetches the key set once. A new set replaces the old one, so that withdrawn keys stop working.
func (c *keyCache) update(ctx context.Context) error {
	c.mu.Lock()
	done := c.next
	c.next = make(chan struct{})
	select {
	case <-c.demand: // this fetch satisfies it
	default:
	}
	c.mu.Unlock()
	defer close(done)

	keys, err := c.fetch(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case ctx.Err() != nil:
	case err != nil && c.err == nil:
		c.log.Warn("failed to fetch OAuth signing keys; retrying", "cached_keys", len(c.keys), "err", err)
	case err == nil && (c.err != nil || !slices.Equal(keyIDs(keys), keyIDs(c.keys))):
		c.log.Info("fetched OAuth signing keys", "key_ids", keyIDs(keys))
	}
	if c.err = err; err == nil {
		c.keys, c.fetchedAt = keys, uptime.Now()
	}
	return err
}

func keyIDs(keys []key) []string {
	ids := make([]string, len(keys))
	for i, k := range keys {
		ids[i] = k.id
	}
	slices.Sort(ids)
	return ids
}

// current returns the cached keys, and the time and error of their last fetch.
func (c *keyCache) current() ([]key, time.Time, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys, c.fetchedAt, c.err
}

// refresh waits for a fetch that starts after the call. Concurrent callers share the fetch. size is the size of the
// caller's token. An error means that the keys may be out of date.
func (c *keyCache) refresh(ctx context.Context, size int) error {
	c.mu.Lock()
	done := c.next
	select {
	case c.demand <- struct{}{}:
	default:
	}
	c.mu.Unlock()

	// Anyone can send a token with an unknown key and disconnect, so the connection limits do not bound the waiters.
	weight := int64(max(size, waiterBytesMin))
	defer c.waiting.Add(-weight)
	if c.waiting.Add(weight) > waitingBytesMax {
		return errors.New("too many logins are waiting for the provider")
	}
	ctx, cancel := context.WithTimeout(ctx, keyWaitMax)
	defer cancel()
	select {
	case <-done:
		_, _, err := c.current()
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
