package delivery

import (
	"sort"

	"trine/internal/core"
)

// CheckLimit implements appender.Queue. It counts the batches that are not applied yet, unless consumers can take them.
func (r *Replica) CheckLimit(messages int32, bytes int64) *core.Error {
	t := r.term
	if t == nil || t.suspended && r.Writable() {
		return r.Fail("append", core.Unavailable, "the new leader does not know the length of the queue yet")
	}
	t.unapplied.dropBelow(r.Next)
	end := r.Log.Status().LogEnd
	added, addedBytes := int64(messages)+int64(end-r.Next), bytes+t.unapplied.bytesBelow(end)
	if !r.Queue.Full(added, addedBytes) {
		return nil
	}
	leaving, leavingBytes, credit := r.Queue.Deliverable()
	taken := min(credit, int64(end-r.Next)) // the oldest unapplied messages
	leaving += taken
	leavingBytes += t.unapplied.bytesBelow(r.Next + core.Offset(taken))
	if r.Queue.Full(added-leaving, addedBytes-leavingBytes) {
		return r.Fail("append", core.Full, core.LimitReached)
	}
	return nil
}

// unappliedBatches lists the batches that the leader has appended and the queue has not applied yet, oldest first.
type unappliedBatches struct {
	list  []unappliedBatch
	total int64 // the bytes of all batches, including those that were dropped from the list
}

type unappliedBatch struct {
	base, next core.Offset
	bytes      int64
	before     int64 // the total before this batch was added
}

func (u *unappliedBatches) add(e *core.Entry, bytes int64) {
	u.list = append(u.list, unappliedBatch{base: e.Base, next: e.Next(), bytes: bytes, before: u.total})
	u.total += bytes
}

// dropBelow forgets the batches whose messages all have offsets below end.
func (u *unappliedBatches) dropBelow(end core.Offset) {
	for len(u.list) > 0 && u.list[0].next <= end {
		u.list = u.list[1:]
	}
}

// bytesBelow returns the size of the messages with offsets below end. The messages of one batch count as equally large.
func (u *unappliedBatches) bytesBelow(end core.Offset) int64 {
	if len(u.list) == 0 {
		return 0
	}
	i := sort.Search(len(u.list)-1, func(i int) bool { return u.list[i].next >= end })
	b := u.list[i]
	count := min(max(end, b.base), b.next) - b.base
	return b.before - u.list[0].before + b.bytes*int64(count)/int64(b.next-b.base)
}
