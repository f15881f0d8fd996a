package counters

import (
	"sync"
	"sync/atomic"

	"trine/internal/core"
)

// index finds the counters of a stream without taking a lock.
type index struct {
	now atomic.Pointer[table]
	mu  sync.Mutex // held by who changes it
}

// entry counts the traffic of one stream.
type entry struct {
	stream  core.StreamID
	in, out Volume
}

func (e *entry) read() Traffic { return Traffic{e.in.Read(), e.out.Read()} }

// table is a power of two of places, of which an entry takes the first free one from where its number
// points. At most half of them are taken. Entries are taken out by making another table.
type table struct {
	places []atomic.Pointer[entry]
	taken  int
}

const placesMin = 64

// place gives where an entry stands, or would.
func (t *table) place(stream core.StreamID) *atomic.Pointer[entry] {
	h := uint64(stream) * 0x9e3779b97f4a7c15
	for i := h >> 32; ; i++ {
		at := &t.places[i&uint64(len(t.places)-1)]
		if e := at.Load(); e == nil || e.stream == stream {
			return at
		}
	}
}

// of returns a stream's entry, and creates it on first use.
func (x *index) of(stream core.StreamID) *entry {
	if t := x.now.Load(); t != nil {
		if e := t.place(stream).Load(); e != nil {
			return e
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.now.Load()
	if t == nil || 2*(t.taken+1) > len(t.places) {
		t = x.remake(max(placesMin, 2*x.size()), func(*entry) bool { return true })
	}
	at := t.place(stream)
	if at.Load() == nil {
		at.Store(&entry{stream: stream})
		t.taken++
	}
	return at.Load()
}

func (x *index) size() int {
	if t := x.now.Load(); t != nil {
		return len(t.places)
	}
	return 0
}

// remake makes another table with the entries that are to stay. x.mu is held.
func (x *index) remake(places int, stays func(*entry) bool) *table {
	t := &table{places: make([]atomic.Pointer[entry], places)}
	x.each(func(e *entry) {
		if stays(e) {
			t.place(e.stream).Store(e)
			t.taken++
		}
	})
	x.now.Store(t)
	return t
}

func (x *index) each(fn func(*entry)) {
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
