package socket

import (
	"sync"
	"time"

	"trine/internal/core"
)

// Distant timers fire together, because waking the process costs far more than checking a keep-alive.
const (
	timerDistant = 10 * core.Second
	timerGrain   = 100 * core.Millisecond
)

// timerDelay returns the duration of a timer that is due at t.
func timerDelay(now, t core.Time) time.Duration {
	d := max(t-now, 0)
	if d >= timerDistant {
		d = max(d, d+timerGrain-t%timerGrain) // unless that overflows
	}
	return time.Duration(d)
}

// distantTimers lets the connections of a listener share one runtime timer for each timerGrain. The runtime scans all
// timers of a processor whenever one of them was reset, so a timer for each idle connection would slow down every other
// client. Its mutex is taken after that of a socket.
type distantTimers struct {
	mu    sync.Mutex
	slots map[core.Time]*timerSlot
}

type timerSlot struct {
	due     core.Time
	timer   *time.Timer
	sockets map[*socket]struct{} // nil after the timer has fired
}

// add calls c.timed after the delay, unless c is removed from the returned slot before.
func (d *distantTimers) add(c *socket, now core.Time, delay time.Duration) *timerSlot {
	d.mu.Lock()
	defer d.mu.Unlock()
	due := now + core.Time(delay)
	slot := d.slots[due]
	if slot == nil {
		if d.slots == nil {
			d.slots = map[core.Time]*timerSlot{}
		}
		slot = &timerSlot{due: due, sockets: map[*socket]struct{}{}}
		slot.timer = time.AfterFunc(delay, func() { d.fire(slot) })
		d.slots[due] = slot
	}
	slot.sockets[c] = struct{}{}
	return slot
}

func (d *distantTimers) remove(c *socket, slot *timerSlot) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if delete(slot.sockets, c); len(slot.sockets) == 0 && slot.timer.Stop() {
		delete(d.slots, slot.due)
	}
}

func (d *distantTimers) fire(slot *timerSlot) {
	d.mu.Lock()
	sockets := slot.sockets
	slot.sockets = nil
	delete(d.slots, slot.due)
	d.mu.Unlock()
	for c := range sockets {
		go c.timed() // a connection's lock may be held for long, for example to hash a password
	}
}

// setTimer schedules timed for c.tickAt. A connection gets its own timer once it needs an early tick. Call it with the
// lock held.
func (c *socket) setTimer(now core.Time) {
	c.leaveSlot()
	switch d := timerDelay(now, c.tickAt); {
	case c.timer != nil:
		c.timer.Reset(d)
	case c.tickAt-now >= timerDistant:
		c.slot = c.s.timers.add(c, now, d)
	default:
		c.timer = time.AfterFunc(d, c.timed) // ends by itself; stopped by closeConn
	}
}

// leaveSlot cancels the connection's shared timer, if it has one. Call it with the lock held.
func (c *socket) leaveSlot() {
	if c.slot != nil {
		c.s.timers.remove(c, c.slot)
		c.slot = nil
	}
}
