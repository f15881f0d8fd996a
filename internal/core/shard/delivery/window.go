package delivery

import (
	"trine/internal/core"
	"trine/internal/core/shard/readmem"
)

// window is the memory of the messages on their way to one consumer. It is reserved before a message is loaded or sent,
// and released when the consumer returns its byte credit. The leader thus also protects the consumer's node.
// The first readmem.ShortBytes need no reservation.
type window struct {
	pacing
	peer   core.NodeID // the consumer's node, or 0 for this one
	memory readmem.Reservation
	sent   int  // bytes whose credit has not returned
	next   int  // of the message that waits for memory or for the disk
	aside  bool // see core.Attach

	untracked bool // the consumer may not return credit, so a message counts only until it is sent
	abandoned bool // the queue has released the consumer's node
}

// needed returns the size of the reservation. It changes in steps, so that few messages have to call the account.
func (w *window) needed() int {
	return max(w.sent+w.next-1, 0) / readmem.ShortBytes * readmem.ShortBytes
}

// openWindow replaces the window of a consumer that has registered.
func (d *Dispatcher) openWindow(t *term, m *core.AttachAsk, node core.NodeID) {
	who, pool := core.Consumer{Incarnation: m.Incarnation, ID: m.Consumer}, readmem.Pool{Kind: readmem.Deliveries}
	t.closeWindow(who)
	if node != d.Self.Node {
		pool.Peer = node
	}
	if t.windows == nil {
		t.windows = map[core.Consumer]*window{}
	}
	w := &window{peer: pool.Peer, memory: d.ReadMemory.Open(pool), aside: m.Aside}
	t.windows[who] = w
	if !m.Aside {
		w.dispatcher = d
		t.replica.Queue.SetPacer(who, w)
	}
}

func (t *term) closeWindow(who core.Consumer) {
	if w := t.windows[who]; w != nil {
		w.memory.Release()
		w.stopPacing()
		delete(t.windows, who)
	}
}

// abandonWindows releases the memory of the consumers that the queue no longer has.
func (t *term) abandonWindows() {
	for who, w := range t.windows {
		if !t.replica.Queue.Has(who) {
			w.memory.Release()
			w.stopPacing()
			w.sent, w.untracked, w.abandoned = 0, true, true
		}
	}
}

// credit releases the memory of the messages that have left the consumer's node.
func (w *window) credit(c *core.Credit) {
	refunded := int(min(max(c.Bytes-c.Surplus, 0), int64(w.sent)))
	w.sent -= refunded
	w.pace(refunded)
	// A consumer that takes a batch keeps all of it until its end, so it would wait for its own memory.
	if c.Stop || w.aside && c.Messages > 1 {
		w.sent, w.untracked = 0, true
		w.stopPacing()
	}
	w.memory.Shrink(w.needed())
}

// takeResult is the result of take.
type takeResult uint8

const (
	taken takeResult = iota
	blocked
	discarded
)

// take reserves the memory for a delivery, and stores its record in rec. If it is blocked, the replica is marked when
// the memory is available, or else the source must load the record.
func (t *term) take(x *item, rec *core.Record) takeResult {
	w := t.windows[x.Consumer]
	if w == nil {
		return discarded
	}
	if size := t.source.KnownSize(x.Offset); size > 0 {
		result := t.reserve(w, size)
		if result != taken {
			return result
		}
	}
	found := t.source.Take(x.Offset, rec)
	if !found {
		return blocked
	}
	result := t.reserve(w, len(rec.Value))
	if result != taken {
		t.source.Postpone(x.Offset, len(rec.Value))
	} else if w.untracked {
		t.releaseNext()
	} else {
		w.sent, w.next = w.sent+w.next, 0
		t.removeItem(w, x)
		t.progressed = true
		w.unshare(rec)
	}
	return result
}

// reserve makes room for the next message in a window.
func (t *term) reserve(w *window, size int) takeResult {
	if w.abandoned && size > readmem.ShortBytes {
		return discarded
	}
	if t.current != w {
		t.releaseNext()
	}
	t.current, w.next = w, size
	reserved := w.memory.Grow(w.needed())
	if reserved {
		return taken
	}
	w.next = 0
	w.memory.Shrink(w.needed()) // it must not wait for memory that it holds for an earlier attempt
	w.next = size
	w.memory.Wait(w.needed(), t.replica.Mark)
	return blocked
}

// releaseNext releases what was reserved beyond the messages that were sent.
func (t *term) releaseNext() {
	if w := t.current; w != nil {
		t.current, w.next = nil, 0
		w.memory.Cancel()
		w.memory.Shrink(w.needed())
	}
}
