package bulkapi

import (
	"context"
	"sync"
	"time"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/service/bulk"
	"trine/internal/util/ctxtime"
)

// batchCopies is how many copies of a batch exist while a node converts it.
const batchCopies = 4

// memory tracks the share of the node's memory budget that batches use.
type memory struct {
	budget *socket.Budget

	mu       sync.Mutex
	reserved int // bytes of the budget
}

// reserve waits until the node has memory for a batch of n bytes, and counts it in the budget until release is called.
// All batches together take at most a quarter of the budget, but a single one is admitted whatever its size.
func (m *memory) reserve(ctx context.Context, n int) (release func(), err error) {
	n *= batchCopies
	ctx, cancel := context.WithTimeout(ctx, await.Timeout)
	defer cancel()
	for !m.tryReserve(n) {
		if ctxtime.Sleep(ctx, 10*time.Millisecond) != nil {
			return nil, core.Fail("transfer messages", core.Unavailable, "the node is low on memory (--memory-max); retry later")
		}
	}
	m.budget.Keep(n)
	return func() {
		m.budget.Keep(-n)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.reserved -= n
	}, nil
}

// batchSize returns the size of a batch for a client that wants the given size. A batch exceeds bulk.BatchBytes only
// while the node has memory to spare.
func (m *memory) batchSize(want int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.budget.Near() {
		return bulk.BatchBytes
	}
	spare := int(m.budget.Max()/4) - m.reserved
	return max(min(want, bulk.LargeBatchBytes, spare/batchCopies), bulk.BatchBytes)
}

func (m *memory) tryReserve(n int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reserved > 0 && (m.budget.Short() || int64(m.reserved+n) > m.budget.Max()/4) {
		return false
	}
	m.reserved += n
	return true
}

var batchPool = sync.Pool{New: func() any { return new(bulk.Batch) }}

func takeBatch(bytesMax int) *bulk.Batch {
	b := batchPool.Get().(*bulk.Batch)
	b.BytesMax = bytesMax
	return b
}

func putBatch(b *bulk.Batch) {
	if b.Reset(); cap(b.Data) <= 2*bulk.BatchBytes {
		batchPool.Put(b)
	}
}
