package backup

import (
	"bytes"
	"context"
	"sync"

	"trine/internal/core"
)

const (
	// queuedBytesMax is how much a restore reads from the archive ahead of the commits. Half of it can be in flight
	// to one stream, while the other half is being read.
	queuedBytesMax = 16 << 20
	// runBytesMin is the least that a run counts for, which limits the number of streams that are written at once.
	runBytesMin = 16 << 10
	// batchBytesMin is the least that a batch counts for, because its append needs memory too.
	batchBytesMin = 512
)

// run is consecutive batches of one stream and producer.
type run struct {
	producer int64
	appends  []core.Append
	bytes    int
	offsets  core.Offset
}

// appendQueue writes runs in the background: those of one stream in order, and different streams concurrently.
// A stream gets the runs that have accumulated during its previous append all at once.
type appendQueue struct {
	bytesMax int
	append   func(ctx context.Context, stream string, as []core.Append) error

	mu      sync.Mutex
	changed sync.Cond
	waiting map[*staged][]run // has a key for each stream whose goroutine is running
	bytes   int               // waiting and in flight
	err     error             // the first failure, after which nothing more is written
}

func newAppendQueue(bytesMax int, append func(context.Context, string, []core.Append) error) *appendQueue {
	q := &appendQueue{bytesMax: bytesMax, append: append, waiting: map[*staged][]run{}}
	q.changed.L = &q.mu
	return q
}

// add waits until a run fits into the queue, and adds it. The caller may then reuse the memory of its batches.
// The error may be that of an earlier run.
func (q *appendQueue) add(ctx context.Context, st *staged, next run) error {
	if len(next.appends) == 0 {
		return nil
	}
	for _, a := range next.appends {
		next.bytes += max(len(a.Batch), batchBytesMin)
	}
	next.bytes = max(next.bytes, runBytesMin)
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.bytes > 0 && q.bytes+next.bytes > q.bytesMax {
		q.changed.Wait()
	}
	if q.err != nil {
		return q.err
	}
	runs, running := q.waiting[st]
	q.waiting[st], q.bytes = append(runs, next), q.bytes+next.bytes
	if !running {
		go q.write(ctx, st) // flush waits for it
	}
	if next.bytes > q.bytesMax { // too large to keep a copy
		return q.flushLocked()
	}
	for i := range next.appends {
		next.appends[i].Batch = bytes.Clone(next.appends[i].Batch)
	}
	return nil
}

// flush waits until all runs have been committed or dropped, and returns the first failure.
func (q *appendQueue) flush() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.flushLocked()
}

func (q *appendQueue) flushLocked() error {
	for len(q.waiting) > 0 {
		q.changed.Wait()
	}
	return q.err
}

// write appends the runs of a stream until none is left.
func (q *appendQueue) write(ctx context.Context, st *staged) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.waiting[st]) > 0 {
		next := q.take(st)
		if q.err == nil {
			q.mu.Unlock()
			err := q.appendRun(ctx, st, next)
			if q.mu.Lock(); q.err == nil {
				q.err = err
			}
		}
		q.bytes -= next.bytes
		q.changed.Broadcast()
	}
	delete(q.waiting, st)
}

// take removes and joins the first runs of a stream. Sequence numbers keep the order of only one producer's batches,
// and only within a limited distance.
func (q *appendQueue) take(st *staged) run {
	runs := q.waiting[st]
	all, n := runs[0], 1
	for ; n < len(runs); n++ {
		r := runs[n]
		if r.producer != all.producer || all.bytes+r.bytes > q.bytesMax/2 || all.offsets+r.offsets > spanMost {
			break
		}
		all.appends, all.bytes, all.offsets = append(all.appends, r.appends...), all.bytes+r.bytes, all.offsets+r.offsets
	}
	clear(runs[:n])
	q.waiting[st] = runs[n:]
	return all
}

// appendRun sends the first batch of a producer alone. A stream accepts any sequence number from a producer that it
// does not know. If it refused the first batch and accepted the second, it would take the retry for a duplicate.
func (q *appendQueue) appendRun(ctx context.Context, st *staged, r run) error {
	if !st.begun[r.producer] {
		if err := q.append(ctx, st.to, r.appends[:1]); err != nil {
			return err
		}
		st.begun[r.producer], r.appends = true, r.appends[1:]
	}
	return q.append(ctx, st.to, r.appends)
}
