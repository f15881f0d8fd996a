package socket

import (
	"container/list"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/util/memory"
	"trine/internal/util/uptime"
)

const (
	// gatherFree is what a connection may keep without being counted: no more than its
	// read buffer. So nobody waits who sends nothing large.
	gatherFree = readBytesMax
	// modestMax is the size up to which requests are read side by side while there is room.
	modestMax = 1 << 20
	// storingMax is how much of large requests is being stored when the next one is read, while they
	// are read one at a time.
	storingMax = 32 << 20
	// gatherPatience is how long who keeps memory may sleep while others wait for it, and gatherLeast
	// what has to arrive within that time.
	gatherPatience = 10 * time.Second
	gatherLeast    = 64 << 10
	// checksPerPatience is how often the progress of a request is checked within gatherPatience.
	checksPerPatience = 10
)

// gathering admits what a node's connections keep of requests that have not arrived whole. A large one
// is admitted with all its bytes, so that it completes: in order, and one at a time near the budget's
// end. Who is not admitted keeps little more than gatherFree. mayOvertake defines the exception to the order.
//
//	counted ──▶ waits in line ──▶ admitted ──▶ whole, or ended where nothing comes and others wait
type gathering struct {
	b        *Budget
	patience time.Duration

	mu               sync.Mutex
	window           window
	known, strangers queue
	read             list.List // of *socket that are counted and not in a line
	stalled          int64     // total size of the stalled requests
}

// queue is those who wait, of one sort.
type queue struct {
	line list.List // of *socket, who has waited for longest in front
	open int       // admitted, and not whole yet
}

// arriving is what a socket keeps of requests that have not arrived whole. Its lock guards it, and
// gathering.mu too where it is changed with place.
type arriving struct {
	has      int           // bytes kept, 0 where they are few
	size     int           // that they will be
	counted  int           // in the node's budget
	admitted *queue        // by which it was; nil: it was not
	let      int           // size when it was
	stranger bool          // it has yet to prove who it is
	place    *list.Element // in one of the lists; nil: none
	in       *list.List
	came     time.Time // when it began to wait; only the end of an admitted request resets it
	since    time.Time // when it last made progress, or was paused by the node
	had      uint64    // what had come by then

	// gathering.mu guards these.
	wanted   int  // size, while it waits in a line
	overtook bool // it was admitted out of order
	stalled  bool // it was admitted in order, and made no progress between two checks
}

// set takes that c keeps n bytes now of requests that will have size bytes. c's lock is held.
func (g *gathering) set(c *socket, n, size int) {
	if n <= gatherFree && !g.queuesEarly(c, n, size) {
		n = 0
	}
	a := &c.arriving
	if n == 0 && a.has == 0 {
		return
	}
	if n < a.has { // something arrived whole: what is left is another request
		admitted := a.admitted != nil
		g.move(c, nil)
		if admitted {
			a.came = time.Time{}
		}
	} else if a.admitted != nil && size > max(2*a.let, modestMax) { // some protocols do not announce the size
		g.move(c, nil) // it keeps its position, or else all waiting requests would grow in turn
	}
	if a.has, a.size = n, max(n, size); n > 0 && a.in == nil {
		a.since, a.had = uptime.Now(), c.received
		g.move(c, &g.read)
	}
	g.count(c)
}

// queuesEarly reports whether a large request must be admitted before gatherFree of it has arrived. When memory is low,
// thousands of waiting clients could not keep that much each.
func (g *gathering) queuesEarly(c *socket, n, size int) bool {
	if size <= gatherFree || !c.ready || c.stranger {
		return false
	}
	continued := c.has > 0 && n >= c.has
	return continued || g.b.Level() >= g.b.share(3)
}

// count has the budget know what c keeps, or will.
func (g *gathering) count(c *socket) {
	a := &c.arriving
	n := a.has
	if a.admitted != nil {
		n = max(n, min(a.size, int(g.b.share(2)))) // others have the rest
	} else if a.stranger && !c.ready {
		// The limit on logins in progress already covers gatherFree for each. If it counted here too, clients that
		// never log in could use up the whole budget.
		n = max(n-gatherFree, 0)
	}
	g.b.account.Add(memory.Requests, n-a.counted)
	a.counted = n
}

func (g *gathering) queue(a *arriving) *queue {
	if a.stranger {
		return &g.strangers
	}
	return &g.known
}

// move puts c into a list instead of the one in which it is; nil: into none.
func (g *gathering) move(c *socket, to *list.List) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.put(c, to)
}

// put is move with mu held.
func (g *gathering) put(c *socket, to *list.List) {
	a := &c.arriving
	if a.in != nil {
		a.in.Remove(a.place)
	}
	if a.admitted != nil && to == nil {
		g.setStalled(a, false)
		a.admitted.open--
		g.window.used -= int64(a.let)
		a.admitted = nil
	}
	if a.in = to; to == nil {
		a.place = nil
		return
	}
	before := to.Back()
	for to != &g.read && before != nil && before.Value.(*socket).came.After(a.came) {
		before = before.Prev()
	}
	if before == nil {
		a.place = to.PushFront(c)
	} else {
		a.place = to.InsertAfter(c, before)
	}
}

// stops says whether c may not be read at present. It admits a large request where it may. c's lock is held.
func (g *gathering) stops(c *socket) bool {
	a := &c.arriving
	if a.has == 0 || a.admitted != nil {
		return false
	}
	used, _ := g.b.level()
	modest := int(min(modestMax, g.b.share(4)/64))
	if a.size <= modest && !a.stranger && used < g.b.share(4) {
		if a.in != &g.read {
			g.move(c, &g.read)
		}
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	q := g.queue(a)
	if a.in == &g.read {
		if a.came.IsZero() {
			a.came = uptime.Now()
		}
		g.put(c, &q.line)
	}
	a.wanted = a.size
	overtakes := q.line.Front() != a.place
	if overtakes && !g.mayOvertake(a) || a.stranger && q.open > 0 {
		return true
	}
	used, behind := g.b.level() // others were admitted while this one waited for the lock
	unused := 0                 // the part of the window that it can borrow from stalled requests
	if overtakes {
		unused = int(min(g.stalled, windowMin))
	}
	room := !behind && used+int64(a.size-a.has) <= g.b.share(3) && g.window.fits(a.size-unused)
	// A client that has logged in does not wait for an unauthenticated request, which may never be completed.
	alone := g.known.open == 0 && g.b.large.Load() <= min(storingMax, g.b.share(4)/8) && g.b.medium.Load() <= g.b.share(4)
	if !room && !alone {
		return true
	}
	g.put(c, &g.read)
	q.open++
	g.window.used += int64(a.size)
	a.admitted, a.let, a.overtook = q, a.size, overtakes
	a.since, a.had = uptime.Now(), c.received
	g.count(c)
	return false
}

// mayOvertake reports whether a request may pass the first in line, which must be at least twice as large and blocked by
// stalled requests alone. That one cannot starve, because no request that passes it counts as stalled. mu is held.
func (g *gathering) mayOvertake(a *arriving) bool {
	if g.stalled == 0 || a.stranger || a.in != &g.known.line {
		return false
	}
	first := g.known.line.Front().Value.(*socket).arriving.wanted
	return a.size <= first/2 && g.stalled+int64(first) > min(g.window.bytes, g.b.share(3))
}

// setStalled records whether a request is making no progress. mu and its socket's lock are held.
func (g *gathering) setStalled(a *arriving, stalled bool) {
	if a.stalled {
		g.stalled -= int64(a.let)
	}
	a.stalled = stalled && a.admitted == &g.known && !a.overtook
	if a.stalled {
		g.stalled += int64(a.let)
	}
}

// endSleepers ends connections that keep memory though nothing comes.
func (g *gathering) endSleepers(now time.Time) {
	g.mu.Lock()
	read := make([]*socket, 0, g.read.Len())
	for e := g.read.Front(); e != nil; e = e.Next() {
		read = append(read, e.Value.(*socket))
	}
	g.mu.Unlock()
	for _, c := range read {
		c.endIfAsleep(now, g.patience)
	}
}

// endIfAsleep ends the connection if it was read for long and little came.
func (c *socket) endIfAsleep(now time.Time, patience time.Duration) {
	c.Lock()
	defer c.Unlock()
	if c.has == 0 || c.ending {
		return
	}
	if c.pace != Flowing || c.received-c.had >= gatherLeast {
		c.since, c.had = now, c.received
	}
	g := &c.s.o.Budget.gather
	g.mu.Lock()
	g.setStalled(&c.arriving, now.Sub(c.since) >= patience/checksPerPatience)
	g.mu.Unlock()
	if now.Sub(c.since) < patience {
		return
	}
	err := &core.Error{Op: "read request", Name: c.info.Remote.String(), Kind: core.Unavailable,
		Detail: "request arrived too slowly while other connections were waiting for memory"}
	c.s.o.Log.Warn("closed connection with an incomplete request", "front", c.s.o.Name, "bytes", c.has, "err", err)
	c.end(err)
}
