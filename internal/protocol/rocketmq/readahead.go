package rocketmq

import (
	"slices"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/util/memory"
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

// readAheadBudget counts the rests of all connections of a node.
type readAheadBudget struct {
	account *memory.Account
	rests   atomic.Int32
}

// readAhead is what is kept for one connection, whose lock guards it.
type readAhead struct {
	Budget *readAheadBudget
	rests  []rest
	timed  bool // Expire will be called
}

// rest is what a read gave from next on.
type rest struct {
	stream   core.StreamID
	next     core.Offset
	until    core.Time
	answer   core.ReadAnswer
	reserved memory.Reservation // for all that was read with it
}

// Put keeps those batches of an answer that hold what comes from next on. Where due is not 0, Expire is to be called then.
func (a *readAhead) Put(now core.Time, s core.StreamID, next core.Offset, r core.ReadAnswer, batches [][]byte) (due core.Time) {
	size := convert.Size(r)
	if len(batches) == 0 || size > restBytesMax || a.Budget.rests.Load() >= restsMax {
		return 0
	}
	reserved, _ := a.Budget.account.ReserveUpTo(memory.Caches, 0, size)
	if reserved.Bytes() < size {
		reserved.Release()
		return 0
	}
	a.Budget.rests.Add(1)
	r.Batches = batches
	a.rests = append(a.rests, rest{s, next, now + keep, r, reserved})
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
	a.Budget.rests.Add(-1)
	a.rests[i].reserved.Release()
	a.rests = slices.Delete(a.rests, i, i+1)
}
