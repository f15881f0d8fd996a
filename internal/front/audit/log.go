package audit

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
)

// Log is a node's audit log. The zero value is ready to use, and a nil Log discards all records. It is safe for
// concurrent use.
type Log struct {
	node        atomic.Uint64
	clock       atomic.Pointer[func() core.Now]
	mu          sync.Mutex                      // serializes changes of subscribers
	subscribers atomic.Pointer[[]*func(Record)] // nil if there are none
}

// SetNode sets the node ID of later records.
func (l *Log) SetNode(id core.NodeID) { l.node.Store(uint64(id)) }

// SetClock sets the source of the time of later records. Until the node has started, that is the system clock.
func (l *Log) SetClock(clock func() core.Now) { l.clock.Store(&clock) }

// Now returns the time that a new record would get.
func (l *Log) Now() core.Stamp {
	if clock := l.clock.Load(); clock != nil {
		return (*clock)().Wall
	}
	return core.Stamp(time.Now().UnixMilli())
}

// Enabled reports whether records are used at all. Call it to avoid the work of building one.
func (l *Log) Enabled() bool { return l != nil && l.subscribers.Load() != nil }

// Add records r. It never blocks, so it can be called on an event loop or with a connection's lock held. It copies
// all texts, limits their length and replaces unprintable characters.
func (l *Log) Add(r Record) {
	if l == nil {
		return
	}
	subscribers := l.subscribers.Load()
	if subscribers == nil {
		return
	}
	r = r.sanitized()
	r.Time, r.Node = time.UnixMilli(int64(l.Now())).UTC(), core.NodeID(l.node.Load())
	for _, receive := range *subscribers {
		(*receive)(r)
	}
}

// Subscribe passes every later record to receive, until cancel is called. The calls come from Add, concurrently and
// with the caller's locks held, so receive should only put the record into a bounded queue. It must not modify Details.
func (l *Log) Subscribe(receive func(Record)) (cancel func()) {
	if l == nil {
		return func() {}
	}
	l.changeSubscribers(func(all []*func(Record)) []*func(Record) { return append(all, &receive) })
	return func() {
		l.changeSubscribers(func(all []*func(Record)) []*func(Record) {
			return slices.DeleteFunc(all, func(f *func(Record)) bool { return f == &receive })
		})
	}
}

func (l *Log) changeSubscribers(change func([]*func(Record)) []*func(Record)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []*func(Record)
	if current := l.subscribers.Load(); current != nil {
		all = slices.Clone(*current)
	}
	if all = change(all); len(all) == 0 {
		l.subscribers.Store(nil)
		return
	}
	l.subscribers.Store(&all)
}
