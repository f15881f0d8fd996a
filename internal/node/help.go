package node

import (
	"sync"
	"sync/atomic"

	"trine/internal/core"
)

// To wake a goroutine costs more than what a client's request makes it do. So whoever brings work
// may carry it out himself: he becomes the loop for a turn, writes what the turn gave the lazy
// road, and becomes the loop again for the outcome, all unless somebody does it already.
//
//	Begin ── asks, which wake nobody ── End: loop ──▶ lazy road ──▶ loop ──▶ answers
//
// Answers to others are sent by him too, once he has let go of the loop (afterwards).
//
// Nothing stays behind: who finds a lock taken may leave, for its holder looks again after he
// released it; who has done his share wakes the goroutines whose work it is.
//
// The reader of a connection uses the disk only if it can be replaced when the disk hangs (takeover.go).

const (
	helpTurnsMax = 8        // then the helper's own client comes first
	helpBytesMax = 64 << 10 // with more to write the caller does not wait for the disk's cache
	laterMax     = 16       // answers that one helper sends: more are sent side by side
)

// Work lets the goroutines of front ends take part.
type Work struct{ n *Node }

// Work gives the seam's view of the node's work.
func (n *Node) Work() Work { return Work{n} }

// Begin says that the caller will call End soon. Until then asks wake nobody.
func (w Work) Begin() {
	w.n.inbox.coming.Add(1)
	w.n.done.Add(1)
}

// End works off what was asked. The caller must hold no lock, because callbacks run in here. See
// front.Work for takeOver and the result.
func (w Work) End(takeOver func()) (replaced bool) {
	w.n.inbox.coming.Add(-1)
	return w.n.help(helper{writes: takeOver != nil, reads: takeOver != nil, takeOver: takeOver})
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

// helper describes what a goroutine that takes part in the node's work may do with the disk.
type helper struct {
	writes   bool   // it may write what is not flushed
	reads    bool   // it may carry out a single read, which is most likely its own
	takeOver func() // replaces it if the disk keeps it (see diskWaiters); nil for the disk's own goroutines
}

// help has the caller, who holds no lock, carry out what waits. It reports whether the caller was
// replaced through h.takeOver.
func (n *Node) help(h helper) (replaced bool) {
	lazy := n.disks.roads[core.FlushLazy]
	for turns := 0; turns < helpTurnsMax && !replaced; turns++ {
		turned, load := n.loop.help(h.reads)
		switch {
		case load != nil:
			replaced = n.useDisk(h, func() { n.loads.help(*load) })
		case turned:
		case !lazy.waits():
			return false
		case !h.writes:
			lazy.signal()
			return false
		case !lazy.TryLock():
			return false
		default:
			replaced = n.useDisk(h, func() { lazy.carry() })
			lazy.Unlock()
		}
	}
	n.inbox.signal()
	lazy.signal()
	return replaced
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

// help is the loop for a turn; false: there is nothing to do, or somebody else is it. If reads is set
// and the turn needs a single read from the disk, help returns it for the caller to carry out.
func (l *loop) help(reads bool) (turned bool, load *core.Load) {
	if !l.n.inbox.waits() || !l.TryLock() {
		return false, nil
	}
	if l.ended {
		l.Unlock()
		return false, nil
	}
	l.n.after.begin()
	l.reads = reads
	l.helped()
	load = l.own
	l.reads, l.own = false, nil
	l.Unlock()
	l.n.after.run(&l.n.inbox.coming)
	return true, load
}

// helped is a turn by who is not the loop's goroutine. Lock held.
func (l *loop) helped() {
	l.n.disks.helped = true
	l.take()
	l.n.disks.helped = false
	if l.wakeAt != 0 && l.wakeAt < l.sleeps {
		l.sleeps = l.wakeAt
		l.n.inbox.signal()
	}
}

// waits reports whether writes are queued.
func (r *road) waits() bool {
	waits, _ := r.state()
	return waits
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
