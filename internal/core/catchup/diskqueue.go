package catchup

import (
	"slices"

	"trine/internal/core"
)

const (
	// A batch of writes begins when batchMin bytes have arrived, or batchDelay after the first of them.
	batchMin   = 256 << 10
	batchDelay = 50 * core.Millisecond

	batchMax       = 1 << 20
	batchWritesMax = 256
)

// diskQueue combines received entries into batches of writes, and issues one batch at a time. The journal
// completes a batch at the pace that clients leave on the disk.
type diskQueue struct {
	waiting []*Transfer // can include stopped ones
	bytes   int         // of their entries
	urgent  bool        // one of them has received its last entry
	dueAt   core.Time   // 0: not set yet

	writing []batchWrite
}

type batchWrite struct {
	transfer *Transfer
	bytes    int
}

func (q *diskQueue) add(t *Transfer) {
	if t.writes > 0 {
		return // it is added again when the write completes
	}
	q.urgent = q.urgent || t.complete()
	if !t.queued {
		t.queued, q.waiting = true, append(q.waiting, t)
	}
}

// remove forgets a transfer that is being stopped. Its write may never complete, for example if the stream is deleted.
func (q *diskQueue) remove(t *Transfer) {
	q.bytes -= sizeOf(t.entries)
	q.writing = slices.DeleteFunc(q.writing, func(w batchWrite) bool { return w.transfer == t })
}

// written returns the size of a transfer's write in the current batch, or 0 if it has none.
func (q *diskQueue) written(t *Transfer) int {
	i := slices.IndexFunc(q.writing, func(w batchWrite) bool { return w.transfer == t })
	if i < 0 {
		return 0
	}
	size := q.writing[i].bytes
	q.writing = slices.Delete(q.writing, i, i+1)
	return size
}

// poll begins a batch if one is due. enough is the number of bytes for which it does not wait any longer.
func (q *diskQueue) poll(now core.Time, enough int, out *Actions) {
	if len(q.waiting) == 0 || len(q.writing) > 0 {
		return
	}
	if q.dueAt == 0 {
		q.dueAt = now + batchDelay
	}
	if !q.urgent && q.bytes < enough && q.dueAt > now {
		out.wake(q.dueAt)
		return
	}
	room := batchMax
	for ; len(q.waiting) > 0 && room > 0 && len(q.writing) < batchWritesMax; q.waiting = q.waiting[1:] {
		if t := q.waiting[0]; t.queued {
			w := t.nextWrite(room)
			size := sizeOf(w.Entries)
			room, q.bytes = room-size, q.bytes-size
			q.writing, out.Writes = append(q.writing, batchWrite{t, size}), append(out.Writes, w)
		}
	}
	if len(q.waiting) == 0 {
		q.waiting, q.urgent, q.dueAt = nil, false, 0
	}
}

// nextWrite removes entries of up to room bytes from the buffer, but at least one if there is any.
func (t *Transfer) nextWrite(room int) Write {
	n := min(max(fitting(t.entries, room), 1), len(t.entries))
	entries := t.entries[:n:n]
	t.entries = slices.Clone(t.entries[n:]) // the rest must not keep the written entries in memory
	if n > 0 {
		t.last, t.lastEpoch = entries[n-1].Index, entries[n-1].Epoch
		t.Next, t.reached = t.last+1, entries[n-1].Next()
	}
	last := len(t.entries) == 0 && t.complete()
	t.large = t.large || !last
	w := Write{Transfer: t, Entries: entries, First: !t.begun, Last: last, Large: t.large}
	t.begun, t.queued = true, false
	t.writes++
	return w
}
