package background

import (
	"iter"
	"time"
)

const (
	slice     = time.Millisecond // of work, and of the pause after it
	clockStep = 16               // items between two readings of the clock
)

// Pacer divides a loop into slices, and pauses between them. A short loop never pauses. The zero value is ready to use.
type Pacer struct {
	items int
	began time.Time // of the slice
}

// Step counts one item of a few microseconds, and may sleep. It must not be called on an event loop, or with a lock that an
// event loop takes.
func (p *Pacer) Step() {
	if p.items++; p.items%clockStep != 0 {
		return
	}
	if p.items > clockStep {
		if time.Since(p.began) < slice {
			return
		}
		time.Sleep(slice)
	}
	p.began = time.Now()
}

// All is like slices.All, but calls [Pacer.Step] for each element.
func All[E any](s []E) iter.Seq2[int, E] {
	return func(yield func(int, E) bool) {
		var p Pacer
		for i := range s {
			if p.Step(); !yield(i, s[i]) {
				return
			}
		}
	}
}

// ContainsFunc is like slices.ContainsFunc, but calls [Pacer.Step] for each element.
func ContainsFunc[E any](s []E, f func(E) bool) bool {
	for _, e := range All(s) {
		if f(e) {
			return true
		}
	}
	return false
}
