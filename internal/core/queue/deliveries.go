package queue

import "trine/internal/core"

// Deliveries is the offsets of one consumer's unacknowledged messages, as known to the consumer's own node. The zero
// value is empty.
type Deliveries struct{ offsets ranges }

// Add adds an offset, and reports whether it is new.
func (d *Deliveries) Add(o core.Offset) bool {
	before := d.offsets.n
	d.offsets.add(o, o)
	return d.offsets.n > before
}

// Release removes the offsets that v covers, and appends to vs the verdicts on exactly those.
func (d *Deliveries) Release(vs []core.Verdict, v core.Verdict) []core.Verdict {
	d.offsets.each(v.From, v.To, func(from, to core.Offset) bool {
		if n := len(vs); n > 0 && vs[n-1].To == from-1 && vs[n-1].Outcome == v.Outcome && vs[n-1].Modify == v.Modify {
			vs[n-1].To = to
		} else {
			vs = append(vs, core.Verdict{From: from, To: to, Outcome: v.Outcome, Modify: v.Modify})
		}
		return true
	})
	d.offsets.remove(v.From, v.To)
	return vs
}

// Clone returns an independent copy.
func (d *Deliveries) Clone() Deliveries { return Deliveries{d.offsets.clone()} }

// Ranges returns the offsets in ascending order.
func (d *Deliveries) Ranges() []core.OffsetRange { return d.offsets.all() }
