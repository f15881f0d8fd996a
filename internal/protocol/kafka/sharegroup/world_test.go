package sharegroup

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/sharegroup/store"
)

const lockTime = 30 * core.Second

// world is one partition with a log, two nodes that may lead it, the store of the group's state, and members that
// die, are slow, and do not hear every answer. All of it runs on one clock, from one seed.
type world struct {
	random *rand.Rand
	now    core.Time
	events []event // ordered
	order  int
	calm   bool // nothing fails any more

	log    [][]byte
	end    core.Offset
	waits  []*waiting // reads for new records
	nodes  [2]*Shares
	leader int
	epoch  core.Epoch
	store  *store.Store

	records []oracle
	members []*consumer
	wrong   string
	planted string
}

type event struct {
	at    core.Time
	order int
	do    func()
}

type waiting struct {
	node  int
	read  core.Read
	until core.Time
	done  func([]core.ReadAnswer)
}

// oracle is what a record's members know of it.
type oracle struct {
	deliveries int
	delivered  int // when last, as a count of all that happened
	settled    bool
	tried      bool // an acknowledgement was sent that would settle it
	holder     string
	until      core.Time
	epoch      core.Epoch
}

func (w *world) at(t core.Time, do func()) {
	w.order++
	e := event{max(t, w.now), w.order, do}
	i, _ := slices.BinarySearchFunc(w.events, e, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.order, b.order))
	})
	w.events = slices.Insert(w.events, i, e)
}

func (w *world) soon(most core.Time, do func()) {
	w.at(w.now+core.Time(w.random.Int64N(int64(most))), do)
}

func (w *world) chance(of int) bool { return !w.calm && w.random.IntN(of) == 0 }

func (w *world) run(until core.Time) {
	for len(w.events) > 0 && w.events[0].at <= until && w.wrong == "" {
		e := w.events[0]
		w.events = w.events[1:]
		w.now = e.at
		e.do()
	}
	w.now = until
}

func newWorld(seed uint64, planted string) *world {
	w := &world{random: rand.New(rand.NewPCG(seed, 7)), now: core.Second, store: store.New(func([16]byte) bool { return true }), epoch: 1, planted: planted}
	w.nodes[0], w.nodes[1] = w.node(0), w.node(1)
	w.tell(&store.Question{Op: store.Begin, Key: key, State: store.State{Epoch: 1, Start: store.NoStart}})
	return w
}

var defaultGroup = Group{Lock: lockTime, Reset: Reset{Earliest: true}, Limits: inflight.Limits{Deliveries: 5, InFlight: 200}}

var key = store.Key{Group: "g"}

func (w *world) node(i int) *Shares {
	return New(Config{Self: func() core.NodeID { return core.NodeID(i + 1) }, Log: func() Log { return &logOf{w, i} },
		Store: w.ask, SessionsMax: 100,
		Group:   func(string) Group { return defaultGroup },
		Now:     func() core.Now { return core.Now{Mono: w.now, Wall: core.Stamp(w.now / core.Millisecond)} },
		Later:   w.at,
		Skipped: func(string, string, inflight.Skipped) {},
		Logger:  slog.New(slog.DiscardHandler)})
}

func (w *world) stream() *core.Stream {
	return &core.Stream{Definition: core.Definition{Name: "s"}, ID: 9, Epoch: w.epoch, Leader: core.NodeID(w.leader + 1)}
}

// tell has the store decide, and its write committed at once.
func (w *world) tell(q *store.Question) store.Answer {
	var out statemachine.Effects
	if q.Op == store.Write && (w.planted == "late writes count" || w.planted == "nobody is fenced") {
		has := w.tell(&store.Question{Op: store.Read, Key: q.Key})
		if q.Version = has.Version + 1; w.planted == "nobody is fenced" {
			q.Leader = has.Leader
		}
	}
	w.store.Step(core.Now{Wall: 1}, &statemachine.Event{ID: 1, What: q}, &out)
	for _, x := range out.Writes {
		if w.planted != "forgetful store" || w.random.IntN(10) > 0 {
			for i := range x.Records {
				w.store.Apply(nil, 0, &x.Records[i])
			}
		}
		out.Replies = append(out.Replies, x.Replies...)
	}
	return *out.Replies[0].What.(*store.Answer)
}

// ask takes time, and sometimes the question or the answer is lost: then nobody knows whether it was stored, or will be.
func (w *world) ask(q *store.Question, done func(store.Answer)) {
	sent := *q
	switch {
	case w.chance(12): // it comes late, or never
		if w.random.IntN(2) == 0 {
			w.soon(20*core.Second, func() { w.tell(&sent) })
		}
		w.soon(core.Second, func() { done(store.Answer{Fault: store.Elsewhere}) })
	default:
		w.soon(20*core.Millisecond, func() {
			a := w.tell(&sent)
			if w.chance(12) {
				a = store.Answer{Fault: store.Elsewhere}
			}
			w.soon(20*core.Millisecond, func() { done(a) })
		})
	}
}

// logOf is the log as a node sees it.
type logOf struct {
	w    *world
	node int
}

func (l *logOf) Find(_ core.Find, done func(core.Found, error)) {
	l.w.soon(core.Millisecond, func() { done(core.Found{}, nil) })
}

func (l *logOf) Read(r core.Read, done func([]core.ReadAnswer)) {
	l.w.soon(core.Millisecond, func() { l.w.read(&waiting{l.node, r, l.w.now + r.Wait, done}) })
}

func (w *world) read(r *waiting) {
	a := core.ReadAnswer{Committed: w.end, Stable: w.end, Epoch: w.epoch}
	from := r.read.Parts[0].From
	switch {
	case r.node != w.leader:
		a = core.ReadAnswer{Err: &core.Error{Kind: core.NotLeader}}
	case r.read.Parts[0].IfEpoch != w.epoch:
		a = core.ReadAnswer{Err: &core.Error{Kind: core.Fenced}}
	case from < w.end:
		most := r.read.Parts[0].BytesMax
		for _, b := range w.log {
			if h, _ := record.Parse(b); h.Next() > from && (most > 0 || len(a.Batches) == 0) {
				a.Batches = append(a.Batches, b)
				most -= len(b)
			}
		}
	case w.now < r.until:
		w.waits = append(w.waits, r)
		w.at(r.until, func() {
			if i := slices.Index(w.waits, r); i >= 0 {
				w.waits = slices.Delete(w.waits, i, i+1)
				r.done([]core.ReadAnswer{{Committed: w.end, Stable: w.end}})
			}
		})
		return
	}
	r.done([]core.ReadAnswer{a})
}

// again has those look that wait for something new.
func (w *world) again() {
	waits := w.waits
	w.waits = nil
	for _, r := range waits {
		w.read(r)
	}
}

func (w *world) produce() {
	var b record.Builder
	b.Reset(0, 0, 1)
	n := 1 + w.random.IntN(8)
	for range n {
		b.Add(&core.Record{Value: make([]byte, 20)})
		w.records = append(w.records, oracle{})
	}
	batch := b.Finish()
	record.SetBase(batch, w.end, w.epoch)
	w.end += core.Offset(n)
	w.log = append(w.log, batch)
	w.again()
}

// lead moves the leadership, to the same node at times.
func (w *world) lead() {
	w.epoch += 2
	w.leader = w.random.IntN(2)
	s := w.stream()
	for _, n := range w.nodes {
		if w.planted != "a deposed leader goes on" {
			w.soon(core.Millisecond, func() { n.Led(s, false) })
		}
	}
	w.again()
}

func (w *world) fail(format string, args ...any) {
	if w.wrong == "" {
		w.wrong = fmt.Sprintf(format, args...)
	}
}

func check(t *testing.T, seed uint64, planted string) string {
	w := newWorld(seed, planted)
	for range 10 {
		w.join()
	}
	for i := range 60 {
		w.at(core.Time(i)*core.Second, w.produce)
	}
	for i := range 8 {
		w.at(core.Time(5+8*i)*core.Second, w.lead)
	}
	w.run(80 * core.Second)
	w.calm = true
	w.run(400 * core.Second)
	for o, r := range w.records {
		if !r.settled && !r.tried && r.deliveries < 5 {
			w.fail("record %d of %d was lost: %+v", o, len(w.records), r)
		}
	}
	if a := w.tell(&store.Question{Op: store.Read, Key: key}); a.Start != w.end {
		w.fail("the group's start is %d of %d", a.Start, w.end)
	}
	if testing.Verbose() && planted == "" && seed < 3 {
		n := 0
		for _, r := range w.records {
			n += r.deliveries
		}
		t.Logf("seed %d: %d records, %d deliveries", seed, len(w.records), n)
	}
	return w.wrong
}

func TestEveryRecordIsSettledOnceOrComesAgainWhoeverDies(t *testing.T) {
	for seed := range uint64(60) {
		if wrong := check(t, seed, ""); wrong != "" {
			t.Fatalf("seed %d: %s", seed, wrong)
		}
	}
}

func TestPlantedBugsAreCaught(t *testing.T) {
	for _, bug := range []string{"forgetful store", "late writes count", "nobody is fenced", "locks are ignored",
		"a deposed leader goes on"} {
		t.Run(bug, func(t *testing.T) {
			for seed := range uint64(200) {
				if wrong := check(t, seed, bug); wrong != "" {
					t.Logf("seed %d: %s", seed, wrong)
					return
				}
			}
			t.Error("it is not noticed")
		})
	}
}
