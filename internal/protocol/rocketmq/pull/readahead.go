package pull

import (
	"slices"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/util/memory"
)

const (
	// readAheadLifetime also bounds the age of the minimum and maximum offsets in a response.
	readAheadLifetime = core.Second
	// An entry keeps the whole result of its read alive, which is typically 256 KiB.
	readAheadEntriesMax = 128 // on a node
	readAheadBytesMax   = 512 << 10
)

// readAhead keeps the messages that were read for a connection's pulls, but did not fit into the responses. A lagging
// consumer pulls 32 messages at a time, while one disk read returns hundreds, so most of its pulls need no read.
type readAhead struct {
	account     *memory.Account
	nodeEntries *atomic.Int32 // of all connections
	entries     []readAheadEntry
	hasTimer    bool // expire will be called
}

type readAheadEntry struct {
	stream   core.StreamID
	from     core.Offset
	expires  core.Time
	result   core.ReadAnswer
	reserved memory.Reservation
}

// put keeps the batches of a result for a pull from an offset, if the limits allow it. If it returns a time other than 0, the
// caller must call expire then.
func (a *readAhead) put(now core.Time, stream core.StreamID, from core.Offset, result core.ReadAnswer, batches [][]byte) core.Time {
	size := convert.Size(result)
	if len(batches) == 0 || size > readAheadBytesMax || a.nodeEntries.Load() >= readAheadEntriesMax {
		return 0
	}
	reserved, _ := a.account.ReserveUpTo(memory.Caches, 0, size)
	if reserved.Bytes() < size {
		reserved.Release()
		return 0
	}
	a.nodeEntries.Add(1)
	result.Batches = batches
	a.entries = append(a.entries, readAheadEntry{stream, from, now + readAheadLifetime, result, reserved})
	if a.hasTimer {
		return 0
	}
	a.hasTimer = true
	return now + readAheadLifetime
}

// take removes and returns the result that was kept for a pull from an offset.
func (a *readAhead) take(now core.Time, stream core.StreamID, from core.Offset) (result core.ReadAnswer, ok bool) {
	for i := range a.entries {
		if e := &a.entries[i]; e.stream == stream && e.from == from && now < e.expires {
			result = e.result
			a.remove(i)
			return result, true
		}
	}
	return result, false
}

// expire removes the expired entries. It returns when it must be called again, or 0 if no entry is left.
func (a *readAhead) expire(now core.Time) (next core.Time) {
	for i := len(a.entries) - 1; i >= 0; i-- {
		if expires := a.entries[i].expires; expires <= now {
			a.remove(i)
		} else if next == 0 || expires < next {
			next = expires
		}
	}
	a.hasTimer = next != 0
	return next
}

func (a *readAhead) clear() {
	for len(a.entries) > 0 {
		a.remove(len(a.entries) - 1)
	}
	a.entries = nil
}

func (a *readAhead) remove(i int) {
	a.nodeEntries.Add(-1)
	a.entries[i].reserved.Release()
	a.entries = slices.Delete(a.entries, i, i+1)
}
