package inflight

import (
	"math"

	"trine/internal/core"
)

// Ask is what a member wants to acquire.
type Ask struct {
	Member string
	Until  core.Time // when its lock expires
	From   core.Offset
	Max    int  // records
	Exact  bool // not one more; else the last of a log's batches is acquired whole
	Split  int  // new records are returned in ranges of about as many
}

// Extent is one batch of the log that was read.
type Extent struct {
	First, Last core.Offset
	Hidden      bool // no member gets it: a marker, an empty batch, or records of an aborted transaction
}

// acquiring is one call of Acquire.
type acquiring struct {
	*Partition
	*Ask
	read []Extent
	upto core.Offset // the last offset that may be acquired
	left int
	got  []Range
}

// Acquire delivers to a member what is available of the batches that were read from ask.From on. It returns the
// ranges that are the member's now.
func (p *Partition) Acquire(ask *Ask, read []Extent) []Range {
	if ask.Max <= 0 || len(read) == 0 || read[len(read)-1].Last < p.start {
		return nil
	}
	a := &acquiring{Partition: p, Ask: ask, read: read, upto: read[len(read)-1].Last}
	if a.left = min(ask.Max, p.room()); a.left <= 0 {
		if ask.From >= p.End() {
			return nil
		}
		a.left = min(ask.Max, int(p.End()-ask.From))
		a.upto = min(a.upto, p.End()-1)
	}
	p.vanished(ask.From, read[0].First)
	a.known()
	if a.left > 0 && p.End() <= a.upto {
		if len(p.runs) == 0 {
			p.start = max(p.start, read[0].First)
		}
		p.skip(read[0].First, Archived)
		a.fresh(p.End(), a.upto)
	}
	if len(a.got) > 0 {
		p.expiry = min(p.expiry, ask.Until)
	}
	a.hide()
	return a.got
}

// vanished archives records that the log no longer has: compaction removed them.
func (p *Partition) vanished(from, to core.Offset) {
	if last := min(to, p.End()) - 1; from <= last {
		i, n := p.span(from, last)
		for ; i < n; i++ {
			if r := &p.runs[i]; r.free() {
				r.state = Archived
				p.changed()
			}
		}
		p.advance()
	}
}

// known acquires records below the end: those that were released, and those of which nothing is known.
func (a *acquiring) known() {
	first := max(a.read[0].First, a.start)
	for at := first; at <= a.upto && at < a.End() && a.left > 0; {
		i := a.split(at)
		r := &a.runs[i]
		if r.batch < 0 {
			at = r.last + 1
			if r.free() {
				a.fresh(r.first, min(r.last, a.upto))
			}
			continue
		}
		n := i
		for n < len(a.runs) && a.runs[n].batch == r.batch && a.runs[n].first <= a.upto {
			n++
		}
		at = a.runs[n-1].last + 1
		if !a.again(i, n) {
			return
		}
	}
}

// again acquires records that were acquired together before; false: nothing else may be acquired with them.
// The more often they came back, the fewer at a time, so that one bad record does not use up the deliveries
// of its neighbours. Kafka forgets that limit once it has delivered more records before that came back less often.
func (a *acquiring) again(i, n int) bool {
	limit, most := a.limits.Deliveries, int16(-1)
	for j := i; j < n; j++ {
		if a.runs[j].free() {
			most = max(most, a.runs[j].deliveries)
		}
	}
	suspicious := max(2, (limit+1)/2)
	throttled := int(most) >= suspicious
	if throttled && len(a.got) > 0 {
		a.left = 0
		return false
	}
	last, part, taken := min(a.runs[n-1].last, a.upto), int64(math.MaxInt64), int64(0)
	for j := i; j < len(a.runs) && a.runs[j].first <= last; j++ {
		r := &a.runs[j]
		if !r.free() {
			continue
		}
		alone := limit > 2 && int(r.deliveries) >= limit-1
		if alone && taken > 0 {
			break
		}
		if int(r.deliveries) >= suspicious && part == math.MaxInt64 {
			part = max(1, r.size>>(int(r.deliveries)-suspicious+1))
		}
		want := min(r.len(), int64(last-r.first)+1, part-taken)
		if alone {
			want = 1
		}
		if a.Exact {
			want = min(want, int64(a.left)-taken)
		}
		if want <= 0 {
			break
		}
		if want < r.len() {
			a.split(r.first + core.Offset(want))
			r = &a.runs[j]
		}
		a.take(r)
		taken += want
		if alone {
			break
		}
	}
	a.left -= int(min(taken, int64(a.left)))
	if throttled && taken > 0 {
		a.left = 0
		return false
	}
	return true
}

// take makes a run the member's.
func (a *acquiring) take(r *run) {
	r.state, r.member, r.until = Acquired, a.Member, a.Until
	r.deliveries++
	if n := len(a.got); n > 0 && a.got[n-1].Last+1 == r.first && a.got[n-1].Deliveries == r.deliveries &&
		r.batch >= 0 && r.first != r.batch {
		a.got[n-1].Last = r.last
		return
	}
	a.got = append(a.got, Range{First: r.first, Last: r.last, State: Acquired, Deliveries: r.deliveries})
}

// fresh acquires records for the first time, in ranges that begin and end with batches of the log.
func (a *acquiring) fresh(first, last core.Offset) {
	most := core.Offset(a.left)
	if most < last-first+1 {
		last = min(last, a.endOfBatch(first+most-1))
	}
	a.left -= int(min(last-first+1, most))
	if a.Exact {
		a.begin(first, last, most)
		return
	}
	from := first
	if int(last-first)+1 > a.Split {
		for _, e := range a.read {
			if e.First > last {
				break
			}
			if int64(e.First-from) >= int64(a.Split) {
				a.begin(from, e.First-1, math.MaxInt64)
				from = e.First
			}
		}
	}
	a.begin(from, last, math.MaxInt64)
}

func (a *acquiring) endOfBatch(o core.Offset) core.Offset {
	for _, e := range a.read {
		if e.First <= o && o <= e.Last {
			return e.Last
		}
	}
	return o
}

// begin acquires the first of a range's records for the first time. The others belong together with them.
func (a *acquiring) begin(first, last, most core.Offset) {
	if first >= a.End() {
		a.skip(last+1, Available)
	}
	i, _ := a.span(first, last)
	r := &a.runs[i]
	r.batch, r.size = first, int64(last-first)+1
	if most < last-first+1 {
		a.split(first + most)
		r = &a.runs[i]
	}
	a.take(r)
}

// hide archives what was acquired of hidden batches, and takes it out of the answer.
func (a *acquiring) hide() {
	hidden := false
	for _, e := range a.read {
		if !e.Hidden {
			continue
		}
		var left []Range
		for _, g := range a.got {
			first, last := max(g.First, e.First), min(g.Last, e.Last)
			if first > last {
				left = append(left, g)
				continue
			}
			i, n := a.span(first, last)
			for ; i < n; i++ {
				a.runs[i].deliveries--
				a.put(&a.runs[i], Archived)
			}
			hidden = true
			if g.First < first {
				left = append(left, Range{g.First, first - 1, g.State, g.Deliveries})
			}
			if g.Last > last {
				left = append(left, Range{last + 1, g.Last, g.State, g.Deliveries})
			}
		}
		a.got = left
	}
	if hidden {
		a.changed()
		a.advance()
	}
}
