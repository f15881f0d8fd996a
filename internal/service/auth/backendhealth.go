package auth

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"trine/internal/util/uptime"
)

// Pinger is a Backend that can check its service without a user's credentials.
type Pinger interface {
	// Ping returns an error if the service cannot be used. It must apply the backend's timeout.
	Ping(ctx context.Context) error
}

// GroupReporter is a Backend whose configuration gives deny rules to groups.
type GroupReporter interface {
	// MissingGroups returns the sorted names of those groups that it last failed to find. It must not block.
	MissingGroups() []string
}

const (
	// pingInterval is the time between two pings of a backend that answers no client.
	pingInterval = 10 * time.Second
	// failureMemory is how long a client's failed call counts as an outage if no other call follows. A ping cannot end
	// such an outage, because a service may accept connections and fail all requests.
	failureMemory = time.Minute
)

// BackendStatus is the state of an external backend on this node.
type BackendStatus struct {
	Name  string
	Error string    // empty if the backend is available
	Since time.Time // when the outage began, from uptime.Now

	MissingGroups []string // see GroupReporter
}

// backendHealth tracks the outages of one backend. It is safe for concurrent use.
type backendHealth struct {
	mu       sync.Mutex
	pingErr  error
	callErr  error
	lastCall time.Time
	since    time.Time
}

// errLocked returns why the backend is unavailable, or nil.
func (h *backendHealth) errLocked() error {
	if h.pingErr == nil && uptime.Since(h.lastCall) < failureMemory {
		return h.callErr
	}
	return h.pingErr
}

func (h *backendHealth) update(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.errLocked() == nil {
		h.since = uptime.Now()
	}
	change()
}

// recordCall records the result of a client's call. err is nil if the service has answered, even with a refusal.
func (h *backendHealth) recordCall(err error) {
	h.update(func() {
		if h.callErr, h.lastCall = err, uptime.Now(); err == nil {
			h.pingErr = nil
		}
	})
}

func (h *backendHealth) recordPing(err error) {
	h.update(func() {
		if err == nil && h.pingErr != nil { // the calls failed for the same reason as the pings
			h.callErr = nil
		}
		h.pingErr = err
	})
}

func (h *backendHealth) answeredRecently() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.callErr == nil && uptime.Since(h.lastCall) < pingInterval
}

func (h *backendHealth) status(name string) BackendStatus {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.errLocked(); err != nil {
		return BackendStatus{Name: name, Error: fmt.Sprintf("%.300v", err), Since: h.since}
	}
	return BackendStatus{Name: name}
}

// BackendStatuses returns the state of each external backend, sorted by name.
func (g *Gate) BackendStatuses() (all []BackendStatus) {
	for _, name := range slices.Sorted(maps.Keys(g.backends)) {
		b := g.backends[name]
		status := b.logins.status(name)
		if status.Error == "" && b.Decisions != nil { // a service may accept logins and fail to decide permissions
			status = b.Decisions.health.status(name)
		}
		if r, ok := b.Backend.(GroupReporter); ok {
			status.MissingGroups = r.MissingGroups()
		}
		all = append(all, status)
	}
	return all
}

// MonitorBackends starts to ping the external backends until ctx ends, so that BackendStatuses shows the beginning and
// the end of an outage even if no client logs in.
func (g *Gate) MonitorBackends(ctx context.Context) {
	for _, b := range g.backends {
		if p, ok := b.Backend.(Pinger); ok {
			b.running.start(func(untilClosed context.Context) {
				untilClosed, cancel := context.WithCancel(untilClosed)
				defer cancel()
				defer context.AfterFunc(ctx, cancel)()
				b.monitor(untilClosed, p)
			})
		}
	}
}

func (b *backendCache) monitor(ctx context.Context, p Pinger) {
	for ticks := time.Tick(pingInterval); ; {
		if !b.logins.answeredRecently() {
			b.logins.recordPing(p.Ping(ctx))
		}
		select {
		case <-ticks:
		case <-ctx.Done():
			return
		}
	}
}
