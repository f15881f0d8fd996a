package mqtt

import (
	"context"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/memory"
)

// retainedReads lets the subscribers of the same retained messages share one copy of them.
type retainedReads struct {
	mu    sync.Mutex
	reads map[core.ReadPart]*retainedRead
}

// retainedRead is a read whose result stays in memory while it has users.
type retainedRead struct {
	users int           // guarded by retainedReads.mu
	turn  chan struct{} // a lock for the other fields

	answer core.ReadAnswer
	memory memory.Reservation
}

// open returns the shared read for a part. Call release when its batches are no longer needed.
func (all *retainedReads) open(part core.ReadPart) (r *retainedRead, release func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.reads == nil {
		all.reads = map[core.ReadPart]*retainedRead{}
	}
	r = all.reads[part]
	if r == nil {
		r = &retainedRead{turn: make(chan struct{}, 1)}
		all.reads[part] = r
	}
	r.users++
	return r, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		r.users--
		if r.users == 0 {
			r.memory.Release()
			delete(all.reads, part)
		}
	}
}

// load reads the part, unless another user has done so. Batches that do not fit are read again when there is memory.
func (r *retainedRead) load(ctx context.Context, log front.Log, account *memory.Account, part core.ReadPart) (core.ReadAnswer, error) {
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return core.ReadAnswer{}, ctx.Err()
	}
	read := core.Read{BytesMax: part.BytesMax, Parts: []core.ReadPart{part}}
	for len(r.answer.Batches) == 0 {
		a, err := front.Await(ctx, func(done func(core.ReadAnswer, error)) {
			log.Read(read, func(answers []core.ReadAnswer) { done(answers[0], answers[0].Err) })
		})
		if err != nil || len(a.Batches) == 0 {
			return a, err
		}
		size := 0
		for _, b := range a.Batches {
			size += len(b)
		}
		fits := size <= memory.Small || r.memory.Bytes() > 0
		if !fits {
			r.memory, fits = account.TryReserve(memory.Reads, size)
		}
		if fits {
			r.memory.Resize(size)
			r.answer = a
			break
		}
		r.memory, err = account.Reserve(ctx, memory.Reads, size, size)
		if err != nil {
			return core.ReadAnswer{}, err
		}
	}
	return r.answer, nil
}
