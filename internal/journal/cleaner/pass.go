package cleaner

import (
	"trine/internal/core"
	"trine/internal/journal/flusher"
	"trine/internal/journal/vfs"
)

// pass is one call of Clean. Its stages take turns and have separate limits, so that none can starve another.
type pass struct {
	cl     *Cleaner
	now    core.Stamp
	budget int64

	// What remains of the limits. A step that exceeds one is completed.
	flushSteps, recycleSteps   int
	recycleBytes, rewriteBytes int64
	collectOperations          int64
}

// stage performs one step of one kind of work, and reports whether more may follow.
type stage func() (bool, error)

func newPass(cl *Cleaner, now core.Stamp, budget int64) *pass {
	if budget <= 0 {
		budget = defaultBudget
	}
	p := &pass{cl: cl, now: now, budget: budget, recycleBytes: budget, rewriteBytes: budget, collectOperations: collectOperationsMax}
	p.renewSteps()
	return p
}

// renewSteps allows enough steps for the flushes and log files that are waiting now.
func (p *pass) renewSteps() {
	p.cl.index.Lock()
	defer p.cl.index.Unlock()
	p.flushSteps, p.recycleSteps = len(p.cl.Flusher.QueuedLocked())/flusher.FlushesPerStep+extraSteps, len(p.cl.logs.All())+extraSteps
}

func (p *pass) stages() []stage {
	return []stage{p.flush, p.recycle,
		func() (bool, error) { return p.cl.Recycler.BeginPurge(p.now) },
		func() (bool, error) { return p.cl.VisitStreams(p.now) },
		p.dropSegments, p.collect, p.rewrite, p.relocate}
}

func (p *pass) run(stages ...stage) error {
	for {
		more, err := p.step(stages...)
		if err != nil || !more {
			return err
		}
	}
}

// step runs each stage once.
func (p *pass) step(stages ...stage) (more bool, err error) {
	p.cl.Reader.UnmapIdle(p.now)
	return p.runEach(stages...)
}

// runEach runs the stages in order, and removes the files that each has freed.
func (p *pass) runEach(stages ...stage) (more bool, err error) {
	for _, next := range stages {
		if err := p.cl.dir.Writable(); err != nil {
			return false, err
		}
		did, err := next()
		if err != nil && !vfs.Full(err) && core.KindOf(err) != core.Full { // another stage may free space
			return false, p.cl.dir.Fail(err)
		}
		more = more || did && err == nil
		p.cl.files.RemoveObsolete()
	}
	return more, nil
}

// flush stores the checkpoints of unsynced streams. The other stages free only what a stored checkpoint covers.
func (p *pass) flush() (more bool, err error) {
	for ; p.flushSteps > 0; p.flushSteps-- {
		did, err := p.cl.flushDue(p.now)
		if err != nil {
			p.flushSteps = 0
			return false, err
		}
		if !did { // it has checked as many streams as this many steps flush
			p.flushSteps -= flusher.ChecksPerStep/flusher.FlushesPerStep - 1
		}
		more = more || did
	}
	return more, nil
}

// recycle frees a file of the log. It is charged only for what it copies beyond the garbage that it frees.
func (p *pass) recycle() (bool, error) {
	if p.recycleSteps == 0 || p.recycleBytes <= 0 {
		return false, nil
	}
	before := p.cost()
	p.cl.Recycler.SetTime(p.now)
	did, err := p.cl.Recycler.Recycle()
	p.recycleBytes -= max(0, 2*(p.cost()-before)-p.cl.cfg.LogBytes)
	if err != nil {
		p.recycleSteps = 0
	} else if did {
		p.recycleSteps--
	}
	return did, err
}

func (p *pass) dropSegments() (bool, error) { return false, p.cl.Reclaimer.DropSegments() }

// collect frees the garbage of a kept file.
func (p *pass) collect() (bool, error) {
	if p.collectOperations <= 0 {
		return false, nil
	}
	before := p.cl.Collector.Operations()
	did, err := p.cl.Collector.Collect(p.now)
	p.collectOperations -= p.cl.Collector.Operations() - before
	if did && p.cl.Collector.Operations() > before+1 { // punching holes takes long, and the log must not grow meanwhile
		p.renewSteps()
	}
	return did, err
}

// relocate moves a span out of a kept file that is mostly garbage.
func (p *pass) relocate() (bool, error) {
	if p.rewriteBytes <= 0 {
		return false, nil
	}
	before := p.cost()
	did, err := p.cl.Collector.Relocate(p.now)
	if did {
		p.rewriteBytes -= max(p.cost()-before, p.budget/relocationsPerBudget)
	}
	return did, err
}

// rewrite shrinks or compacts the next stream that needs it. That stream gets another turn after the others.
func (p *pass) rewrite() (bool, error) {
	for p.rewriteBytes > 0 {
		s := p.cl.rewrites.Pop()
		if s == nil {
			break
		}
		before := p.cost()
		did, err := p.cl.Reclaimer.Shrink(s, p.now, p.budget)
		if !did && err == nil {
			did, err = p.cl.Compact(s, p.now)
		}
		cost := p.cost() - before
		p.rewriteBytes -= cost
		if err != nil {
			return false, err
		}
		if !did {
			continue
		}
		p.cl.index.Lock()
		if cost > 0 && s.Corruption == "" {
			p.cl.rewrites.Push(s)
		}
		p.cl.index.Unlock()
		if cost >= p.budget/readBytesPerUnit {
			p.renewSteps()
		}
		return true, nil
	}
	return false, nil
}

// cost returns the cleaner's work since the journal was opened, in the unit of the budget.
func (p *pass) cost() int64 {
	return p.cl.CopiedBytes() + p.cl.Rewriter.BytesRead()/readBytesPerUnit
}
