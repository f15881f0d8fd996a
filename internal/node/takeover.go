package node

import (
	"sync"

	"trine/internal/core"
)

// takeOverAfter is how long a connection's reader may wait for the disk before another goroutine
// continues to read. The control loop checks this at least once per heartbeat.
const takeOverAfter = 20 * core.Millisecond

// diskWaiters tracks the readers of connections that are writing or reading the disk themselves
// (see help.go). A call to the disk cannot be interrupted, so a reader that is stuck in one is
// replaced. Otherwise a hung disk would cut off a client or a peer.
type diskWaiters struct {
	mu    sync.Mutex
	slots []diskWaiter // unused ones are reused
	stuck int          // how many were replaced and have not returned
}

type diskWaiter struct {
	takeOver func() // nil: the slot is unused
	since    core.Time
	replaced bool
}

// enter records that the caller is about to use the disk, and returns its slot for leave.
func (d *diskWaiters) enter(now core.Time, takeOver func()) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := diskWaiter{takeOver: takeOver, since: now}
	for slot := range d.slots {
		if d.slots[slot].takeOver == nil {
			d.slots[slot] = w
			return slot
		}
	}
	d.slots = append(d.slots, w)
	return len(d.slots) - 1
}

// leave frees a slot, and reports whether its reader was replaced.
func (d *diskWaiters) leave(slot int) (replaced bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if replaced = d.slots[slot].replaced; replaced {
		d.stuck--
	}
	d.slots[slot] = diskWaiter{}
	return replaced
}

// replace starts a new reader for each one that entered at or before the given time.
func (d *diskWaiters) replace(entered core.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for slot := range d.slots {
		if w := &d.slots[slot]; w.takeOver != nil && !w.replaced && w.since <= entered {
			w.replaced = true
			d.stuck++
			go w.takeOver() // the connection's owner waits for it as for the reader that it replaces
		}
	}
}

// anyStuck reports whether a replaced reader is still waiting for the disk.
func (d *diskWaiters) anyStuck() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stuck > 0
}
