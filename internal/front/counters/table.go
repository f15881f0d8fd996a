package counters

import (
	"sync"
	"sync/atomic"
)

// index finds what is counted by a number and a protocol, without a lock.
type index[V any] struct {
	now atomic.Pointer[table[V]]
	mu  sync.Mutex // held by who changes it
}

// entry is one thing that is counted.
type entry[V any] struct {
	number   uint64
	protocol Protocol
	v        V
}

// table is a power of two of places, of which an entry takes the first free one from where its number
// points. At most half of them are taken. Entries are taken out by making another table.
type table[V any] struct {
	places []atomic.Pointer[entry[V]]
	taken  int
}

const placesMin = 64

// place gives where an entry stands, or would.
func (t *table[V]) place(number uint64, p Protocol) *atomic.Pointer[entry[V]] {
	h := (number*protocolsMax + uint64(p)) * 0x9e3779b97f4a7c15
	for i := h >> 32; ; i++ {
		at := &t.places[i&uint64(len(t.places)-1)]
		if e := at.Load(); e == nil || e.number == number && e.protocol == p {
			return at
		}
	}
}

// of finds a thing, and makes it the first time.
func (x *index[V]) of(number uint64, p Protocol) *V {
	if t := x.now.Load(); t != nil {
		if e := t.place(number, p).Load(); e != nil {
			return &e.v
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.now.Load()
	if t == nil || 2*(t.taken+1) > len(t.places) {
		t = x.remake(max(placesMin, 2*x.size()), func(*entry[V]) bool { return true })
	}
	at := t.place(number, p)
	if at.Load() == nil {
		at.Store(&entry[V]{number: number, protocol: p})
		t.taken++
	}
	return &at.Load().v
}

func (x *index[V]) size() int {
	if t := x.now.Load(); t != nil {
		return len(t.places)
	}
	return 0
}

// remake makes another table with the entries that are to stay. x.mu is held.
func (x *index[V]) remake(places int, stays func(*entry[V]) bool) *table[V] {
	t := &table[V]{places: make([]atomic.Pointer[entry[V]], places)}
	x.each(func(e *entry[V]) {
		if stays(e) {
			t.place(e.number, e.protocol).Store(e)
			t.taken++
		}
	})
	x.now.Store(t)
	return t
}

func (x *index[V]) each(fn func(*entry[V])) {
	t := x.now.Load()
	if t == nil {
		return
	}
	for i := range t.places {
		if e := t.places[i].Load(); e != nil {
			fn(e)
		}
	}
}
