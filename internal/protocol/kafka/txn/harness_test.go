package txn

import (
	"errors"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
)

// bench runs a Coordinator as the Runner does: events of a key wait for its write. Whoever uses it decides when
// writes and questions end.
type bench struct {
	c       *Coordinator
	now     core.Now
	log     []core.Record
	writes  []statemachine.Write
	asks    []statemachine.Ask
	wakes   map[string]core.Time
	waiting []event // for a write
	answers map[uint64]any
	id      uint64
	drawn   int64
	notes   int

	restless bool // in stories another coordinator takes over before each request
}

type event struct {
	statemachine.Event
	then func(now core.Now, out *statemachine.Effects)
}

func newBench(cfg Config) *bench {
	b := &bench{now: core.Now{Mono: core.Second, Wall: 1_000_000}, drawn: 268, answers: map[uint64]any{}}
	b.load(cfg)
	return b
}

// load begins anew with what the log has.
func (b *bench) load(cfg Config) {
	b.c, b.writes, b.asks, b.waiting, b.wakes = New(cfg), nil, nil, nil, map[string]core.Time{}
	for i := range b.log {
		b.c.Apply(&record.Header{}, core.Offset(i), &b.log[i])
	}
	var out statemachine.Effects
	b.c.Lead(b.now, &out)
	b.take(&out)
}

func (b *bench) busy(key string) bool {
	return slices.ContainsFunc(b.writes, func(w statemachine.Write) bool { return w.Key == key })
}

func (b *bench) post(e event) {
	if b.busy(e.Key) && !e.Early {
		b.waiting = append(b.waiting, e)
		return
	}
	var out statemachine.Effects
	if e.then != nil {
		e.then(b.now, &out)
	} else {
		b.c.Step(b.now, &e.Event, &out)
	}
	b.take(&out)
}

func (b *bench) take(out *statemachine.Effects) {
	b.notes += len(out.Notes)
	for _, r := range out.Replies {
		b.reply(r)
	}
	for _, w := range out.Wakes {
		if b.wakes[w.Key] = w.At; w.At == 0 {
			delete(b.wakes, w.Key)
		}
	}
	b.writes = append(b.writes, out.Writes...)
	b.asks = append(b.asks, out.Asks...)
}

func (b *bench) reply(r statemachine.Reply) {
	if _, twice := b.answers[r.ID]; twice {
		panic("answered twice")
	}
	b.answers[r.ID] = r.What
}

var errNotWritten = errors.New("not written")

// wrote ends the first write; there says whether its records are in the log.
func (b *bench) wrote(there bool) {
	w := b.writes[0]
	b.writes = b.writes[1:]
	var err error
	if there {
		for i := range w.Records {
			b.log = append(b.log, w.Records[i])
			b.c.Apply(&record.Header{}, core.Offset(len(b.log)), &w.Records[i])
		}
	} else {
		err = errNotWritten
	}
	for _, r := range w.Replies {
		if there {
			b.reply(r)
		} else {
			b.answers[r.ID] = Answer{Code: 15, Producer: -1, Epoch: -1} // as the host refuses
		}
	}
	var out statemachine.Effects
	w.Then(b.now, err, &out)
	b.take(&out)
	waiting := b.waiting
	b.waiting = nil
	for _, e := range waiting {
		b.post(e)
	}
}

// answer answers the first question.
func (b *bench) answer(what any) {
	a := b.asks[0]
	b.asks = b.asks[1:]
	b.post(event{statemachine.Event{Key: a.Key}, func(now core.Now, out *statemachine.Effects) { a.Then(now, what, out) }})
}

// markers ends questions for markers with a code, and draws producer ids. It returns whether there was anything.
func (b *bench) markers(code int16) bool {
	if len(b.asks) == 0 {
		return false
	}
	switch q := b.asks[0].What.(type) {
	case Draw:
		b.drawn++
		b.answer(b.drawn)
	case Markers:
		b.answer(slices.Repeat([]Marked{{code, core.Offset(len(b.log))}}, len(q.Partitions)))
	}
	return true
}

// calm lets all that is under way end well.
func (b *bench) calm() {
	for len(b.writes) > 0 || b.markers(errcode.None) {
		if len(b.writes) > 0 {
			b.wrote(true)
		}
	}
}

// write lets writes and draws end, but no markers.
func (b *bench) write() {
	for {
		switch {
		case len(b.writes) > 0:
			b.wrote(true)
		case len(b.asks) > 0 && b.asks[0].What == any(Draw{}):
			b.markers(errcode.None)
		default:
			return
		}
	}
}

// pass lets time go by, and timers end.
func (b *bench) pass(d core.Time) {
	for end := b.now.Mono + d; ; {
		at, key := end, ""
		for _, k := range slices.Sorted(maps.Keys(b.wakes)) {
			if w := max(b.wakes[k], b.now.Mono); w < at {
				at, key = w, k
			}
		}
		b.now.Wall += core.Stamp((at - b.now.Mono) / core.Millisecond)
		if b.now.Mono = at; at == end {
			return
		}
		delete(b.wakes, key)
		b.post(event{Event: statemachine.Event{Key: key}})
	}
}

// ask posts a request and returns its number.
func (b *bench) ask(id string, what any) uint64 {
	b.id++
	e := About(id, what)
	e.ID = b.id
	b.post(event{Event: e})
	return b.id
}
