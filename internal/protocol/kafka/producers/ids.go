package producers

import (
	"strconv"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/interop"
)

// blockSize is the number of IDs that a node reserves at once.
const blockSize = 1000

// IDs allocates producer IDs. It is safe for concurrent use.
type IDs struct {
	cluster front.Cluster

	mu        sync.Mutex
	next, end int64 // the rest of this node's block
	reserving bool
	waiting   []func(int64, error)
}

// NewIDs returns an allocator, and starts to watch the reservations of other nodes and links.
func NewIDs(cluster front.Cluster) *IDs {
	ids := &IDs{cluster: cluster}
	cluster.Watch(interop.ProducersKey, ids.counterChanged)
	return ids
}

// Take returns an ID. If this node has none left, it reports false, and later calls then on the event loop.
func (ids *IDs) Take(then func(int64, error)) (int64, bool) {
	ids.mu.Lock()
	if ids.next < ids.end {
		id := ids.next
		ids.next++
		ids.mu.Unlock()
		return id, true
	}
	ids.waiting = append(ids.waiting, then)
	first := !ids.reserving
	ids.reserving = true
	ids.mu.Unlock()
	if first {
		ids.reserve()
	}
	return -1, false
}

// Discard drops the rest of this node's block.
func (ids *IDs) Discard() {
	ids.mu.Lock()
	defer ids.mu.Unlock()
	ids.next = ids.end
}

// NextID returns the lowest producer ID above all that nodes have reserved.
func NextID(cluster front.Cluster) int64 {
	d, _ := cluster.Get(interop.ProducersKey)
	next, _ := strconv.ParseInt(string(d.Value), 10, 64)
	return next
}

// counterChanged drops this node's block when a link has moved the IDs to another base; see interop.MoveProducerIDs.
func (ids *IDs) counterChanged(documents []core.Document) {
	const jump = 1 << 32 // a block that is so far behind is not worth keeping either
	ids.mu.Lock()
	defer ids.mu.Unlock()
	for _, d := range documents {
		if n, _ := strconv.ParseInt(string(d.Value), 10, 64); d.Key == interop.ProducersKey && max(n-ids.end, ids.end-n) > jump {
			ids.next = ids.end
		}
	}
}

// reserve reserves the next block, and serves the callers that wait for it.
func (ids *IDs) reserve() {
	var first int64
	front.UpdateOnLoop(ids.cluster, func(tx *front.Tx) error {
		var changes []core.Change
		first, changes = interop.ReserveProducerIDs(tx.Get, blockSize)
		tx.Apply(changes...)
		return nil
	}, func(err error) {
		ids.mu.Lock()
		waiting := ids.waiting
		ids.waiting, ids.reserving = nil, false
		if err == nil {
			ids.next, ids.end = first, first+blockSize
		}
		ids.mu.Unlock()
		for _, then := range waiting {
			if err != nil {
				then(-1, err)
			} else if id, ok := ids.Take(then); ok {
				then(id, nil)
			}
		}
	})
}
