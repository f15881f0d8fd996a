package topology

import (
	"cmp"
	"math"
	"slices"
	"strconv"
)

// PartitionOrder is the binding argument that holds the index of a super stream's partition.
const PartitionOrder = "x-stream-partition-order"

// Partitions returns the partitions of a shared topic, or else the queues that are bound to an exchange, in the
// order of their indexes.
func (v *View) Partitions(vhost, exchange string) (queues []*Queue) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	h := v.vhosts[vhost]
	if h == nil {
		return nil
	}
	if x := h.exchanges[exchange]; x != nil && x.parts != nil {
		return slices.DeleteFunc(slices.Clone(x.parts), func(q *Queue) bool { return q == nil })
	}
	bindings := slices.SortedFunc(slices.Values(h.bySource[exchange].Items), func(a, b *Binding) int {
		return cmp.Or(cmp.Compare(a.partitionIndex(), b.partitionIndex()), cmp.Compare(a.Destination, b.Destination))
	})
	for _, b := range bindings {
		if b.linked && b.queue != nil {
			queues = append(queues, b.queue)
		}
	}
	return queues
}

// partitionIndex returns the index in a binding's arguments. Bindings without one come last.
func (b *Binding) partitionIndex() int64 {
	v, _ := b.Arguments.Get(PartitionOrder)
	if n, ok := v.Int(); ok {
		return n
	}
	text, _ := v.Text()
	if n, err := strconv.ParseInt(string(text), 10, 64); err == nil {
		return n
	}
	return math.MaxInt64
}
