package outbox

import (
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// dropExpired fails and frees the batches that have timed out.
//
// A leader may have such a batch, or still receive it, so its sequence numbers are never used again. The next batch
// that is sent names an earlier predecessor, which the leader accepts in either case. If the dropped batch arrives after
// that one, the leader discards it as a duplicate.
func (r *Route) dropExpired() {
	r.inflight = slices.DeleteFunc(r.inflight, func(b *batch) bool {
		if r.box.Loop.Now.Mono < b.deadline {
			return false
		}
		b.complete(core.Appended{}, core.Fail("append", core.Unknown, "timed out waiting for the leader to acknowledge the write"))
		for _, id := range append(b.earlierCalls, b.call) {
			r.box.RPC.Forget(id)
		}
		b.data, b.parts = nil, nil // a local leader still refers to b
		return true
	})
}

// renumber sets a batch's final sequence numbers, before its first attempt. It reuses those of dropped batches that
// were never sent. In a long outage, they could otherwise wrap around, and new batches would look like duplicates.
func (r *Route) renumber(b *batch) {
	if b.first != r.unsent {
		record.SetSequence(b.data, int64(r.box.Meta.Session), r.unsent)
		b.first, b.last = r.unsent, (b.last-b.first+r.unsent)&math.MaxInt32
	}
	r.unsent = (b.last + 1) & math.MaxInt32
	if r.builder == nil && b == r.inflight[len(r.inflight)-1] {
		r.sequence = r.unsent
	}
}
