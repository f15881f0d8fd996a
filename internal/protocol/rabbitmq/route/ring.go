package route

// ring assigns buckets to the bindings of a hashing exchange. The bindings are in an order that is the same on every
// node, and each has as many consecutive buckets as its weight:
//
//	binding   a (3)        b (1)   c (2)
//	buckets   0   1   2    3       4   5
//
// Of several bindings to one target, only the first has buckets. Every operation takes logarithmic time.
type ring[D comparable] struct {
	owners   *spot[D]            // the bindings that have buckets
	byTarget map[string]*spot[D] // all bindings of each target
	spots    uint64              // that were ever created
}

// spot is a node of a treap: a search tree of bindings that is also a heap of pseudorandom ranks, which keeps it
// balanced. The shape of the tree does not affect the buckets.
type spot[D comparable] struct {
	dest        D
	weight, sum int64 // sum includes both subtrees
	rank        uint64
	left, right *spot[D]
}

// add adds a binding. If target is nil, every binding has buckets.
func (r *ring[D]) add(weight int64, d D, order func(a, b D) int, target func(D) string) {
	if target == nil {
		r.owners = r.insert(r.owners, weight, d, order)
		return
	}
	r.change(target(d), order, func(t *spot[D]) *spot[D] { return r.insert(t, weight, d, order) })
}

func (r *ring[D]) remove(d D, order func(a, b D) int, target func(D) string) {
	if target == nil {
		r.owners = r.owners.without(d, order)
		return
	}
	r.change(target(d), order, func(t *spot[D]) *spot[D] { return t.without(d, order) })
}

// change edits the bindings of a target, and assigns its buckets to the one that is first afterward.
func (r *ring[D]) change(target string, order func(a, b D) int, edit func(*spot[D]) *spot[D]) {
	if r.byTarget == nil {
		r.byTarget = map[string]*spot[D]{}
	}
	t := r.byTarget[target]
	if t != nil {
		r.owners = r.owners.without(t.first().dest, order)
	}
	if t = edit(t); t == nil {
		delete(r.byTarget, target)
		return
	}
	r.byTarget[target] = t
	r.owners = r.insert(r.owners, t.first().weight, t.first().dest, order)
}

// insert returns the tree t with another binding, which follows those that are equal to it.
func (r *ring[D]) insert(t *spot[D], weight int64, d D, order func(a, b D) int) *spot[D] {
	r.spots++
	before, after := t.split(func(other D) bool { return order(other, d) <= 0 })
	return before.join(&spot[D]{dest: d, weight: weight, sum: weight, rank: Mix(r.spots)}).join(after)
}

// buckets returns the number of buckets.
func (r *ring[D]) buckets() int64 { return r.owners.total() }

// bucket returns the binding that has bucket n.
func (r *ring[D]) bucket(n int64) D {
	for t := r.owners; ; {
		switch start := t.left.total(); {
		case n < start:
			t = t.left
		case n < start+t.weight:
			return t.dest
		default:
			n, t = n-start-t.weight, t.right
		}
	}
}

func (t *spot[D]) total() int64 {
	if t == nil {
		return 0
	}
	return t.sum
}

func (t *spot[D]) first() *spot[D] {
	for t.left != nil {
		t = t.left
	}
	return t
}

// with replaces the subtrees of t, and returns t.
func (t *spot[D]) with(left, right *spot[D]) *spot[D] {
	t.left, t.right, t.sum = left, right, left.total()+t.weight+right.total()
	return t
}

// split divides a tree at the first binding for which isBefore is false.
func (t *spot[D]) split(isBefore func(D) bool) (before, after *spot[D]) {
	switch {
	case t == nil:
		return nil, nil
	case isBefore(t.dest):
		before, after = t.right.split(isBefore)
		return t.with(t.left, before), after
	}
	before, after = t.left.split(isBefore)
	return before, t.with(after, t.right)
}

// join returns a tree with the bindings of t, followed by those of after.
func (t *spot[D]) join(after *spot[D]) *spot[D] {
	switch {
	case t == nil:
		return after
	case after == nil:
		return t
	case t.rank > after.rank:
		return t.with(t.left, t.right.join(after))
	}
	return after.with(t.join(after.left), after.right)
}

// without returns the tree without one binding that is equal to d.
func (t *spot[D]) without(d D, order func(a, b D) int) *spot[D] {
	if t == nil {
		return nil
	}
	switch c := order(d, t.dest); {
	case c < 0:
		return t.with(t.left.without(d, order), t.right)
	case c > 0:
		return t.with(t.left, t.right.without(d, order))
	}
	return t.left.join(t.right)
}
