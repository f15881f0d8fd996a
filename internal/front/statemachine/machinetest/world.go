package machinetest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
)

// Config says what runs in a World.
type Config struct {
	New    func() statemachine.Machine
	Digest func(statemachine.Machine) string             // of what records say, equal for equal records; nil: it is not compared
	Answer func(question any) any                        // what others answer to a machine's question
	Fail   func(format string, args ...any)              // ends the test
	Bug    string                                        // planted: see Bugs
	Time   core.Time                                     // 400 ms: that passes at most in a step
	Events func(e statemachine.Event) statemachine.Event // changes events on their way, for planted bugs of a machine's own
}

// Bugs are the defects that a World can have. A test must catch each: otherwise it proves nothing.
var Bugs = []string{"answers leave before the write", "compaction keeps the first", "a failed write is applied"}

// World is a stream, the machine that leads it, and a clock.
type World struct {
	cfg     Config
	Rand    *rand.Rand
	Now     core.Now
	Calm    bool // nothing fails any more
	Deaths  int
	runner  *statemachine.Runner
	wakeAt  core.Time
	log     []entry
	next    core.Offset
	flights []*statemachine.Batch // in order
	asks    []statemachine.Question
	calls   map[uint64]func(answer any, ok bool)
	lastID  uint64
}

// entry is a record where it lies in the stream.
type entry struct {
	head   record.Header
	at     core.Offset
	r      core.Record
	marker bool
}

// New makes a World with a leader that has loaded an empty stream.
func New(seed uint64, cfg Config) *World {
	if cfg.Time == 0 {
		cfg.Time = 400 * core.Millisecond
	}
	w := &World{cfg: cfg, Rand: rand.New(rand.NewPCG(seed, 7)), Now: core.Now{Mono: core.Second, Wall: 1_000_000},
		calls: map[uint64]func(any, bool){}}
	w.lead()
	return w
}

// Machine returns the present leader's.
func (w *World) Machine() statemachine.Machine { return w.runner.Machine() }

// Ask puts a question. then is called once: with the answer, or with ok false where nobody answers any more.
func (w *World) Ask(e statemachine.Event, then func(answer any, ok bool)) {
	w.lastID++
	e.ID = w.lastID
	w.calls[e.ID] = then
	w.Tell(e)
}

// Tell posts an event.
func (w *World) Tell(e statemachine.Event) {
	if w.cfg.Events != nil {
		e = w.cfg.Events(e)
	}
	w.runner.Take(w.Now, e)
	w.carryOut()
}

// Open counts the questions without an answer.
func (w *World) Open() int { return len(w.calls) }

// Step is one thing that happens in the world: a write ends, somebody answers, time passes, or something fails.
func (w *World) Step() {
	switch x := w.Rand.IntN(60); {
	case x < 25:
		w.write()
	case x < 30:
		w.answer()
	case x < 57 || w.Calm:
		w.Pass(core.Time(w.Rand.Int64N(int64(w.cfg.Time))))
	case x < 58:
		w.compact()
	default:
		w.Die()
	}
}

// Pass lets time pass; timers go off when they are due.
func (w *World) Pass(d core.Time) {
	for end := w.Now.Mono + d; ; {
		at := end
		if w.wakeAt != 0 && w.wakeAt < end {
			at = max(w.wakeAt, w.Now.Mono)
		}
		w.Now.Wall += core.Stamp((at - w.Now.Mono) / core.Millisecond)
		if w.Now.Mono = at; at == end {
			return
		}
		w.runner.Tick(w.Now)
		w.carryOut()
	}
}

// carryOut takes what the runner wants done.
func (w *World) carryOut() {
	for {
		t := w.runner.Turn()
		w.wakeAt = t.WakeAt
		w.asks = append(w.asks, t.Asks...)
		if len(t.Replies)+len(t.Refused)+len(t.Batches) == 0 {
			return
		}
		for _, r := range t.Replies {
			w.tell(r.ID, r.What, true)
		}
		for _, r := range t.Refused {
			w.tell(r.ID, nil, false)
		}
		w.flights = append(w.flights, t.Batches...)
		if w.cfg.Bug == Bugs[0] {
			for _, b := range t.Batches {
				w.runner.Appended(w.Now, b, w.next, nil)
			}
		}
	}
}

func (w *World) tell(id uint64, answer any, ok bool) {
	then := w.calls[id]
	if then == nil {
		if id != 0 {
			w.cfg.Fail("answered twice, or unasked: %T", answer)
		}
		return
	}
	delete(w.calls, id)
	then(answer, ok)
}

// answer has one of the machine's questions answered, in any order.
func (w *World) answer() {
	if len(w.asks) == 0 {
		return
	}
	i := w.Rand.IntN(len(w.asks))
	q := w.asks[i]
	w.asks = slices.Delete(w.asks, i, i+1)
	w.runner.Answered(w.Now, q.Token, w.cfg.Answer(q.What))
	w.carryOut()
}

// write ends the first write that is on its way.
func (w *World) write() {
	if len(w.flights) == 0 {
		return
	}
	b := w.flights[0]
	w.flights = w.flights[1:]
	early := w.cfg.Bug == Bugs[0]
	switch x := w.Rand.IntN(20); {
	case !w.Calm && x == 0: // it is refused
		if !early {
			err := error(core.Fail("append", core.Full, "no room"))
			if w.cfg.Bug == Bugs[2] {
				err = nil
			}
			w.runner.Appended(w.Now, b, w.next, err)
			w.carryOut()
		}
	case !w.Calm && x == 1: // it is there, and nobody knows
		w.commit(b)
		w.die(false)
	default:
		if base := w.commit(b); !early {
			w.runner.Appended(w.Now, b, base, nil)
			w.carryOut()
		}
	}
}

// commit puts a batch into the stream.
func (w *World) commit(b *statemachine.Batch) (base core.Offset) {
	base = w.next
	data := b.Bytes()
	record.SetBase(data, base, 1)
	h, err := record.Check(data)
	if err == nil {
		err = record.Each(data, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
			w.log = append(w.log, entry{h, at, core.Record{Stamp: r.Stamp, Key: slices.Clone(r.Key), Value: slices.Clone(r.Value)},
				h.Control()})
			return true
		})
	}
	if err != nil {
		w.cfg.Fail("write is not a valid batch: %v", err)
	}
	w.next = h.Next()
	return base
}

// Die ends the leadership. Of what was under way, some may be in the stream. The next leader loads it.
func (w *World) Die() { w.die(len(w.flights) == 0 && w.cfg.Bug == "") }

// die ends it; sure: the leader knows everything that is in the stream.
func (w *World) die(sure bool) {
	w.Deaths++
	for range w.Rand.IntN(len(w.flights) + 1) {
		w.commit(w.flights[0])
		w.flights = w.flights[1:]
	}
	w.flights, w.asks = nil, nil
	old := w.runner.Machine()
	before := ""
	if sure && w.cfg.Digest != nil {
		before = w.cfg.Digest(old)
	}
	old.Resign()
	calls := w.calls
	w.calls = map[uint64]func(any, bool){}
	for _, id := range slices.Sorted(maps.Keys(calls)) {
		calls[id](nil, false)
	}
	loaded := w.lead()
	if before != "" && loaded != before {
		w.cfg.Fail("the last leader knew:\n%s\nthe next one loads:\n%s", before, loaded)
	}
	w.carryOut()
}

// lead makes the next leader, and returns what it has loaded.
func (w *World) lead() (digest string) {
	m := w.cfg.New()
	w.runner = statemachine.NewRunner(m)
	for i := range w.log {
		e := &w.log[i]
		if !e.marker {
			m.Apply(&e.head, e.at, &e.r)
			continue
		}
		m.End(statemachine.Ending{Producer: e.head.Producer, Epoch: e.head.ProducerEpoch, Commit: e.r.Key[3] == 1, At: e.at})
	}
	if w.cfg.Digest != nil {
		digest = w.cfg.Digest(m)
	}
	w.runner.Lead(w.Now)
	return digest
}

// compact leaves the last record of each key of the stream's first part. Transactions stay as they are: what
// they come to is a journal's business.
func (w *World) compact() {
	end := w.Rand.IntN(len(w.log) + 1)
	last := map[string]int{}
	for i := range end {
		if e := &w.log[i]; !e.marker && !e.head.Transactional() {
			if _, has := last[string(e.r.Key)]; !has || w.cfg.Bug != Bugs[1] {
				last[string(e.r.Key)] = i
			}
		}
	}
	var left []entry
	for i := range end {
		e := &w.log[i]
		if e.marker || e.head.Transactional() || last[string(e.r.Key)] == i {
			left = append(left, *e)
		}
	}
	w.log = append(left, w.log[end:]...)
}

// Catches runs play with each planted bug, and returns those that no seed below seeds finds.
func Catches(seeds uint64, bugs []string, play func(seed uint64, bug string, fail func(string, ...any))) (missed []string) {
	type caught string
	find := func(seed uint64, bug string) (found bool) {
		defer func() {
			if r := recover(); r != nil {
				found = true // a planted bug may also break the machine's own rules
			}
		}()
		play(seed, bug, func(f string, args ...any) { panic(caught(fmt.Sprintf(f, args...))) })
		return false
	}
	for _, bug := range bugs {
		seed := uint64(0)
		for seed < seeds && !find(seed, bug) {
			seed++
		}
		if seed == seeds {
			missed = append(missed, bug)
		}
	}
	return missed
}
