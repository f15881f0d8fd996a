package inflight

import (
	"math"
	"slices"

	"trine/internal/core"
)

// State is what a record is in. The values are those of Kafka's records.
type State uint8

// The states. Acquired is never stored.
const (
	Available State = 0
	Acquired  State = 1
	Accepted  State = 2
	Archived  State = 4 // rejected, released too often, or nothing that a member can read
)

func (s State) done() bool { return s == Accepted || s == Archived }

// Limits are those of a share group.
type Limits struct {
	Deliveries int // after so many, a record that comes back is archived
	InFlight   int // records from the start to the end, from which on only returned ones are acquired
}

// Range is neighbours in the same state.
type Range struct {
	First, Last core.Offset
	State       State
	Deliveries  int16
}

// Partition is one partition as one share group reads it. One caller at a time.
type Partition struct {
	limits Limits
	start  core.Offset // all before it is done
	runs   []run       // from start to the end, without gaps

	changes uint64 // how often what State tells has changed
	saved   uint64 // the last of them that is stored
	expiry  core.Time
	skipped Skipped
}

// run is neighbours in the same state that were first acquired together.
type run struct {
	first, last core.Offset
	state       State
	next        State  // with change: what the member made of it
	change      uint64 // not 0: it is next once this change is stored
	deliveries  int16
	exempt      bool // see Partition.Exempt
	member      string
	until       core.Time
	batch       core.Offset // the first offset that was acquired with it; -1: none was
	size        int64       // how many records were
}

// New makes the partition from what was stored: its start, and what is known of records above it. What is
// missing between them was never acquired, or was when the last leader ended.
func New(l Limits, start core.Offset, stored []Range) *Partition {
	p := &Partition{limits: l, start: start, expiry: math.MaxInt64}
	for _, r := range stored {
		r.First = max(r.First, p.End())
		if r.First > r.Last {
			continue
		}
		p.skip(r.First, Available)
		batch := r.First
		if r.State == Available && r.Deliveries == 0 {
			batch = -1
		}
		p.runs = append(p.runs, run{first: r.First, last: r.Last, state: r.State, deliveries: r.Deliveries, batch: batch,
			size: int64(r.Last - r.First + 1)})
	}
	p.advance()
	return p
}

// SetLimits changes the limits. Acquired records stay acquired, and an available record that has reached a lowered
// delivery limit is delivered once more.
func (p *Partition) SetLimits(l Limits) { p.limits = l }

// skip extends the partition up to an offset with records that were not acquired.
func (p *Partition) skip(to core.Offset, as State) {
	if from := p.End(); from < to {
		p.runs = append(p.runs, run{first: from, last: to - 1, state: as, batch: -1, size: int64(to - from)})
	}
}

// Start is the offset below which everything is done.
func (p *Partition) Start() core.Offset { return p.start }

// End is the offset from which on nothing was acquired.
func (p *Partition) End() core.Offset {
	if n := len(p.runs); n > 0 {
		return p.runs[n-1].last + 1
	}
	return p.start
}

// Next is where to read what can be acquired next; false: the partition has as many records in flight as it
// may, and none was released.
func (p *Partition) Next() (core.Offset, bool) {
	for i := range p.runs {
		if p.runs[i].free() {
			return p.runs[i].first, true
		}
	}
	return p.End(), p.room() > 0
}

// Acquired returns the number of records that members have acquired and not acknowledged.
func (p *Partition) Acquired() (n int64) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && r.change == 0 {
			n += r.len()
		}
	}
	return n
}

func (r *run) free() bool { return r.state == Available && r.change == 0 }

func (r *run) len() int64 { return int64(r.last - r.first + 1) }

func (p *Partition) room() int { return p.limits.InFlight - int(p.End()-p.start) }

// split makes an offset the first of its run, and returns the run's place.
func (p *Partition) split(at core.Offset) int {
	i, _ := slices.BinarySearchFunc(p.runs, at, func(r run, o core.Offset) int {
		if r.last < o {
			return -1
		}
		if r.first > o {
			return 1
		}
		return 0
	})
	if i < len(p.runs) && p.runs[i].first < at {
		p.runs = slices.Insert(p.runs, i, p.runs[i])
		p.runs[i].last, p.runs[i+1].first = at-1, at
		i++
	}
	return i
}

// span cuts runs so that some cover exactly the offsets from first to last, and returns their places.
func (p *Partition) span(first, last core.Offset) (from, to int) {
	if first > last {
		return 0, 0
	}
	from = p.split(first)
	return from, p.split(last + 1)
}

// put changes a run's state at once.
func (p *Partition) put(r *run, s State) {
	if s == Available && r.exempt {
		r.deliveries--
	} else if s == Available && p.reachesLimit(r) {
		s = Archived
	}
	r.state, r.change, r.member, r.until, r.exempt = s, 0, "", 0, false
}

// changed notes that there is something to be stored.
func (p *Partition) changed() uint64 {
	p.changes++
	return p.changes
}

// advance moves the start over what is done, and joins neighbours that are alike.
func (p *Partition) advance() {
	n := 0
	for n < len(p.runs) && p.runs[n].state.done() {
		p.start = p.runs[n].last + 1
		n++
	}
	p.runs = slices.Delete(p.runs, 0, n)
	left := p.runs[:0]
	for _, r := range p.runs {
		if n := len(left); n > 0 && left[n-1].joins(&r) {
			left[n-1].last = r.last
			continue
		}
		left = append(left, r)
	}
	clear(p.runs[len(left):])
	p.runs = left
}

func (r *run) joins(s *run) bool {
	if r.state.done() {
		return r.state == s.state && r.deliveries == s.deliveries
	}
	return r.state == s.state && r.next == s.next && r.change == s.change && r.deliveries == s.deliveries &&
		r.member == s.member && r.until == s.until && r.batch == s.batch && r.exempt == s.exempt
}

// Unsaved reports whether State has changed since it was stored.
func (p *Partition) Unsaved() bool { return p.changes != p.saved }

// State returns what is to be stored: the start, how many records above it are done, what is known of them,
// and the number that Saved wants to be told.
func (p *Partition) State() (start core.Offset, complete int64, known []Range, change uint64) {
	start = p.start
	for i := range p.runs {
		r := &p.runs[i]
		k := Range{First: r.first, Last: r.last, State: r.state, Deliveries: r.deliveries}
		if r.change != 0 {
			k.State = r.next
		} else if k.State == Acquired {
			k.State = Available
			k.Deliveries-- // its member is told by the next leader that it has it no more, and did nothing wrong
		}
		if k.State == Available && k.Deliveries == 0 {
			continue
		}
		if k.State.done() {
			if len(known) == 0 && k.First == start {
				start = k.Last + 1
				continue
			}
			complete += r.len()
		}
		if n := len(known); n > 0 && known[n-1].Last+1 == k.First && known[n-1].State == k.State &&
			known[n-1].Deliveries == k.Deliveries {
			known[n-1].Last = k.Last
			continue
		}
		known = append(known, k)
	}
	return start, complete, known, p.changes
}

// Saved is told that the state with a number was stored: what members acknowledged until then is final.
func (p *Partition) Saved(change uint64) {
	p.saved = max(p.saved, change)
	for i := range p.runs {
		if r := &p.runs[i]; r.change != 0 && r.change <= change {
			r.state, r.change, r.member, r.until, r.exempt = r.next, 0, "", 0, false
		}
	}
	p.advance()
}

// Truncated is told where the log begins by now: what was before is gone.
func (p *Partition) Truncated(start core.Offset) {
	if start <= p.start {
		return
	}
	p.runs = slices.Delete(p.runs, 0, p.split(start))
	p.start = start
	p.changed()
	p.advance()
}

// Touch notes that the state is to be stored, though no record has changed.
func (p *Partition) Touch() { p.changed() }
