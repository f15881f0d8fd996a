package dispatch

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
)

// Parent is what the catalog says about the parent topic.
type Parent struct {
	Queues []string   // their names
	TTL    core.Stamp // a lite topic is dropped this long after its last message; 0: never
}

// Machine is the state of one parent topic.
type Machine struct {
	parent func() Parent
	loaded map[string]loadedRecord // records, until Lead

	queues        []*queue // by number
	topics        map[string]*topic
	sweep         []*topic // all of them, in the order in which they are checked for expiry
	subscribers   map[Client]*subscriber
	readers       map[string][]*subscriber // by lite topic
	wildcards     []*subscriber
	subscriptions int
	entries       int64 // in the pages of all lite topics
	cursors       int64
	attempts      map[attempt][]*cursor
	round         int64 // of the last delivery

	now     core.Now
	out     *statemachine.Effects
	dirty   map[string][]byte    // records that are not written yet; nil values delete
	replies []statemachine.Reply // that wait for them
	writing bool
	timers  map[string]func()
}

var _ statemachine.Machine = (*Machine)(nil)

const (
	// dirtyMax bounds a write. Above it requests are told to come again, and long jobs continue later.
	dirtyMax  = 20_000
	tickEvery = core.Second
)

// New returns a machine that has loaded nothing.
func New(parent func() Parent) *Machine {
	return &Machine{parent: parent, loaded: map[string]loadedRecord{}, topics: map[string]*topic{},
		subscribers: map[Client]*subscriber{}, readers: map[string][]*subscriber{}, attempts: map[attempt][]*cursor{},
		dirty: map[string][]byte{}, timers: map[string]func(){}}
}

// Apply collects the records that are loaded. The machine's own writes are in its memory already.
func (m *Machine) Apply(_ *record.Header, _ core.Offset, r *core.Record) {
	switch {
	case m.loaded == nil:
	case r.Value == nil:
		delete(m.loaded, string(r.Key))
	default:
		m.loaded[string(r.Key)] = loadedRecord{slices.Clone(r.Value), r.Stamp}
	}
}

// End is never called: no transaction writes here.
func (m *Machine) End(statemachine.Ending) {}

// Resign has nothing to release.
func (m *Machine) Resign() {}

// Lead builds the state from the records, and starts to scan the queues.
func (m *Machine) Lead(now core.Now, out *statemachine.Effects) {
	m.turn(now, out, func() {
		m.restore()
		m.tick()
	})
}

// Step serves a *Request, which is answered with an *Answer, or a timer.
func (m *Machine) Step(now core.Now, e *statemachine.Event, out *statemachine.Effects) {
	m.turn(now, out, func() {
		if q, is := e.What.(*Request); is {
			if a := m.serve(e.ID, q); a != nil {
				m.replies = append(m.replies, statemachine.Reply{ID: e.ID, What: a})
			}
		} else if do := m.timers[e.Key]; do != nil {
			delete(m.timers, e.Key)
			do()
		}
	})
}

// serve returns nil for a request that waits.
func (m *Machine) serve(id uint64, q *Request) *Answer {
	if m.full() {
		return &Answer{Code: Again}
	}
	switch q.Op {
	case Subscribe, Unsubscribe, Replace:
		return m.subscribe(q)
	case Take:
		return m.take(id, q)
	case Ack, Extend, Suspend, Return:
		return m.settle(q)
	case Forget:
		return m.forget(q.Group)
	case Describe:
		return &Answer{Report: m.describe(q)}
	}
	return &Answer{Code: Unknown}
}

func (m *Machine) full() bool { return len(m.dirty) >= dirtyMax }

// turn runs do, and then writes what changed, unless a write is under way.
func (m *Machine) turn(now core.Now, out *statemachine.Effects, do func()) {
	back := m.now.Wall + core.Stamp((now.Mono-m.now.Mono)/core.Millisecond) - now.Wall
	m.now, m.out = now, out
	if back > core.ClockTolerance { // the cluster time has stepped back
		for _, t := range m.sweep {
			for _, c := range t.cursors {
				m.moveBack(c, back)
			}
		}
	}
	do()
	if m.writing {
		return
	}
	records, replies := m.dirty, m.replies
	m.replies = nil
	if len(records) == 0 {
		out.Replies = append(out.Replies, replies...)
		return
	}
	m.dirty, m.writing = map[string][]byte{}, true
	w := statemachine.Write{Replies: replies, Then: func(now core.Now, err error, out *statemachine.Effects) {
		m.turn(now, out, func() { m.written(records, err) })
	}}
	for _, key := range slices.Sorted(maps.Keys(records)) {
		w.Records = append(w.Records, core.Record{Stamp: now.Wall, Key: []byte(key), Value: records[key]})
	}
	out.Write(w)
}

// written continues after a write. Records that were refused become part of the next one.
func (m *Machine) written(records map[string][]byte, err error) {
	if err != nil {
		maps.Copy(records, m.dirty)
		m.dirty = records
		m.after("write", 100*core.Millisecond, func() { m.writing = false })
		return
	}
	m.writing = false
	for _, q := range m.queues {
		m.scan(q)
	}
}

// after sets the timer of that name.
func (m *Machine) after(name string, d core.Time, do func()) {
	m.timers[name] = do
	m.out.Wake(name, m.now.Mono+max(d, 1))
}

func (m *Machine) cancel(name string) {
	delete(m.timers, name)
	m.out.Wake(name, 0)
}

// tick follows the catalog, and drops what has expired.
func (m *Machine) tick() {
	p := m.parent()
	m.follow(p.Queues)
	m.expire(p.TTL)
	m.after("tick", tickEvery, m.tick)
}
