package inflight

import (
	"math"

	"trine/internal/core"
)

// The types of acknowledgements.
const (
	Gap     int8 = 0 // there is no record at the offset
	Accept  int8 = 1
	Release int8 = 2 // back to the group
	Reject  int8 = 3 // for nobody
	Renew   int8 = 4 // the member goes on, with a new lock
)

// Acknowledgement is what a member made of neighbours: one type for all, or one for each.
type Acknowledgement struct {
	First, Last core.Offset
	Types       []int8
}

// Fault is why acknowledgements were refused.
type Fault uint8

// The kinds of Fault.
const (
	OK         Fault = iota
	Invalid          // they make no sense, or are about records that were never delivered
	NotHolding       // the member does not have one of the records, or has acknowledged it already
)

// Check finds acknowledgements that make no sense, whatever the partition is like. A renewal is allowed only
// in a request that says that it has some.
func Check(as []Acknowledgement, renews bool) Fault {
	before := core.Offset(-1)
	for _, a := range as {
		n := core.Offset(len(a.Types))
		if a.First > a.Last || a.First < before || n == 0 || n > 1 && a.Last-a.First != n-1 {
			return Invalid
		}
		for _, t := range a.Types {
			if t < Gap || t > Renew || t == Renew && !renews {
				return Invalid
			}
		}
		before = a.Last
	}
	return OK
}

// Acknowledge takes in what a member made of its records, all or nothing. A change other than 0 is the number
// that Saved must have been told before the member may be answered. Renewed locks expire at until.
func (p *Partition) Acknowledge(member string, as []Acknowledgement, until core.Time) (change uint64, f Fault) {
	before := core.Offset(-1)
	for _, a := range as {
		if f := p.holds(member, a); f != OK {
			return 0, f
		}
		if a.First <= before {
			return 0, NotHolding // it was acknowledged a moment ago
		}
		before = a.Last
	}
	for _, a := range as {
		if len(a.Types) == 1 {
			change = max(change, p.settle(a.First, a.Last, a.Types[0], until))
			continue
		}
		for from := 0; from < len(a.Types); {
			to := from
			for to+1 < len(a.Types) && a.Types[to+1] == a.Types[from] {
				to++
			}
			change = max(change, p.settle(a.First+core.Offset(from), a.First+core.Offset(to), a.Types[from], until))
			from = to + 1
		}
	}
	return change, OK
}

// holds reports whether a member has all records of an acknowledgement. What is below the start is done,
// perhaps because of the same acknowledgement, whose answer was lost.
func (p *Partition) holds(member string, a Acknowledgement) Fault {
	switch {
	case a.Last < p.start:
		return OK
	case len(p.runs) == 0:
		return NotHolding
	case a.Last >= p.End():
		return Invalid
	}
	from, to := p.span(max(a.First, p.start), a.Last)
	for _, r := range p.runs[from:to] {
		if r.state != Acquired || r.change != 0 || r.member != member {
			return NotHolding
		}
	}
	return OK
}

// settle notes what becomes of records once that is stored; renewed locks hold at once.
func (p *Partition) settle(first, last core.Offset, as int8, until core.Time) (change uint64) {
	if first = max(first, p.start); first > last {
		return 0
	}
	from, to := p.span(first, last)
	for i := from; i < to; i++ {
		r := &p.runs[i]
		switch as {
		case Renew:
			r.until = until
			p.expiry = min(p.expiry, until)
			continue
		case Accept:
			r.next = Accepted
		case Release:
			if r.next = Available; p.reachesLimit(r) {
				r.next = Archived
			}
		default:
			r.next = Archived
		}
		if change == 0 {
			change = p.changed()
		}
		r.change = change
	}
	return change
}

// Release returns what a member has to the group: it left, or its connection ended. What it acknowledged stays so.
func (p *Partition) Release(member string) {
	p.giveBack(func(r *run) bool { return r.member == member })
}

// Exempt marks the current deliveries to a member, or to all members for "". They do not count if Release or Expire
// ends them.
func (p *Partition) Exempt(member string) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && (member == "" || r.member == member) {
			r.exempt = true
		}
	}
}

// Expire releases records whose locks have expired, and returns when to look again.
func (p *Partition) Expire(now core.Time) core.Time {
	if now >= p.expiry {
		p.giveBack(func(r *run) bool { return r.until <= now })
		p.expiry = math.MaxInt64
		for i := range p.runs {
			if r := &p.runs[i]; r.state == Acquired && r.change == 0 {
				p.expiry = min(p.expiry, r.until)
			}
		}
	}
	return p.expiry
}

func (p *Partition) giveBack(which func(*run) bool) {
	some := false
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && r.change == 0 && which(r) {
			p.put(r, Available)
			some = true
		}
	}
	if some {
		p.changed()
		p.advance()
	}
}
