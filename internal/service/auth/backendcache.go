package auth

import (
	"context"
	"crypto/sha256"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/util/uptime"
)

// Limits for each backend on each node.
const (
	backendCallsMax   = 16     // calls in progress
	backendWaitingMax = 4096   // different calls in progress or waiting for their turn
	backendEntriesMax = 20_000 // cached results
	backendQueueMax   = 5 * time.Second
)

// callKey is a keyed hash of a call's arguments, so that the cache contains no passwords.
type callKey [sha256.Size]byte

// backendCache limits the calls to a backend, lets equal calls share one result, and keeps successful results.
type backendCache struct {
	BackendOptions
	name    string
	log     *slog.Logger
	slots   chan struct{}
	failing atomic.Bool // the last call failed
	logins  backendHealth
	running *callGroup

	mu      sync.Mutex
	calls   map[callKey]*backendCall
	entries map[callKey]cacheEntry
	cleared int // counts the calls of forgetUsers
}

type backendCall struct {
	done     chan struct{}
	identity *Identity
	err      error
	cleared  int // backendCache.cleared when the call began
}

type cacheEntry struct {
	identity *Identity
	at       time.Time // when the call began
}

func newBackendCache(name string, o BackendOptions, log *slog.Logger) *backendCache {
	if o.Decisions != nil {
		o.Decisions.log = log.With("backend", name)
	}
	return &backendCache{BackendOptions: o, name: name, log: log, slots: make(chan struct{}, backendCallsMax), running: newCallGroup(),
		calls: map[callKey]*backendCall{}, entries: map[callKey]cacheEntry{}}
}

var (
	errBackendBusy = errors.New("too many logins are waiting for the backend")
	errBackendSlow = errors.New("the backend did not respond in time")
)

// get returns a result that is younger than ttl, or else the result of ask. If ctx ends first, the call continues, so
// that its result is cached for the client's next attempt.
func (b *backendCache) get(ctx context.Context, key callKey, ttl time.Duration, ask askBackend) (*Identity, error) {
	b.mu.Lock()
	if e, ok := b.entries[key]; ok && uptime.Since(e.at) < ttl {
		b.mu.Unlock()
		return e.identity, nil
	}
	call := b.calls[key]
	if call == nil && len(b.calls) < backendWaitingMax {
		call = &backendCall{done: make(chan struct{}), cleared: b.cleared}
		if !b.running.start(func(ctx context.Context) { b.run(ctx, key, call, ttl, ask) }) {
			b.mu.Unlock()
			return nil, errGateClosed
		}
		b.calls[key] = call
	}
	b.mu.Unlock()
	if call == nil {
		return nil, errBackendBusy
	}
	select {
	case <-call.done:
		return call.identity, call.err
	case <-ctx.Done():
		return nil, errBackendSlow
	}
}

// askBackend is one call of a backend's Authenticate or Lookup.
type askBackend func(context.Context) (*Identity, error)

func (b *backendCache) run(ctx context.Context, key callKey, call *backendCall, ttl time.Duration, ask askBackend) {
	var began time.Time
	select {
	case b.slots <- struct{}{}:
		began = uptime.Now()
		call.identity, call.err = b.ask(ctx, ask)
		<-b.slots
	case <-time.After(backendQueueMax):
		call.err = errBackendBusy
	case <-ctx.Done():
		call.err = errGateClosed
	}
	b.mu.Lock()
	delete(b.calls, key)
	if core.KindOf(call.err) == core.Denied {
		delete(b.entries, key)
	} else if call.err == nil && ttl > 0 && call.cleared == b.cleared {
		b.evict(ttl)
		b.entries[key] = cacheEntry{call.identity, began}
	}
	b.mu.Unlock()
	close(call.done)
}

// ask calls the backend, and logs when it fails and when it recovers.
func (b *backendCache) ask(ctx context.Context, ask askBackend) (*Identity, error) {
	id, err := ask(ctx)
	if ctx.Err() != nil {
		return nil, errGateClosed
	}
	if err == nil {
		err = b.authorize(id)
	}
	failed := err != nil && core.KindOf(err) != core.Denied
	if failed {
		b.logins.recordCall(err)
	} else {
		b.logins.recordCall(nil)
	}
	if wasFailing := b.failing.Swap(failed); failed && !wasFailing {
		b.log.Warn("authentication backend is unavailable", "backend", b.name, "err", err)
	} else if wasFailing && !failed {
		b.log.Info("authentication backend is available again", "backend", b.name)
	}
	return id, err
}

func (b *backendCache) authorize(id *Identity) error {
	id.Backend = b.name
	b.Backend.Authorize(id)
	return id.compile()
}

func (b *backendCache) forget(key callKey) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.entries, key)
}

// forgetUsers removes the cached logins and decisions of some users. The results of calls in progress are not cached.
func (b *backendCache) forgetUsers(selected func(user string) bool) {
	b.mu.Lock()
	b.cleared++
	maps.DeleteFunc(b.entries, func(_ callKey, e cacheEntry) bool { return selected(e.identity.Name) })
	b.mu.Unlock()
	if b.Decisions != nil {
		b.Decisions.forgetUsers(selected)
	}
}

// evict removes the expired entries among a few random ones, and makes room for one more.
func (b *backendCache) evict(ttl time.Duration) {
	const samples = 8
	n := 0
	for key, e := range b.entries {
		if uptime.Since(e.at) >= ttl || len(b.entries) >= backendEntriesMax {
			delete(b.entries, key)
		}
		if n++; n == samples {
			return
		}
	}
}
