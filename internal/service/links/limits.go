package links

import (
	"context"
	"sync"
	"time"

	"trine/internal/front/socket"
	"trine/internal/util/ctxtime"
)

// memoryRetryInterval is how often Acquire checks whether memory has become available.
const memoryRetryInterval = 5 * time.Millisecond

// memory tracks what the links on this node have taken from the memory budget.
type memory struct {
	budget *socket.Budget

	mu   sync.Mutex
	used int
}

// take admits one request whatever its size, so that links make progress under any load.
func (m *memory) take(bytes int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.used > 0 && (int64(m.used+bytes) > m.budget.Max()/4 || m.budget.Near()) {
		return false
	}
	m.used += bytes
	m.budget.Keep(bytes)
	return true
}

func (m *memory) release(bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used -= bytes
	m.budget.Keep(-bytes)
}

// Acquire counts bytes against the node's memory budget until release is called. It waits while the node's links
// use a quarter of the budget or memory is short, unless they use none. So the caller must not wait for it while
// holding memory that only the caller can release. release may be called more than once.
func (m *Manager) Acquire(ctx context.Context, bytes int) (release func(), err error) {
	for !m.memory.take(bytes) {
		if err := ctxtime.Sleep(ctx, memoryRetryInterval); err != nil {
			return func() {}, err
		}
	}
	return sync.OnceFunc(func() { m.memory.release(bytes) }), nil
}

// Throttle counts bytes against --outbound-rate-max, and waits until the transfers before them are within that limit.
func (m *Manager) Throttle(ctx context.Context, bytes int) error {
	if wait := m.o.Policy.Reserve(bytes); wait > 0 {
		return ctxtime.Sleep(ctx, wait)
	}
	return nil
}
