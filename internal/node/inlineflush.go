package node

import "trine/internal/core"

// If a client waits for each confirm, waking the synced writer's goroutine for its flush doubles the context switches. So
// the connection's reader performs that flush as a helper. It cannot read meanwhile, and no other thread may be polling
// the network, so this is limited to a node without peers whose recent flushes were short and delayed no other work.

const (
	// inlineFlushTimeMax is the longest flush that counts as short.
	inlineFlushTimeMax = 500 * core.Microsecond
	// inlineFlushWorkMax is the number of requests and steps that a flush may overlap: those of one acknowledgment.
	inlineFlushWorkMax = 2
	// An inline flush hides the requests that arrive during it. The writer's goroutine therefore performs the first
	// observedFlushes in each cycle of inlineFlushCycle flushes.
	observedFlushes  = 8
	inlineFlushCycle = 128
)

// flushStreak counts the consecutive flushes that were short and delayed no other work.
type flushStreak int

// record takes the duration of a flush, the node's requests and steps during it, and the urgent writes that waited for it.
func (s *flushStreak) record(took core.Time, work int64, urgent int) {
	if took > inlineFlushTimeMax || work > inlineFlushWorkMax || urgent > 0 {
		*s = 0
	} else {
		*s = (*s + 1) % inlineFlushCycle
	}
}

// allowsInline reports whether a helper may perform the next flush.
func (s flushStreak) allowsInline() bool { return s >= observedFlushes }

// synced returns the write path of core.FlushEach.
func (d *disks) synced() *road { return d.roads[len(d.unsynced)] }

// tryLockOffered locks r if start has left a flush to the helpers and h may perform it. If h cannot, it wakes the
// writer's goroutine.
func (r *road) tryLockOffered(h helper) bool {
	if !r.takeOffer() {
		return false
	}
	if h.client && r.TryLock() {
		return true
	}
	r.signal()
	return false
}

// takeOffer reports whether a flush was left to the helpers. The caller must then perform it or call signal.
func (r *road) takeOffer() bool { return r.offered.Load() && r.offered.Swap(false) }

// endInlineFlush wakes the writer's goroutine if the streak has ended, because it may be sleeping without the timer for rest.
func (r *road) endInlineFlush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.streak.allowsInline() {
		r.signal()
	}
}

// untilRest returns how long the writer's goroutine must still wait before it calls rest, because helpers have flushed
// meanwhile. If that is not positive, it ends the streak.
func (r *road) untilRest() core.Time {
	now := r.n.mono()
	r.mu.Lock()
	defer r.mu.Unlock()
	if wait := r.spacing.flushed + core.Time(restAfter) - now; wait > 0 && r.streak.allowsInline() {
		return wait
	}
	r.streak = 0
	return 0
}
