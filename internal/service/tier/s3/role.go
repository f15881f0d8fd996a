package s3

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"trine/internal/util/uptime"
)

// refreshIntervalMin is the minimum time between two requests to the source of a role's keys.
const refreshIntervalMin = 5 * time.Second

// roleKeys caches the temporary keys of an IAM role. It refreshes them in the background, so that a source that fails
// or hangs affects no request until they expire.
type roleKeys struct {
	source credentials.Provider
	client *http.Client

	mu        sync.Mutex
	keys      credentials.Value
	err       error     // of the last refresh
	endedAt   time.Time // of the last refresh
	refreshAt time.Time // after 80% of the keys' lifetime
	expiresAt time.Time
	running   chan struct{} // closed when the current refresh ends; nil if there is none
}

func newRoleKeys(source credentials.Provider, transport *transport) *roleKeys {
	// A redirect could send the service account's token to another host.
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &roleKeys{source: source, client: &http.Client{Transport: transport, CheckRedirect: noRedirects}}
}

// IsExpired disables the library's own cache.
func (r *roleKeys) IsExpired() bool { return true }

func (r *roleKeys) Retrieve() (credentials.Value, error) { return r.get(context.Background()) }

func (r *roleKeys) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	if c == nil || c.Context == nil {
		return r.Retrieve()
	}
	return r.get(c.Context)
}

// get returns the keys. It waits for the source only if they have expired.
func (r *roleKeys) get(ctx context.Context) (credentials.Value, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := uptime.Now()
	if !now.Before(r.refreshAt) {
		r.startRefresh()
	}
	if now.Before(r.expiresAt) {
		return r.keys, nil
	}
	if err := r.awaitRefresh(ctx); err != nil {
		return credentials.Value{}, err
	}
	return r.keys, nil
}

// replace refreshes the keys after the store has refused a request that began at the given time. It reports whether
// the source has provided keys since then.
func (r *roleKeys) replace(ctx context.Context, began time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.startRefresh()
	err := r.awaitRefresh(ctx)
	return err == nil && !r.endedAt.Before(began)
}

// startRefresh asks the source for keys, unless a refresh is running or has just ended. The caller holds mu.
func (r *roleKeys) startRefresh() {
	if r.running == nil && uptime.Since(r.endedAt) >= refreshIntervalMin {
		r.running = make(chan struct{})
		go r.refresh() // the transport ends a stalled request
	}
}

// awaitRefresh returns the result of the running or the last refresh. It releases mu while it waits.
func (r *roleKeys) awaitRefresh(ctx context.Context) error {
	if running := r.running; running != nil {
		r.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
		}
		r.mu.Lock()
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return r.err
}

func (r *roleKeys) refresh() {
	keys, err := r.source.RetrieveWithCredContext(&credentials.CredContext{Client: r.client})
	r.mu.Lock()
	defer r.mu.Unlock()
	now := uptime.Now()
	if err == nil {
		lifetime := max(0, time.Until(keys.Expiration))
		r.keys, r.refreshAt, r.expiresAt = keys, now.Add(lifetime/5*4), now.Add(lifetime)
	} else if r.err == nil && now.Before(r.expiresAt) {
		slog.Warn("failed to refresh the bucket's credentials; using the current ones", "expires", r.keys.Expiration, "err", err)
	}
	close(r.running)
	r.err, r.endedAt, r.running = err, now, nil
}
