package links

import (
	"context"
	"sync"

	"trine/internal/util/ctxtime"
	"trine/internal/util/memory"
)

// Acquire waits until it has reserved bytes of the links' memory. The caller must not hold memory that only it can
// release. release may be called more than once.
func (m *Manager) Acquire(ctx context.Context, bytes int) (release func(), err error) {
	r, err := m.o.Budget.Account().Reserve(ctx, memory.Links, bytes, bytes)
	return sync.OnceFunc(r.Release), err
}

// Throttle counts bytes against --outbound-rate-max, and waits until the transfers before them are within that limit.
func (m *Manager) Throttle(ctx context.Context, bytes int) error {
	if wait := m.o.Policy.Reserve(bytes); wait > 0 {
		return ctxtime.Sleep(ctx, wait)
	}
	return nil
}
