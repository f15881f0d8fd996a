package node

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"trine/internal/core"
)

// Waking a goroutine costs more than processing a client's request. So a goroutine that brings work
// may do it itself, as a helper: it runs the loop for a turn, performs the turn's unsynced writes, and
// runs the loop again for their outcome. It skips whatever another goroutine is doing already.
//
//	Begin ── requests, which wake nobody ── End: loop ──▶ unsynced writer ──▶ loop ──▶ responses
//
// A helper writes to the sockets of peers and clients after it has released the loop. It flushes only in the
// case that inlineflush.go describes.
//
// A helper leaves a backlog to the loop's goroutine. While it runs a loop, it reads no heartbeats and sends none.
//
// No work is missed. A helper that finds a lock taken may leave, because the holder looks again after
// releasing it. A helper that has done its share wakes the goroutines that own the remaining work.
//
// The reader of a connection uses the disk only if it can be replaced when the disk hangs (takeover.go).

const (
	helpRoundsMax = 8        // then the helper's own client comes first
	helpBytesMax  = 64 << 10 // with more to write the caller does not wait for the disk's cache
	laterMax      = 16       // answers that one helper sends: more are sent side by side
)

// Work lets the goroutines of front ends take part.
type Work struct{ n *Node }

// Work gives the seam's view of the node's work.
func (n *Node) Work() Work { return Work{n} }

// Begin says that the caller will call End soon. Until then asks wake nobody.
func (w Work) Begin() {
	w.n.coming.Add(1)
	w.n.done.Add(1)
}

// End works off what was asked. The caller must hold no lock, because callbacks run in here. See
// front.Work for takeOver and the result.
func (w Work) End(takeOver func()) (replaced bool) {
	w.n.coming.Add(-1)
	return w.n.help(helper{client: true, writes: takeOver != nil, reads: takeOver != nil, takeOver: takeOver})
}

// Later has who takes part call do once he has let go of the loop; false: nobody takes part, or
// he has enough to do.
func (w Work) Later(do func()) bool { return w.n.after.add(do) }

// afterwards is what helpers do when they hold nothing any more.
type afterwards struct {
	mu      sync.Mutex
	helpers int // who will look
	calls   []func()
}

func (a *afterwards) begin() {
	a.mu.Lock()
	a.helpers++
	a.mu.Unlock()
}

func (a *afterwards) add(do func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.helpers == 0 || len(a.calls) == laterMax {
		return false
	}
	a.calls = append(a.calls, do)
	return true
}

// take returns the calls that wait. The helper will look once more if there are any and it may.
func (a *afterwards) take(mayStay bool) (calls []func(), stays bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	calls, a.calls = a.calls, nil
	if stays = mayStay && len(calls) > 0; !stays {
		a.helpers--
	}
	return calls, stays
}

// run makes the calls that wait, and those that these add: a coordinator's step adds the sending of its answer.
func (a *afterwards) run(coming *atomic.Int32) {
	for first, stays := true, true; stays; first = false {
		var calls []func()
		if calls, stays = a.take(first); len(calls) == 0 {
			return
		}
		coming.Add(1) // what they ask for is looked after by the caller, with his next turn
		for _, do := range calls {
			do()
		}
		coming.Add(-1)
	}
}

// helper describes what a goroutine that takes part in the node's work may do.
type helper struct {
	client   bool   // it serves a single client
	control  bool   // it reads heartbeats, and must soon return to them
	writes   bool   // it may write what is not flushed
	reads    bool   // it may carry out a single read, which is most likely its own
	takeOver func() // replaces it if the disk keeps it (see diskWaiters); nil for the disk's own goroutines
}

// help has the caller, who holds no lock, carry out what waits. It reports whether the caller was
// replaced through h.takeOver.
func (n *Node) help(h helper) (replaced bool) {
	defer crashOnPanic()
	var began core.Time
	if h.control {
		began = n.mono()
	}
	for round := 0; round < helpRoundsMax && !replaced && !n.loops.pressure.handOff(n.loops.data, h.client); round++ {
		turned, load := n.loops.help(h.reads)
		switch {
		case load != nil:
			n.wakeOwners() // other work must not wait for the read
			replaced = n.useDisk(h, func() { n.loads.help(*load) })
		case turned && h.control && n.mono()-began > refillInterval:
			n.wakeOwners()
			return false
		case turned:
		case !h.writes:
			n.disks.wakeWriters()
			return false
		default:
			r := n.disks.tryLockWriter(h)
			if r == nil {
				return false
			}
			replaced = n.useDisk(h, func() { r.carry() })
			if r.Unlock(); r.rest != nil {
				r.endInlineFlush()
			}
		}
	}
	n.wakeOwners()
	return replaced
}

// crashOnPanic, when deferred, makes a panic end the process, even if a caller would recover from it. A helper may be
// any goroutine of a front end. If it survived, the loop would stay locked, with its state half changed.
func crashOnPanic() {
	if v := recover(); v != nil {
		report := fmt.Sprintf("%v\n\n%s", v, debug.Stack())
		go panic(report)
		select {}
	}
}

// wakeOwners passes the work that was left for helpers to the goroutines of the loops and writers.
func (n *Node) wakeOwners() {
	n.loops.wake(nil)
	n.disks.wakeWriters()
}

// useDisk calls use, and reports whether the helper was replaced in the meantime.
func (n *Node) useDisk(h helper, use func()) (replaced bool) {
	if h.takeOver == nil {
		use()
		return false
	}
	slot := n.disks.waiters.enter(n.mono(), h.takeOver)
	use()
	return n.disks.waiters.leave(slot)
}

// helperRunners saves helpers from allocating an outbox for each round.
var helperRunners = sync.Pool{New: func() any { return &runner{helps: true} }}

// help runs each loop that has events and is free, and reports whether there was any. If mayRead is set
// and a turn needs a single read from the disk, help returns it for the caller to carry out.
func (s *loops) help(mayRead bool) (turned bool, load *core.Load) {
	var r *runner
	for _, l := range s.all {
		if !l.inbox.ready.Load() || !l.tryAcquire() {
			continue
		}
		if !s.ended {
			if r == nil {
				r = helperRunners.Get().(*runner)
				r.mayRead = mayRead
				s.n.after.begin()
			}
			if l.inbox.ready.Load() {
				ran := l.runQueued(r)
				if !ran {
					l.inbox.signal()
				}
			}
		}
		l.release()
	}
	if r == nil {
		return false, nil
	}
	r.outbox.flush(true)
	load, r.load = r.load, nil
	helperRunners.Put(r)
	s.n.after.run(&s.n.coming)
	return true, load
}

// tryLockWriter locks and returns a free road that has writes for h, or returns nil.
func (d *disks) tryLockWriter(h helper) *road {
	for _, r := range d.unsynced {
		if r.ready.Load() && r.TryLock() {
			return r
		}
	}
	if r := d.synced(); r.tryLockOffered(h) {
		return r
	}
	return nil
}

// few says whether writes are done soon.
func few(ws []core.Write) bool {
	size := 0
	for i := range ws {
		size += sizeOf(&ws[i])
		if ws[i].Remove || ws[i].Install != nil || ws[i].State != nil || size > helpBytesMax {
			return false
		}
	}
	return true
}
