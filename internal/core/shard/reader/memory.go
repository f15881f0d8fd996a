package reader

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/core/shard/readmem"
)

// oversizePart is a part whose first batch is larger than the memory that was reserved for it.
type oversizePart struct {
	bytes int
	load  func()
}

// admit reserves n more bytes for the current attempt, and reports whether they are available.
func (q *request) admit(n int) bool {
	total := q.admitted + n
	ok := total <= readmem.SmallBytes || q.memory.Grow(total)
	if ok {
		q.admitted = total
	} else {
		q.shortened = true
	}
	return ok
}

// require is like admit for the least that a part needs. If no other part has data, the request waits for that.
func (q *request) require(n int) bool {
	ok := q.admit(n)
	if !ok && q.needed == 0 {
		q.needed = q.admitted + n
	}
	return ok
}

// collectTail is like collect, but takes only as much as it can reserve. The tail may drop these batches long before
// the client has received them.
func (q *request) collectTail(i int, r *Replica, entries []core.Entry, limit core.Offset, bytesMax int) int {
	empty := q.results[i]
	size := q.collect(i, r, entries, limit, bytesMax)
	ok := q.admit(size)
	if !ok {
		q.results[i] = empty
		size = q.collect(i, r, entries, limit, min(bytesMax, readmem.ShortBytes))
		ok = q.require(size)
	}
	if !ok {
		q.results[i] = empty
		return 0
	}
	return size
}

// startLoad loads as much of a part as it can reserve, and returns the expected size.
func (d *Reader) startLoad(q *request, i int, r *Replica, limit core.Offset, bytesMax int) int {
	firstMax := max(bytesMax, readmem.SmallBytes)
	ok := q.admit(firstMax)
	if !ok {
		bytesMax, firstMax = min(bytesMax, readmem.ShortBytes), readmem.SmallBytes
		ok = q.require(firstMax)
	}
	if !ok {
		return 0
	}
	d.loadPart(q, i, r, limit, bytesMax, firstMax)
	return bytesMax
}

// loadOversize loads the next large first batch if there is memory for it. size is that of the results so far.
func (d *Reader) loadOversize(q *request, size int) {
	next := q.oversize[0]
	q.admitted, q.oversize = size, q.oversize[1:]
	ok := q.require(next.bytes)
	if ok {
		next.load()
		return
	}
	q.oversize = nil
	d.finish(q)
}

// mayAwaitMemory reports whether a request without data must wait for memory. Only a polling caller can be given an
// empty result: others would conclude that compaction has removed the records.
func (q *request) mayAwaitMemory(now core.Time) bool {
	return (!q.partial || q.alone) && (!q.Polling || q.Wait == 0 || now < q.until)
}

// awaitMemory repeats a request once its first batch fits. It holds no memory meanwhile.
func (d *Reader) awaitMemory(q *request) {
	retry := func() { d.tryIfIdle(q) }
	if q.Polling && q.Wait > 0 && !q.partial && !q.listed && !q.memory.Waiting() {
		d.Loop.Timers.Add(q.until, retry)
	}
	q.results = nil
	q.memory.Shrink(0)
	q.memory.Wait(q.needed, retry)
}

// discard drops the results of an attempt that will be repeated.
func (q *request) discard() {
	q.results, q.oversize = nil, nil
	q.memory.Release()
}

// answer completes a request. Its timers must not keep the batches in memory.
func (d *Reader) answer(q *request) {
	results := q.results
	q.answered, q.results, q.oversize = true, nil, nil
	q.memory.Cancel()
	q.done(results)
	if !q.partial { // otherwise, its coordinator does that
		q.memory.ReleaseAfterAnswers(d.Loop)
		q.done = nil // an idle replica keeps the request in its list, and this would keep the client's connection
	}
}

// readRemote reads one part from another node. done receives nil if that node cannot answer.
//
// A long poll cannot reserve memory, so a response that does not fit is reduced to its first batch. If that is large,
// it is dropped too, and requested again with a reservation.
func (d *Reader) readRemote(to core.NodeID, read core.Read, done func([]core.ReadAnswer)) (id uint64) {
	return d.call(to, read, func(results []core.ReadAnswer) {
		size, _ := d.measure(results)
		memory := d.ReadMemory.Open(readmem.Pool{Kind: readmem.Reads})
		fits := size <= readmem.SmallBytes || memory.Grow(size)
		switch {
		case fits:
			done(results)
			memory.ReleaseAfterAnswers(d.Loop)
		case len(results[0].Batches[0]) <= readmem.SmallBytes:
			results[0].Batches = [][]byte{bytes.Clone(results[0].Batches[0])}
			done(results)
		default:
			d.refetch(to, read, len(results[0].Batches[0]), done)
		}
	})
}

// refetch reads one batch of a known size from another node. It does not use the pool readmem.Reads, because two nodes
// that read from each other could then block each other.
func (d *Reader) refetch(to core.NodeID, read core.Read, size int, done func([]core.ReadAnswer)) {
	read.BytesMax, read.BytesMin, read.Wait = 1, 0, 0
	memory := d.ReadMemory.Open(readmem.Pool{Kind: readmem.Refetches})
	memory.Wait(size, func() {
		if !d.Peers.Reachable(to) {
			memory.Release()
			done(nil)
			return
		}
		d.call(to, read, func(results []core.ReadAnswer) {
			done(results)
			memory.ReleaseAfterAnswers(d.Loop)
		})
	})
}
