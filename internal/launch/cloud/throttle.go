package cloud

import (
	"slices"
	"time"
)

// Limits describes the performance of a volume.
type Limits struct {
	BytesPerSecond float64
	IOPS           float64
	WriteLatency   time.Duration
	ReadLatency    time.Duration
	Burst          time.Duration // an idle volume saves up its rates for at most this long
}

// throttle computes when operations complete. Its times are relative to an arbitrary start.
type throttle struct {
	Limits
	// The times at which the admitted operations have used up each rate.
	bytesUntil, operationsUntil time.Duration
}

// admit accounts for an operation that arrives now, and returns the time of its completion.
func (t *throttle) admit(now time.Duration, size int, write bool) time.Duration {
	t.bytesUntil = max(t.bytesUntil, now-t.Burst) + time.Duration(float64(size)/t.BytesPerSecond*float64(time.Second))
	t.operationsUntil = max(t.operationsUntil, now-t.Burst) + time.Duration(float64(time.Second)/t.IOPS)
	start := max(now, t.bytesUntil, t.operationsUntil)
	if write {
		return start + t.WriteLatency
	}
	return start + t.ReadLatency
}

// schedule holds items until they are due. Items with the same due time keep their order.
type schedule[T any] struct{ items []scheduled[T] }

type scheduled[T any] struct {
	due  time.Duration
	item T
}

func (s *schedule[T]) add(due time.Duration, item T) {
	i := len(s.items)
	for i > 0 && s.items[i-1].due > due {
		i--
	}
	s.items = slices.Insert(s.items, i, scheduled[T]{due, item})
}

// release passes the items that are due to f, and returns by how much the earliest one was overdue.
func (s *schedule[T]) release(now time.Duration, f func(T)) (lateness time.Duration) {
	n := 0
	for ; n < len(s.items) && s.items[n].due <= now; n++ {
		lateness = max(lateness, now-s.items[n].due)
		f(s.items[n].item)
	}
	s.items = slices.Delete(s.items, 0, n)
	return lateness
}

// timeout returns how long the caller may sleep before an item is due, up to a second.
func (s *schedule[T]) timeout(now time.Duration) time.Duration {
	if len(s.items) == 0 {
		return time.Second
	}
	return min(max(s.items[0].due-now, 0), time.Second)
}
