package bulkapi

import (
	"context"
	"sync"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/service/bulk"
	"trine/internal/util/memory"
)

// batchCopies is how many copies of a batch exist while a node converts it.
const batchCopies = 4

// reserve waits until the node has memory for a batch of n bytes.
func (a *API) reserve(ctx context.Context, use memory.Use, n int) (memory.Reservation, error) {
	ctx, cancel := context.WithTimeout(ctx, await.Timeout)
	defer cancel()
	r, err := a.o.Account.Reserve(ctx, use, n*batchCopies, n*batchCopies)
	if err != nil {
		return r, core.Fail("transfer messages", core.Unavailable, "the node is low on memory (--memory-max); retry later")
	}
	return r, nil
}

// batchSize returns the size of a batch for a client that wants the given size. A batch exceeds bulk.BatchBytes only
// while the node has memory to spare.
func (a *API) batchSize(want int) int {
	spare := a.o.Account.Available(memory.Admin)
	return max(min(want, bulk.LargeBatchBytes, spare/batchCopies), bulk.BatchBytes)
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
