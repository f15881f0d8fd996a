package index

// Queue is a queue of streams without duplicates. The zero value is empty.
type Queue struct {
	order  []*Stream
	queued map[*Stream]bool
}

// Push appends a stream unless it is already queued.
func (q *Queue) Push(s *Stream) {
	if q.queued == nil {
		q.queued = map[*Stream]bool{}
	}
	if !q.queued[s] {
		q.order, q.queued[s] = append(q.order, s), true
	}
}

// Pop returns nil if the queue is empty.
func (q *Queue) Pop() *Stream {
	if len(q.order) == 0 {
		return nil
	}
	s := q.order[0]
	q.order = q.order[1:]
	delete(q.queued, s)
	if len(q.order) == 0 {
		*q = Queue{}
	}
	return s
}
