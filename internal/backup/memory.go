package backup

import (
	"sync"

	"trine/internal/front/socket"
)

// memory is the part of the node's budget that backups and restores use to keep distant nodes busy.
type memory struct {
	budget *socket.Budget

	mu       sync.Mutex
	reserved int
}

// reserve counts up to want bytes against the budget until release is called. All transfers together get a quarter of
// the budget, and nothing while memory is low. A transfer that gets nothing moves one block at a time.
func (m *memory) reserve(want int) (got int, release func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.budget.Near() {
		got = max(min(want, int(m.budget.Max()/4)-m.reserved), 0)
	}
	m.reserved += got
	m.budget.Keep(got)
	return got, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.reserved -= got
		m.budget.Keep(-got)
	}
}
