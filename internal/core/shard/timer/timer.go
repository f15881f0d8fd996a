package timer

import "trine/internal/core"

// Timers is what is to be done later, by time and then by the order of asking.
type Timers struct {
	heap []timer
	seq  uint64
}

type timer struct {
	at  core.Time
	seq uint64
	do  func()
}

// Add has something done at a time.
func (t *Timers) Add(at core.Time, do func()) {
	t.seq++
	t.heap = append(t.heap, timer{at, t.seq, do})
	for i := len(t.heap) - 1; i > 0; {
		up := (i - 1) / 2
		if !t.less(i, up) {
			break
		}
		t.heap[i], t.heap[up] = t.heap[up], t.heap[i]
		i = up
	}
}

// Soonest has something done once, at the earliest of the times asked for since it was done
// last. by is that time, and the caller keeps it for nothing else; 0: it is not asked for.
func (t *Timers) Soonest(by *core.Time, at core.Time, do func()) {
	if *by != 0 && *by <= at {
		return
	}
	*by = at
	t.Add(at, func() {
		if *by == at {
			*by = 0
			do()
		}
	})
}

// Next gives when the first is due; false: there is none.
func (t *Timers) Next() (core.Time, bool) {
	if len(t.heap) == 0 {
		return 0, false
	}
	return t.heap[0].at, true
}

// RunMax limits the timers of one call of Run. Many streams can have a timer for the same moment.
const RunMax = 1024

// Run calls the timers that are due, up to RunMax. Those that they add for now or earlier wait for the next call.
func (t *Timers) Run(now core.Time) {
	last := t.seq
	for n := 0; n < RunMax && len(t.heap) > 0 && t.heap[0].at <= now && t.heap[0].seq <= last; n++ {
		t.pop().do()
	}
}

func (t *Timers) pop() timer {
	top, end := t.heap[0], len(t.heap)-1
	t.heap[0] = t.heap[end]
	t.heap[end] = timer{}
	t.heap = t.heap[:end]
	for i := 0; ; {
		down := 2*i + 1
		if down >= end {
			break
		}
		if down+1 < end && t.less(down+1, down) {
			down++
		}
		if !t.less(down, i) {
			break
		}
		t.heap[i], t.heap[down] = t.heap[down], t.heap[i]
		i = down
	}
	return top
}

func (t *Timers) less(i, j int) bool {
	a, b := &t.heap[i], &t.heap[j]
	return a.at < b.at || a.at == b.at && a.seq < b.seq
}
