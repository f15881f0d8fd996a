package ledger

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// Hold is a record in somebody's hands, or given up by him since Until.
type Hold struct {
	Held
	Until core.Stamp
	Count int32 // how often it was taken before; -1 if its first delivery is uncounted
}

// queue is what a group has done with one stream: all below next is settled but for
// what is held.
type queue struct {
	next    core.Offset
	epoch   core.Epoch // in which next is valid, usually that of the last record before it; 0: not known
	held    []Hold     // by offset; Until gone marks what was settled
	first   int        // all of held before it are gone
	live    int        // how many are not
	soonest core.Stamp // no Until is below it
	attempt string
}

const gone = -1

// Ledger is one copy of the ledger. One caller at a time.
type Ledger struct {
	at     core.Offset // entries below are applied
	queues map[Key]*queue
	keys   []Key // of queues, in order
	load   *load // until a sum stands for what was trimmed; nil: all is known
	summed core.Offset
}

// New gives a copy that knows nothing yet, of a stream whose first entry is start.
func New(start core.Offset) *Ledger {
	l := &Ledger{at: start, queues: map[Key]*queue{}, summed: start}
	if start > 0 {
		l.load = &load{start: start}
	}
	return l
}

// At gives the offset of the entry that it wants next.
func (l *Ledger) At() core.Offset { return l.at }

// Whole says whether it knows all: queues may be asked for only then.
func (l *Ledger) Whole() bool { return l.load == nil }

// Outcome is what became of an entry.
type Outcome struct {
	Key
	ID    uint64 // of a Take, else 0
	Taken bool   // false: a Take was refused
}

// Pass says that there is no entry below at.
func (l *Ledger) Pass(at core.Offset) { l.at = max(l.at, at) }

// Apply takes the entry at an offset. An entry that cannot be read changes nothing.
func (l *Ledger) Apply(at core.Offset, entry []byte) (out Outcome, ok bool) {
	if at < l.at {
		return out, true
	}
	l.at = at + 1
	in := newInput(entry)
	v, kind := in.Byte(), in.Byte()
	switch {
	case v != version || in.Failed():
		return out, false
	case kind == kindSum:
		return out, l.sum(in)
	case l.load != nil:
		l.load.keep(at, entry)
		return out, true
	}
	return l.apply(kind, in)
}

func (l *Ledger) apply(kind byte, in *input) (out Outcome, ok bool) {
	switch kind {
	case kindTake:
		t := in.take()
		out = Outcome{Key: t.Key, ID: t.ID}
		out.Taken = !in.Failed() && l.take(t)
	case kindSettle:
		out.Key = in.key()
		for _, h := range in.held() {
			l.queues[out.Key].settle(h)
		}
	case kindExtend:
		out.Key = in.key()
		hs := in.held()
		now, until := core.Stamp(in.Int()), core.Stamp(in.Int())
		if h := l.queues[out.Key].find(hs); h != nil && !in.Failed() {
			h.At, h.Until = now, max(until, 0)
			if in.Len() > 0 && in.Byte() == 1 {
				h.Count = max(h.Count-1, -1)
			}
			q := l.queues[out.Key]
			q.soonest = min(q.soonest, h.Until)
		}
	case kindSeek:
		out.Key = in.key()
		s := Seek{out.Key, core.Offset(in.Int()), core.Offset(in.Int()), core.Epoch(in.Int())}
		if !in.Failed() && s.Next >= 0 && (s.From == Anywhere || s.From == l.Next(s.Key)) {
			l.queue(s.Key).seek(&s)
		}
	case kindImport:
		if k, q := readQueue(in); q != nil {
			out.Key, *l.queue(k) = k, *q
		}
	case kindForget:
		if k := in.key(); !in.Failed() {
			l.forget(k)
		}
	default:
		return out, false
	}
	return out, !in.Failed()
}

// queue gives a queue, a new one where there is none.
func (l *Ledger) queue(k Key) *queue {
	q := l.queues[k]
	if q == nil {
		q = &queue{soonest: never}
		l.queues[k] = q
		i, _ := slices.BinarySearchFunc(l.keys, k, order)
		l.keys = slices.Insert(l.keys, i, k)
	}
	return q
}

const never = core.Stamp(1<<63 - 1)

func order(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Stream, b.Stream))
}

func (l *Ledger) drop(k Key) {
	if i, ok := slices.BinarySearchFunc(l.keys, k, order); ok {
		l.keys = slices.Delete(l.keys, i, i+1)
		delete(l.queues, k)
	}
}

func (l *Ledger) forget(k Key) {
	if k.Group != "" && k.Stream != 0 {
		l.drop(k)
		return
	}
	l.keys = slices.DeleteFunc(l.keys, func(have Key) bool {
		matches := (k.Group == "" || k.Group == have.Group) && (k.Stream == 0 || k.Stream == have.Stream)
		if matches {
			delete(l.queues, have)
		}
		return matches
	})
}

// take is true where all is as the taker saw it.
func (l *Ledger) take(t *Take) bool {
	q := l.queues[t.Key]
	if l.Next(t.Key) != t.From || t.Next < t.From || t.Next < 0 {
		return false
	}
	last := max(t.From, 0) - 1
	for _, o := range t.New {
		if o <= last || o >= t.Next {
			return false
		}
		last = o
	}
	for i := range t.Again {
		if i > 0 && t.Again[i].Offset <= t.Again[i-1].Offset || q.find(t.Again[i:i+1]) == nil ||
			t.Again[i].At >= t.At {
			return false
		}
	}
	q = l.queue(t.Key)
	until := max(t.Until, 0)
	for i := range t.Again {
		h := q.find(t.Again[i : i+1])
		h.At, h.Until = t.At, until
		if !t.Same {
			h.Count++
		}
	}
	for _, o := range t.New {
		q.held = append(q.held, Hold{Held: Held{o, t.At}, Until: until})
	}
	q.live += len(t.New)
	q.next, q.epoch, q.attempt = t.Next, t.Epoch, t.Attempt
	if len(t.New)+len(t.Again) > 0 {
		q.soonest = min(q.soonest, until)
	}
	return true
}

// find gives the first of hs, nil where it is not held, or not since then.
func (q *queue) find(hs []Held) *Hold {
	if q == nil || len(hs) == 0 {
		return nil
	}
	i, ok := slices.BinarySearchFunc(q.held[q.first:], hs[0].Offset, func(h Hold, o core.Offset) int {
		return cmp.Compare(h.Offset, o)
	})
	if !ok {
		return nil
	}
	if h := &q.held[q.first+i]; h.Until != gone && h.At == hs[0].At {
		return h
	}
	return nil
}

func (q *queue) seek(s *Seek) {
	for i := range q.held {
		if h := &q.held[i]; h.Until != gone && (h.Offset >= s.Next || s.From == Anywhere) {
			h.Until = gone
			q.live--
		}
	}
	q.tidy(0)
	q.next, q.epoch, q.attempt = s.Next, s.Epoch, ""
}

func (q *queue) settle(one Held) {
	if h := q.find([]Held{one}); h != nil {
		h.Until = gone
		q.live--
		q.tidy(q.live + 16)
	}
}

// tidy lets go of what is gone once it is more than what is held by spare.
func (q *queue) tidy(spare int) {
	for q.first < len(q.held) && q.held[q.first].Until == gone {
		q.first++
	}
	switch {
	case q.live == 0:
		q.held, q.first, q.soonest = nil, 0, never
	case len(q.held) > q.live+spare:
		q.held = slices.Clone(slices.DeleteFunc(q.held[q.first:], func(h Hold) bool {
			return h.Until == gone
		}))
		q.first = 0
	}
}

// Next gives from where on nobody took anything, -1 of a queue that is not known.
func (l *Ledger) Next(k Key) core.Offset {
	if q := l.queues[k]; q != nil {
		return q.next
	}
	return -1
}

// Epoch returns an epoch in which Next is valid, or 0 if none is known.
func (l *Ledger) Epoch(k Key) core.Epoch {
	if q := l.queues[k]; q != nil {
		return q.epoch
	}
	return 0
}

// Low gives below which all is settled.
func (l *Ledger) Low(k Key) core.Offset {
	for h := range l.live(k) {
		if h.Until != Behind {
			return h.Offset
		}
	}
	return l.Next(k)
}

// Ended reports whether a delivery was settled, or replaced by a later one.
func (l *Ledger) Ended(k Key, delivery Held) bool {
	h := l.queues[k].find([]Held{delivery})
	return h == nil || h.Until == Behind
}

// Live counts what is held.
func (l *Ledger) Live(k Key) int {
	if q := l.queues[k]; q != nil {
		return q.live
	}
	return 0
}

// Attempt gives the attempt that took last.
func (l *Ledger) Attempt(k Key) string {
	if q := l.queues[k]; q != nil {
		return q.attempt
	}
	return ""
}

// Held gives the first that are held, at most most, those whose time has passed by
// now alone where due is set. soonest is when another's time passes; 0: there is none.
func (l *Ledger) Held(k Key, now core.Stamp, due bool, most int) (hs []Hold, soonest core.Stamp) {
	q := l.queues[k]
	if q == nil || q.live == 0 || due && q.soonest > now {
		if q != nil && q.live > 0 {
			soonest = q.soonest
		}
		return nil, soonest
	}
	next, exact := never, true
	for _, h := range q.held[q.first:] {
		if h.Until == gone {
			continue
		}
		if !due || h.Until <= now {
			if len(hs) == most {
				exact = false
				break
			}
			hs = append(hs, h)
			continue
		}
		next = min(next, h.Until)
	}
	if due && exact && len(hs) == 0 {
		q.soonest = next
	}
	if next == never {
		next = 0
	}
	return hs, next
}

// Keys gives all queues, in order.
func (l *Ledger) Keys() []Key { return slices.Clone(l.keys) }
