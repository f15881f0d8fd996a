package queue

// The memory of one element, in bytes.
const (
	segmentMemory  = 24
	rowMemory      = 24
	spanMemory     = 24
	forwardMemory  = 24
	pairMemory     = 16 // an offset with a time or a count
	blockMemory    = 72
	packedMemory   = 112
	estimateMemory = 128 // with its shares in the volumes
	trackedMemory  = 64
	progressMemory = 96 // a page with one run
)

// Bytes returns the approximate memory that the state of the messages takes. It does not visit them.
func (q *Queue) Bytes() int {
	if q.lead == nil {
		return q.state.memory()
	}
	return q.state.memory() + q.lead.memory()
}

func (s *state) memory() int {
	t := &s.table
	n := t.packedBytes + len(t.blocks)*blockMemory + len(t.open)*rowMemory + len(s.spans.list)*spanMemory +
		s.returns.len()*pairMemory + s.tracked.memory() + len(s.progress)*progressMemory
	segments := s.live.segments() + s.reserved.segments() + segmentsOf(s.given)
	if s.delayed != nil {
		segments += s.delayed.segments()
	}
	if s.estimates != nil {
		n += len(s.estimates.list) * estimateMemory
	}
	return n + segments*segmentMemory
}

func (l *leader) memory() int {
	segments := l.unsorted.segments() + l.again.segments() + l.retrying.segments() + l.waiting.segments() +
		l.setAside.segments() + segmentsOf(l.inherited) + segmentsOf(l.unordered)
	pairs := len(l.retryTimes.list) + len(l.returnOrder.list)
	if d := l.deadlines; d != nil {
		segments += d.delayed.segments() + d.overdue.segments()
		pairs += len(d.timers[expiresField].list) + len(d.timers[notBeforeField].list)
	}
	for i := range l.lanes {
		segments += l.lanes[i].segments()
		pairs += l.lanes[i].back.len()
	}
	return segments*segmentMemory + pairs*pairMemory + l.forwards.len()*forwardMemory + l.tracked.memory()
}

func segmentsOf(sets []ranges) (n int) {
	for i := range sets {
		n += sets[i].segments()
	}
	return n
}

func (p *packed) memory() int {
	if p == nil {
		return 0
	}
	return packedMemory + len(p.data)
}

func (m *trackedMap) memory() int { return m.len()*trackedMemory + m.value().annotationBytes }
