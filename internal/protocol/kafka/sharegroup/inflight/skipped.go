package inflight

import "trine/internal/core"

// Skipped describes records that were archived because they had reached the delivery limit.
type Skipped struct {
	Records     int64
	First, Last core.Offset // the lowest and the highest; other records may lie between them
}

// reachesLimit reports whether a run that is being returned has had its last delivery, and then counts it as skipped.
func (p *Partition) reachesLimit(r *run) bool {
	if int(r.deliveries) < p.limits.Deliveries {
		return false
	}
	s := &p.skipped
	if s.Records == 0 {
		s.First = r.first
	}
	s.Records, s.First, s.Last = s.Records+int64(r.last-r.first+1), min(s.First, r.first), max(s.Last, r.last)
	return true
}

// HasSkipped reports whether TakeSkipped would return any records.
func (p *Partition) HasSkipped() bool { return p.skipped.Records > 0 }

// TakeSkipped returns the records that were skipped since the previous call.
func (p *Partition) TakeSkipped() Skipped {
	s := p.skipped
	p.skipped = Skipped{}
	return s
}
