package amqp091

import (
	"cmp"
	"slices"
	"sort"

	"trine/internal/core"
)

// Delivery is one message in the client's hands, given to it by a consumer C.
type Delivery[C any] struct {
	Tag     uint64
	By      *C // nil: its queue is gone, or it was settled
	Offset  core.Offset
	At      core.Time // when it was delivered
	Counted bool      // against the channel's shared limit

	settled bool
}

// Deliveries are those that are not settled, by rising tag.
type Deliveries[C any] struct {
	list []Delivery[C]
	head int
	gaps int // settled ones behind head
}

// Add takes one whose tag is above all others'.
func (u *Deliveries[C]) Add(d Delivery[C]) { u.list = append(u.list, d) }

// Len counts them.
func (u *Deliveries[C]) Len() int { return len(u.list) - u.head - u.gaps }

// find gives the place of the first whose tag is at least tag.
func (u *Deliveries[C]) find(tag uint64) int {
	rest := u.list[u.head:]
	return u.head + sort.Search(len(rest), func(i int) bool { return rest[i].Tag >= tag })
}

// Has says whether one is there.
func (u *Deliveries[C]) Has(tag uint64) bool {
	i := u.find(tag)
	return i < len(u.list) && u.list[i].Tag == tag && !u.list[i].settled
}

// Settle calls settle for one, or with multiple for all up to it; tag 0 stands for all
// there are then. It gives false, and does nothing, where the tag can be none of them:
// last is the one given out last.
func (u *Deliveries[C]) Settle(tag uint64, multiple bool, last uint64, settle func(Delivery[C])) bool {
	from, to := u.head, len(u.list)
	switch {
	case tag == 0 && multiple:
	case multiple:
		if tag > last || from == to || tag < u.list[from].Tag {
			return false
		}
		if to = u.find(tag); to < len(u.list) && u.list[to].Tag == tag {
			to++
		}
	default:
		if !u.Has(tag) {
			return false
		}
		from = u.find(tag)
		to = from + 1
	}
	for i := from; i < to; i++ {
		d := u.list[i]
		if d.settled {
			continue
		}
		u.list[i].settled, u.list[i].By = true, nil
		u.gaps++
		settle(d) // may add another
	}
	u.advance()
	return true
}

// Restore takes back deliveries that were settled, as if they never had been.
func (u *Deliveries[C]) Restore(ds []Delivery[C]) {
	if len(ds) == 0 {
		return
	}
	all := slices.Clone(ds)
	for _, d := range u.list[u.head:] {
		if !d.settled {
			all = append(all, d)
		}
	}
	slices.SortFunc(all, func(a, b Delivery[C]) int { return cmp.Compare(a.Tag, b.Tag) })
	u.list, u.head, u.gaps = all, 0, 0
}

// Pending yields the deliveries that their queues still wait for, oldest first. The caller may change By and Counted.
func (u *Deliveries[C]) Pending(yield func(*Delivery[C]) bool) {
	for i := u.head; i < len(u.list); i++ {
		if d := &u.list[i]; !d.settled && d.By != nil && !yield(d) {
			return
		}
	}
}

// advance passes over what is settled, and gives memory back.
func (u *Deliveries[C]) advance() {
	for u.head < len(u.list) && u.list[u.head].settled {
		u.list[u.head] = Delivery[C]{}
		u.head++
		u.gaps--
	}
	switch {
	case u.head == len(u.list):
		u.list, u.head, u.gaps = u.list[:0], 0, 0
	case u.head > 64 && u.head > len(u.list)/2:
		n := copy(u.list, u.list[u.head:])
		clear(u.list[n:])
		u.list, u.head = u.list[:n], 0
	case u.gaps > 64 && u.gaps > len(u.list)/2:
		kept := u.list[:0]
		for _, d := range u.list[u.head:] {
			if !d.settled {
				kept = append(kept, d)
			}
		}
		clear(u.list[len(kept):])
		u.list, u.head, u.gaps = kept, 0, 0
	}
}

// Orphan lets go of what came from a consumer whose queue is gone: its tags stay valid,
// and settling them does nothing. It counts those that filled the shared limit.
func (u *Deliveries[C]) Orphan(c *C) int {
	n := 0
	for i := u.head; i < len(u.list); i++ {
		if d := &u.list[i]; d.By == c && !d.settled {
			d.By = nil
			if d.Counted {
				d.Counted = false
				n++
			}
		}
	}
	return n
}
