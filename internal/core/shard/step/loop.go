package step

import (
	"trine/internal/core"
	"trine/internal/core/shard/timer"
)

// Step is the time and the output of the current step.
type Step struct {
	Now       core.Now
	Out       *Turn // nil between steps
	Exclusive bool  // it is a control step, so no other shard is running
	spent     int   // of the budget
}

// Loop is the execution context of one shard.
type Loop struct {
	*Step
	Index  int // 0 is the control shard
	Timers timer.Timers

	own      Step
	all      []*Loop
	lastID   uint64
	random   uint64
	loads    map[uint64]func([]core.Entry, error)
	deferred []func()
	jobs     jobs
}

// NewLoops returns the control shard's loop, followed by those of the data shards.
func NewLoops(dataShards int, seed uint64) []*Loop {
	all := make([]*Loop, dataShards+1)
	for i := range all {
		l := &Loop{Index: i, own: Step{Exclusive: i == 0}, all: all, random: seed | 1, loads: map[uint64]func([]core.Entry, error){}}
		l.Step, all[i] = &l.own, l
	}
	return all
}

// Begin starts a step.
func (l *Loop) Begin(now core.Now, out *Turn) {
	if l.Now, l.Out, l.spent = now, out, 0; l.Exclusive {
		for _, other := range l.all {
			other.Step = l.Step
		}
	}
}

// SetNow replaces the time of the step after the cluster time has changed.
func (l *Loop) SetNow(now core.Now) { l.Now = now }

// End ends the step that Begin started.
func (l *Loop) End() {
	if l.Out = nil; l.Exclusive {
		for _, other := range l.all {
			other.Step = &other.own
		}
	}
}

// AssertExclusive panics outside a control step.
func (l *Loop) AssertExclusive() {
	core.Assert(l.Exclusive && l.Out != nil, "a data shard attempted to change the state of the node")
}

// Exclusively calls do in a control step: now if this is one, and otherwise at the beginning of the next one.
func (l *Loop) Exclusively(do func()) {
	if l.Exclusive {
		do()
	} else if l.deferred = append(l.deferred, do); len(l.deferred) == 1 {
		l.RequestControlStep()
	}
}

// RunDeferred makes the calls that Exclusively has postponed.
func (l *Loop) RunDeferred() {
	for _, do := range l.deferred {
		do()
	}
	l.deferred = core.Emptied(l.deferred)
}

// RequestControlStep causes a control step after this one.
func (l *Loop) RequestControlStep() { l.Out.Posts = append(l.Out.Posts, Event{Kind: Tick}) }

// Post calls do in a step that may use the state of another shard: now if possible, and otherwise in its next step.
func (l *Loop) Post(to *Loop, do func()) {
	if l.Exclusive || to == l {
		do()
		return
	}
	l.Out.Posts = append(l.Out.Posts, Event{Kind: Posted, ID: uint64(to.Index), call: do})
}

// After calls do after a delay.
func (l *Loop) After(delay core.Time, do func()) { l.Timers.Add(l.Now.Mono+delay, do) }

// NextID returns an ID for a write, load or request. Its remainder by the number of loops is the loop's index.
func (l *Loop) NextID() uint64 {
	l.lastID++
	return l.lastID*uint64(len(l.all)) + uint64(l.Index)
}

// Random returns the next pseudo-random number (xorshift).
func (l *Loop) Random() uint64 {
	l.random ^= l.random << 13
	l.random ^= l.random >> 7
	l.random ^= l.random << 17
	return l.random
}

// Write starts a write whose result is ignored.
func (l *Loop) Write(w core.Write) {
	w.ID = l.NextID()
	l.Out.Writes = append(l.Out.Writes, w)
}

// Load starts a read from disk, and returns its ID.
func (l *Loop) Load(load core.Load, done func([]core.Entry, error)) uint64 {
	load.ID = l.NextID()
	l.loads[load.ID], l.Out.Loads = done, append(l.Out.Loads, load)
	return load.ID
}

// Compute calls work outside the loop, and then done in a later step. See core.Load.Compute for what work may access.
func (l *Loop) Compute(work, done func()) {
	l.Load(core.Load{Compute: work}, func([]core.Entry, error) { done() })
}

// Loading reports whether a load is in progress.
func (l *Loop) Loading(id uint64) bool { return l.loads[id] != nil }

// Loaded completes a load, and reports whether it was in progress.
func (l *Loop) Loaded(id uint64, found []core.Entry, err error) bool {
	done := l.loads[id]
	if done != nil {
		delete(l.loads, id)
		done(found, err)
	}
	return done != nil
}

// Answer schedules a front end's callback for the end of the step.
func (l *Loop) Answer(do func()) { l.Out.Answers = append(l.Out.Answers, Answer{Do: do}) }

// Info, Warn and Error add an entry to the node's log.
func (l *Loop) Info(text string, args ...any)  { l.Out.Log = append(l.Out.Log, Note{0, text, args}) }
func (l *Loop) Warn(text string, args ...any)  { l.Out.Log = append(l.Out.Log, Note{4, text, args}) }
func (l *Loop) Error(text string, args ...any) { l.Out.Log = append(l.Out.Log, Note{8, text, args}) }
