package rocketmq

import (
	"slices"
	"sync/atomic"

	"trine/internal/core"
)

// Read-ahead keeps, per connection, the messages that were read from a queue but did not fit in the pull response.
// A lagging consumer pulls 32 messages at a time, while one disk read returns hundreds, so most of its pulls can be
// served from memory.

const (
	// keep is how long a rest is kept. Who pulls without a pause is back much earlier, and the first and last
	// offset that a pull is told are never older than this.
	keep = core.Second

	// restsMax is how many a node keeps for all its connections. Each keeps alive what was read with it, which
	// is 256 KiB as a rule: where it is more than restBytesMax, nothing is kept.
	restsMax     = 128
	restBytesMax = 512 << 10
)

// readAheadMemory is the node's, of which rests are a part.
type readAheadMemory interface {
	Near() bool // it is about to become short
	Keep(n int) // bytes more are kept
}

// readAheadBudget counts the rests of all connections of a node.
type readAheadBudget struct {
	Memory readAheadMemory // nil: there is enough
	rests  atomic.Int32
}

func (b *readAheadBudget) keep(rests, bytes int) {
	b.rests.Add(int32(rests))
	if b.Memory != nil {
		b.Memory.Keep(bytes)
	}
}

// readAhead is what is kept for one connection, whose lock guards it.
type readAhead struct {
	Budget *readAheadBudget
	rests  []rest
	timed  bool // Expire will be called
}

// rest is what a read gave from next on.
type rest struct {
	stream core.StreamID
	next   core.Offset
	until  core.Time
	answer core.ReadAnswer
	size   int // of all that was read with it
}

// Put keeps those batches of an answer that hold what comes from next on. Where due is not 0, Expire is to be called then.
func (a *readAhead) Put(now core.Time, s core.StreamID, next core.Offset, r core.ReadAnswer, batches [][]byte) (due core.Time) {
	size := 0
	for _, b := range r.Batches {
		size += len(b)
	}
	if len(batches) == 0 || size > restBytesMax || a.Budget.rests.Load() >= restsMax ||
		a.Budget.Memory != nil && a.Budget.Memory.Near() {
		return 0
	}
	a.Budget.keep(1, size)
	r.Batches = batches
	a.rests = append(a.rests, rest{s, next, now + keep, r, size})
	if a.timed {
		return 0
	}
	a.timed = true
	return now + keep
}

// Take gives what is kept of a stream from an offset on, and keeps it no longer.
func (a *readAhead) Take(now core.Time, s core.StreamID, from core.Offset) (r core.ReadAnswer, ok bool) {
	for i := range a.rests {
		if p := &a.rests[i]; p.stream == s && p.next == from && now < p.until {
			r = p.answer
			a.drop(i)
			return r, true
		}
	}
	return r, false
}

// Expire drops what nobody came for, and says when it is to be called again; 0: nothing is left.
func (a *readAhead) Expire(now core.Time) (due core.Time) {
	for i := len(a.rests) - 1; i >= 0; i-- {
		if u := a.rests[i].until; u <= now {
			a.drop(i)
		} else if due == 0 || u < due {
			due = u
		}
	}
	a.timed = due != 0
	return due
}

// Close drops all.
func (a *readAhead) Close() {
	for len(a.rests) > 0 {
		a.drop(len(a.rests) - 1)
	}
	a.rests = nil
}

func (a *readAhead) drop(i int) {
	a.Budget.keep(-1, -a.rests[i].size)
	a.rests = slices.Delete(a.rests, i, i+1)
}
