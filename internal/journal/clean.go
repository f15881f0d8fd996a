package journal

import (
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

const (
	cleanBytes   = 8 << 20
	packsMax     = 32
	packWasteMax = 64 << 20

	// Work arrives while Clean runs. These limits make it return nevertheless, so that the next call has the current time.
	extraSteps       = 4
	catchUpBytesMax  = 1 << 30
	readBytesPerUnit = 16 // reading so many bytes counts as copying one
)

// cleaner is the state that lasts from one call of Clean to the next.
type cleaner struct {
	reclaimed streamQueue // may have segments without wanted records; guarded by Journal.mu
	rewrites  streamQueue // may have segments to thin or to compact; guarded by Journal.mu

	written atomic.Int64 // bytes of entries since the last call
	read    int64        // bytes of segments that were scanned

	// compacting is the stream whose compaction is paused. Its segments must not grow, because the compaction replaces
	// them as they were when it began.
	compacting *stream
}

// streamQueue is a queue of streams without duplicates. The zero value is empty.
type streamQueue struct {
	order  []*stream
	queued map[*stream]bool
}

func (q *streamQueue) push(s *stream) {
	if q.queued == nil {
		q.queued = map[*stream]bool{}
	}
	if !q.queued[s] {
		q.order, q.queued[s] = append(q.order, s), true
	}
}

// pop returns nil if the queue is empty.
func (q *streamQueue) pop() *stream {
	if len(q.order) == 0 {
		return nil
	}
	s := q.order[0]
	q.order = q.order[1:]
	delete(q.queued, s)
	if len(q.order) == 0 {
		*q = streamQueue{}
	}
	return s
}

// Clean frees disk space until nothing is left to do, or until it has used its budget of copied bytes (0: 8 MiB). The
// budget grows with the bytes written since the last call, and deleting a file is not charged to it, so that the cleaner
// keeps up with the writers. now is the current time. Only one goroutine may call Clean at a time.
func (j *Journal) Clean(now core.Stamp, budget int64) error {
	if err := j.attend(); err != nil {
		return err
	}
	p := newCleanerPass(j, now, budget)
	p.rewriteBytes += min(2*j.cleaner.written.Swap(0), catchUpBytesMax)
	return p.run(p.stages()...)
}

// cleanerPass is one call of Clean. Its stages take turns and have separate limits, so that none can starve another.
type cleanerPass struct {
	j      *Journal
	now    core.Stamp
	budget int64

	// What remains of the limits. A step that exceeds one is completed.
	flushSteps, recycleSteps   int
	recycleBytes, rewriteBytes int64
}

// stage performs one step of one kind of work, and reports whether more may follow.
type stage func() (bool, error)

func newCleanerPass(j *Journal, now core.Stamp, budget int64) *cleanerPass {
	if budget <= 0 {
		budget = cleanBytes
	}
	p := &cleanerPass{j: j, now: now, budget: budget, recycleBytes: budget, rewriteBytes: budget}
	p.renewSteps()
	return p
}

// renewSteps allows enough steps for the flushes and log files that are waiting now.
func (p *cleanerPass) renewSteps() {
	p.j.mu.Lock()
	defer p.j.mu.Unlock()
	p.flushSteps, p.recycleSteps = len(p.j.waiting)/flushesAStep+extraSteps, len(p.j.logs)+extraSteps
}

func (p *cleanerPass) stages() []stage {
	return []stage{p.flush, p.recycle,
		func() (bool, error) { return p.j.beginPurge(p.now) },
		func() (bool, error) { return p.j.tend(p.now) },
		p.dropSegments, p.rewrite}
}

func (p *cleanerPass) run(stages ...stage) error {
	for {
		more, err := p.step(stages...)
		if err != nil || !more {
			return err
		}
	}
}

// step runs each stage once.
func (p *cleanerPass) step(stages ...stage) (more bool, err error) {
	j := p.j
	j.release(j.windows.sweep(p.now))
	for _, next := range stages {
		if err := j.writable(); err != nil {
			return false, err
		}
		did, err := next()
		if err != nil && !vfs.Full(err) && core.KindOf(err) != core.Full { // another stage may free space
			return false, j.fail(err)
		}
		more = more || did && err == nil
		j.bury()
	}
	return more, nil
}

// flush stores the checkpoints of unsynced streams. The other stages free only what a stored checkpoint covers.
func (p *cleanerPass) flush() (more bool, err error) {
	for ; p.flushSteps > 0; p.flushSteps-- {
		did, err := p.j.flushWaiting(p.now, false)
		if err != nil {
			p.flushSteps = 0
			return false, err
		}
		if !did { // it has looked at the streams of so many steps
			p.flushSteps -= waitersAStep/flushesAStep - 1
		}
		more = more || did
	}
	return more, nil
}

// recycle frees a file of the log. It is charged only for what it copies beyond the garbage that it frees.
func (p *cleanerPass) recycle() (bool, error) {
	if p.recycleSteps == 0 || p.recycleBytes <= 0 {
		return false, nil
	}
	before := p.cost()
	did, err := p.j.recycle()
	p.recycleBytes -= max(0, 2*(p.cost()-before)-p.j.opt.LogBytes)
	if err != nil {
		p.recycleSteps = 0
	} else if did {
		p.recycleSteps--
	}
	return did, err
}

func (p *cleanerPass) dropSegments() (bool, error) { return false, reclaimer{p.j}.dropSegments() }

// rewrite thins or compacts the next stream that needs it. That stream gets another turn after the others.
func (p *cleanerPass) rewrite() (bool, error) {
	j := p.j
	for p.rewriteBytes > 0 {
		j.mu.Lock()
		s := j.cleaner.rewrites.pop()
		j.mu.Unlock()
		if s == nil {
			break
		}
		before := p.cost()
		did, err := reclaimer{j}.thin(s, p.now, p.budget)
		if !did && err == nil {
			did, err = j.compact(s, p.now)
		}
		cost := p.cost() - before
		p.rewriteBytes -= cost
		if err != nil {
			return false, err
		}
		if !did {
			continue
		}
		j.mu.Lock()
		if cost > 0 && s.damage == "" {
			j.cleaner.rewrites.push(s)
		}
		j.mu.Unlock()
		if cost >= p.budget/readBytesPerUnit {
			p.renewSteps()
		}
		return true, nil
	}
	return false, nil
}

// cost returns the cleaner's work since the journal was opened, in the unit of the budget.
func (p *cleanerPass) cost() int64 {
	p.j.mu.Lock()
	defer p.j.mu.Unlock()
	return p.j.stats.CopiedBytes + p.j.cleaner.read/readBytesPerUnit
}
