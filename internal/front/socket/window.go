package socket

import (
	"container/list"
	"time"

	"trine/internal/util/uptime"
)

const (
	// windowMin and windowFirst are how much of large requests may be under way at once, at the
	// least and before any was answered.
	windowMin   = 32 << 20
	windowFirst = 64 << 20
	// A large request that was answered within windowSoon after it had arrived widens the window, and
	// one that took longer than windowLate narrows it.
	windowSoon = 250 * time.Millisecond
	windowLate = time.Second
	// windowLost is when a request that is not answered counts no longer: its stream has no leader,
	// and others have.
	windowLost = 3 * time.Second
)

// window bounds what is read side by side of large requests by what is stored in time. A crowd of clients
// would otherwise share a slow disk or a busy processor among all of them, until most have given up waiting
// and send everything again. Clients on slow lines are answered soon, and come in by the dozen.
// gathering.mu guards it.
type window struct {
	bytes  int64
	lost   time.Duration // windowLost
	used   int64         // by requests that are admitted, or being stored
	stores list.List     // of *storing, who has waited for longest in front
}

// storing is a large request that arrived and is not answered.
type storing struct {
	size  int
	since time.Time
	place *list.Element // nil: it counts no longer
}

// fits says whether size more bytes may come in beside what is under way.
func (w *window) fits(size int) bool {
	for e := w.stores.Front(); e != nil && uptime.Since(e.Value.(*storing).since) > w.lost; e = w.stores.Front() {
		w.leave(e.Value.(*storing))
	}
	return w.used+int64(size) <= w.bytes
}

func (w *window) leave(s *storing) {
	if s.place != nil {
		w.stores.Remove(s.place)
		w.used -= int64(s.size)
		s.place = nil
	}
}

// owes takes that a connection owes now bytes, and before was.
func (g *gathering) owes(s *storing, was, now int) {
	if (was > modestMax) == (now > modestMax) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	w := &g.window
	if now > modestMax {
		*s = storing{size: now, since: uptime.Now()}
		s.place = w.stores.PushBack(s)
		w.used += int64(now)
		return
	}
	w.leave(s)
	switch took := uptime.Since(s.since); {
	case took < windowSoon:
		w.bytes = min(w.bytes+int64(s.size), max(g.b.share(3), windowMin))
	case took > windowLate:
		w.bytes = max(w.bytes/2, windowMin)
	}
}
