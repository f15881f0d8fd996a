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

// End works off what was asked. The caller holds no lock: outcomes are told in here.
func (w Work) End() {
	w.n.inbox.coming.Add(-1)
	w.n.helpAndRead()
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

// help has the caller, who holds no lock, carry out what waits.
func (n *Node) help() { n.helps(false) }

// helpAndRead is help by who may wait for the disk: most likely the read is for him.
func (n *Node) helpAndRead() { n.helps(true) }

func (n *Node) helps(reads bool) {
	lazy := n.disks.roads[core.FlushLazy]
	for range helpTurnsMax {
		if !n.loop.help(reads) && !lazy.help() {
			return
		}
	}
	n.inbox.signal()
	lazy.signal()
}

// help is the loop for a turn; false: there is nothing to do, or somebody else is it. reads: what the
// turn wants from the disk is read by the caller too, if it is one piece.
func (l *loop) help(reads bool) bool {
	if !l.n.inbox.waits() || !l.TryLock() {
		return false
	}
	if l.ended {
		l.Unlock()
		return false
	}
	l.n.after.begin()
	l.reads = reads
	l.helped()
	own := l.own
	l.reads, l.own = false, nil
	l.Unlock()
	if own != nil {
		l.n.loads.help(*own)
	}
	l.n.after.run(&l.n.inbox.coming)
	return true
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

// help writes what waits; false: nothing does, or somebody writes.
func (r *road) help() bool {
	if waits, _ := r.state(); !waits || !r.TryLock() {
		return false
	}
	defer r.Unlock()
	return r.carry()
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
