package shard

import (
	"iter"
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/shard/local"
)

// The cost of a walk in units of the step's budget. Clients wait for a failover, so it is charged less than it takes,
// and gets longer slices than other jobs.
const (
	visitsPerUnit = 8
	changeCost    = 2 // of a replica or stream that was changed
)

// walk is a visit of all replicas that is in progress.
type walk struct {
	visit  func(*copyOf)
	done   func()
	next   core.StreamID
	index  int  // of next in the list, unless that has changed
	repeat bool // it was requested again after it had begun
}

// notices are the calls of notify that some replicas have not received yet.
type notices struct {
	pending []func(*copyOf)
	issued  uint32 // counts all calls, and may wrap around
}

// walk implements local.Table.Walk.
func (n *nodeState) walk(task local.Task, visit func(*copyOf), done func()) {
	loop := n.shards[Control].loop
	loop.AssertExclusive()
	n.deliverNotices(n.agreed)
	visit(n.agreed)
	if w := n.walks[task]; w != nil {
		w.visit, w.done, w.repeat = visit, done, true
		return
	}
	w := &walk{visit: visit, done: done, next: core.CatalogStream + 1}
	n.walks[task] = w
	loop.InSlices(func() bool {
		if !n.advance(w) {
			return false
		}
		if w.repeat {
			w.next, w.repeat = core.CatalogStream+1, false
			return false
		}
		delete(n.walks, task)
		if w.done != nil {
			w.done()
		}
		return true
	})
}

// advance visits the next few replicas, and reports whether it has reached the end.
func (n *nodeState) advance(w *walk) (finished bool) {
	loop := n.shards[Control].loop
	for i := 0; i < visitsPerUnit && loop.Budget() > 0; i++ {
		if w.index == 0 || w.index > len(n.list) || n.list[w.index-1].ID != w.next-1 {
			w.index = n.position(w.next)
		}
		if w.index == len(n.list) {
			return true
		}
		c := n.list[w.index]
		w.index, w.next = w.index+1, c.ID+1
		wasMarked := c.Marked()
		n.deliverNotices(c)
		w.visit(c)
		if c.Marked() && !wasMarked {
			loop.Spend(changeCost)
		}
	}
	loop.Spend(1)
	return false
}

// notify implements local.Table.Notify.
func (n *nodeState) notify(notice func(*copyOf)) {
	n.notices.pending = append(n.notices.pending, notice)
	n.notices.issued++
	if len(n.notices.pending) == 1 {
		n.spreadNotices()
	}
	n.deliverNotices(n.agreed)
}

func (n *nodeState) spreadNotices() {
	count := len(n.notices.pending)
	n.walk(local.Task{Name: "notices"}, func(*copyOf) {}, func() {
		n.notices.pending = slices.Delete(n.notices.pending, 0, count)
		if len(n.notices.pending) > 0 {
			n.spreadNotices()
		}
	})
}

// deliverNotices passes a replica the notices that it has not received. It must precede any input to the replica.
func (n *nodeState) deliverNotices(c *copyOf) {
	for x := &n.notices; len(x.pending) > 0 && c.noticed != x.issued && c.Loop.Out != nil; {
		notice := x.pending[len(x.pending)-int(x.issued-c.noticed)]
		c.noticed++
		notice(c)
	}
}

// get returns the replica of a stream other than the metadata, or nil. It has received all notices.
func (n *nodeState) get(id core.StreamID) *copyOf {
	c := n.copies[id]
	if c != nil {
		n.deliverNotices(c)
	}
	return c
}

// lookup is like get for a replica, which must not be dropped.
func (n *nodeState) lookup(r *local.Replica) *copyOf {
	if r.Def == nil {
		return n.agreed
	}
	return n.get(r.ID)
}

// position returns the place of a stream in the list of all replicas.
func (n *nodeState) position(id core.StreamID) int {
	if len(n.list) == 0 || n.list[len(n.list)-1].ID < id {
		return len(n.list)
	}
	return sort.Search(len(n.list), func(i int) bool { return n.list[i].ID >= id })
}

// unlist removes replicas from the list, and moves each of the others at most once.
func (n *nodeState) unlist(removed []*copyOf) {
	if len(removed) == 0 {
		return
	}
	gaps := []int{len(n.list)}
	for _, c := range removed {
		gaps = append(gaps, n.position(c.ID))
	}
	slices.Sort(gaps)
	kept := gaps[0]
	for i := range removed {
		kept += copy(n.list[kept:], n.list[gaps[i]+1:gaps[i+1]])
	}
	n.list = slices.Delete(n.list, kept, len(n.list))
}

// table implements local.Table for one component.
type table[R any] struct {
	n    *nodeState
	part func(*copyOf) *R
}

func tableOf[R any](n *nodeState, part func(*copyOf) *R) local.Table[R] { return &table[R]{n, part} }

func (t *table[R]) Get(id core.StreamID) *R {
	if c := t.n.get(id); c != nil {
		return t.part(c)
	}
	return nil
}

func (t *table[R]) All() iter.Seq[*R] {
	return func(yield func(*R) bool) {
		for _, c := range t.n.list {
			if !yield(t.part(c)) {
				return
			}
		}
	}
}

func (t *table[R]) Walk(task local.Task, visit func(*R), done func()) {
	t.n.walk(task, func(c *copyOf) { visit(t.part(c)) }, done)
}

func (t *table[R]) Notify(notice func(*R)) { t.n.notify(func(c *copyOf) { notice(t.part(c)) }) }
