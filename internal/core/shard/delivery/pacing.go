package delivery

import (
	"bytes"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/shard/readmem"
)

// itemBytes is about the memory of a message that is assigned but not sent. It far exceeds the size of a tiny message.
const itemBytes = 256

// pacing is the part of a window that enforces core.Allowance. It acts when the queue assigns messages, because an
// assigned message that waits for memory would block the queue's other consumers.
type pacing struct {
	dispatcher *Dispatcher // nil if the consumer requests each delivery, or receives no more
	assigned   int         // bytes that were not sent yet, including itemBytes for each message
	counted    int         // bytes that were passed to Gate.Assign
	allowance  int

	recent   int // bytes whose credit has returned; it halves every second
	halvedAt core.Time
}

// Assign implements queue.Pacer.
func (w *window) Assign(size int) {
	w.assigned += size + itemBytes
	w.pace(0)
}

// Full implements queue.Pacer. A full window has messages in transit, so the consumer will return credit.
func (w *window) Full() bool { return w.counted > 0 && w.assigned+w.sent >= w.allowance }

// pace updates the allowance after the bytes in transit have changed. refunded of them have reached the socket.
func (w *window) pace(refunded int) {
	d := w.dispatcher
	counted := (w.assigned + w.sent) / core.AllowanceMin * core.AllowanceMin
	if d == nil || counted == w.counted && refunded == 0 {
		return
	}
	seconds := max(d.Loop.Now.Mono-w.halvedAt, 0) / core.Second
	w.recent, w.halvedAt = w.recent>>seconds+refunded, w.halvedAt+seconds*core.Second
	used, limit := d.ReadMemory.Assign(w.peer, counted-w.counted)
	w.counted, w.allowance = counted, core.Allowance(used-counted, limit, w.recent)
}

func (w *window) stopPacing() {
	if w.counted > 0 {
		w.dispatcher.ReadMemory.Assign(w.peer, -w.counted)
	}
	w.pacing = pacing{}
}

// unshare copies a small record for a local consumer with a small allowance. The consumer may keep the record for long,
// and would otherwise keep its whole batch in memory.
func (w *window) unshare(r *core.Record) {
	if w.peer != 0 || w.allowance == 0 || max(w.allowance, len(r.Value)) > readmem.SmallBytes/2 {
		return
	}
	r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), slices.Clone(r.Headers)
	for i, h := range r.Headers {
		r.Headers[i] = core.Header{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)}
	}
}

// removeItem records that an assigned message has left the pipeline, and lets the queue continue if that makes room.
func (t *term) removeItem(w *window, x *item) {
	wasFull := w.Full()
	w.assigned -= x.Paced + itemBytes
	w.pace(0)
	if wasFull && !w.Full() {
		t.replica.Queue.Credit(x.Consumer, &core.Credit{})
		t.replica.Loop.Continue(t.replica.Mark) // marking it now could extend this step without a bound
	}
}

// unassign records that a message will never be sent, so that no credit returns for it.
func (t *term) unassign(x *item) {
	if w := t.windows[x.Consumer]; w != nil && x.attempt == t.attempts[x.Consumer] {
		t.removeItem(w, x)
		t.replica.Queue.Credit(x.Consumer, &core.Credit{Bytes: int64(x.Paced)})
	}
}

// watchStarvation tells a consumer's node while the next delivery waits for memory. Only that node can disconnect the
// clients that occupy it.
func (d *Dispatcher) watchStarvation(r *Replica) {
	t, w := r.term, r.term.current
	if t.watchingStarvation || w == nil || w.peer == 0 || !w.memory.Waiting() {
		return
	}
	t.watchingStarvation, t.progressed = true, false
	d.Loop.After(readmem.StarvedAfter, func() {
		t.watchingStarvation = false
		if r.term != t {
			return
		}
		if !t.progressed && w.memory.Waiting() {
			d.RPC.Send(w.peer, &core.Lends{Stream: r.ID, Epoch: r.Epoch, Starved: true})
		}
		d.watchStarvation(r)
	})
}
