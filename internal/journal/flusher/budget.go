package flusher

import "trine/internal/core"

// savedMsMax is how much unused time a flushBudget saves up. It is the interval of the cleaner.
const savedMsMax = 1000

// flushBudget allows one flush of a segment per AgedFlushEveryMs. Flushes for age and for checkpoints are charged to it
// but never wait for it, so idle streams get what those leave. It is guarded by the index lock.
type flushBudget struct {
	ms         int64 // negative if it is overdrawn
	refilledAt core.Stamp
}

// refill adds the time since the previous call, and cancels any remaining debt.
func (b *flushBudget) refill(now core.Stamp) {
	if elapsed := int64(now - b.refilledAt); elapsed > 0 {
		limit := min(max(elapsed, savedMsMax), FlushAgeMs) // a cleaner that is late loses nothing
		b.ms = min(max(b.ms+elapsed, 0), limit)
	}
	b.refilledAt = now
}

func (b *flushBudget) available() bool { return b.ms >= AgedFlushEveryMs }

func (b *flushBudget) charge(flushes int) { b.ms -= int64(flushes) * AgedFlushEveryMs }
