package election

// queue is a heap of attempts. Those that are due at the same time keep the order in which they were added.
type queue[G any] []*attempt[G]

func (q queue[G]) Len() int { return len(q) }

func (q queue[G]) Less(i, j int) bool {
	return q[i].due < q[j].due || q[i].due == q[j].due && q[i].number < q[j].number
}

func (q queue[G]) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = i, j
}

func (q *queue[G]) Push(x any) {
	a := x.(*attempt[G])
	a.index = len(*q)
	*q = append(*q, a)
}

func (q *queue[G]) Pop() any {
	last := len(*q) - 1
	a := (*q)[last]
	(*q)[last], *q = nil, (*q)[:last]
	return a
}
