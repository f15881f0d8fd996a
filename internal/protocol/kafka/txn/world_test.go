package txn

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
)

const worldPlaces = 3 // partitions that all write to

// world is some transactional ids and all that they meet: a coordinator that dies at any time and loads what its
// stream has, after compaction, too; writes that fail; partitions without a leader; markers of dead coordinators
// that arrive late; a replaced coordinator that still answers; and clients that ask again, of whom older instances go on.
type world struct {
	fail     func(format string, args ...any)
	rng      *rand.Rand
	bug      string // planted
	calm     bool   // nothing goes wrong any more
	b        *bench
	replaced *bench   // the coordinator before, which does not know that
	epoch    int32    // of the coordinator
	places   []*place // partitions
	mail     []func() // requests on their way, in any order
	late     []func() // markers of dead coordinators on their way
	repeated []func() // requests that arrive once more
	pending  map[uint64]func(Answer)
	clients  []*client
	begins   map[string]*begins
	finished []*transfer
}

// begins counts the clients that asked to begin with an id, and those that were answered.
type begins struct{ asked, ended int }

// place is a partition, as far as transactions go.
type place struct {
	producers map[int64]*producer
	log       []*entry
}

type producer struct {
	epoch       int16
	sequence    int // last one
	open        bool
	markers     int
	coordinator int32
}

type entry struct {
	of       *transfer
	producer int64
	n        int // which batch of the transfer
	ended    bool
	counts   bool
}

const notBegun int16 = -2 // the coordinator must be asked

func (w *world) producer(at *place, id int64, epoch int16) *producer {
	p := at.producers[id]
	if p == nil {
		p = &producer{epoch: epoch, sequence: -1}
		at.producers[id] = p
	}
	return p
}

// append is what a partition's leader does. begin is the number of the last marker that whoever asked the
// coordinator knew, or -1.
func (w *world) append(at *place, e *entry, epoch int16, sequence, begin int) int16 {
	p := w.producer(at, e.producer, epoch)
	switch {
	case epoch < p.epoch:
		return errcode.InvalidProducerEpoch
	case epoch == p.epoch && sequence <= p.sequence:
		return errcode.None
	case epoch > p.epoch && sequence != 0, epoch == p.epoch && sequence != p.sequence+1:
		return errcode.OutOfOrderSequenceNumber
	case !(p.open && epoch == p.epoch) && begin != p.markers: // the last transaction's marker may be on its way
		return notBegun
	}
	p.epoch, p.sequence, p.open = epoch, sequence, true
	at.log = append(at.log, e)
	return errcode.None
}

// mark ends what a producer has open in a partition.
func (w *world) mark(at *place, q *Markers, coordinator int32) int16 {
	p := w.producer(at, q.Producer, q.Epoch)
	strict := q.Version >= versionBumps
	switch {
	case coordinator < p.coordinator && w.bug != "markers of dead coordinators count":
		return errcode.TransactionCoordinatorFenced
	case q.Epoch < p.epoch, strict && q.Epoch == p.epoch && p.open:
		return errcode.InvalidProducerEpoch
	}
	if q.Epoch > p.epoch {
		p.epoch, p.sequence = q.Epoch, -1
	}
	p.coordinator, p.open = coordinator, false
	p.markers++
	for _, e := range at.log {
		if e.producer == q.Producer && !e.ended {
			e.ended, e.counts = true, q.Commit
		}
	}
	return errcode.None
}

func torment(fail func(string, ...any), seed uint64, bug string) {
	w := &world{fail: fail, rng: rand.New(rand.NewPCG(seed, 11)), bug: bug, b: newBench(Config{}),
		pending: map[uint64]func(Answer){}, begins: map[string]*begins{}}
	for range worldPlaces {
		w.places = append(w.places, &place{producers: map[int64]*producer{}})
	}
	for i, version := range []int16{0, 0, 2, 2} {
		first := status{producer: 200 + int64(i), epoch: 32760, last: -1, previous: -1, next: -1, nextEpoch: -1,
			timeoutMs: 1, updated: w.b.now.Wall, started: -1}
		id := fmt.Sprint("x", i)
		w.b.log = append(w.b.log, core.Record{Key: keyOf(id), Value: first.append(nil)})
		w.begins[id] = &begins{}
		w.start(id, version)
	}
	w.takeOver()
	for range 1500 {
		w.step()
	}
	w.calm = true
	for _, c := range w.clients {
		c.stops = true
	}
	for range 3000 {
		w.step()
	}
	w.b.pass(5 * core.Minute)
	for range 300 {
		w.step()
	}
	w.judge()
}

func (w *world) step() {
	switch x := w.rng.IntN(100); {
	case x < 30:
		w.clients[w.rng.IntN(len(w.clients))].act()
	case x < 50 && len(w.mail) > 0:
		i := len(w.mail) - 1
		if w.rng.IntN(4) == 0 { // some are very late
			i = w.rng.IntN(len(w.mail))
		}
		m := w.mail[i]
		w.mail = slices.Delete(w.mail, i, i+1)
		m()
	case x < 70 && len(w.b.writes) > 0:
		w.b.wrote(w.calm || w.rng.IntN(20) > 0)
	case x < 85 && len(w.b.asks) > 0:
		w.asked()
	case x < 87 && len(w.repeated) > 0:
		w.repeated[0]()
		w.repeated = w.repeated[1:]
	case x < 95:
		w.b.pass(core.Time(w.rng.IntN(40)) * core.Millisecond)
	case w.calm:
	case x < 97 && len(w.late) > 0 && w.rng.IntN(2) == 0:
		w.late[0]()
		w.late = w.late[1:]
	case x < 97:
		w.compact()
	case x < 98:
		w.die()
	case x < 99:
		c := w.clients[w.rng.IntN(len(w.clients))]
		w.start(c.id, c.version) // the other may go on
	}
	w.deliver()
}

// deliver hands the coordinator's answers to who asked.
func (w *world) deliver() {
	for _, id := range slices.Sorted(maps.Keys(w.pending)) {
		if a, ok := w.b.answers[id]; ok && w.rng.IntN(8) == 0 { // they take their time
			then := w.pending[id]
			delete(w.pending, id)
			then(a.(Answer))
		}
	}
}

func (w *world) coordinator(id string, what any, then func(Answer)) {
	if q, is := what.(*Add); is && w.replaced != nil && !w.calm && w.rng.IntN(3) == 0 {
		e, out := About(id, q), &statemachine.Effects{}
		e.ID = math.MaxUint64
		if !w.replaced.busy(id) {
			w.replaced.c.Step(w.b.now, &e, out)
		}
		if len(out.Replies) > 0 && out.Replies[0].Unproved { // the host keeps all others back
			then(out.Replies[0].What.(Answer))
			return
		}
	}
	w.pending[w.b.ask(id, what)] = then
}

// asked answers one of the coordinator's questions.
func (w *world) asked() {
	q, ok := w.b.asks[0].What.(Markers)
	if !ok {
		w.b.markers(errcode.None)
		return
	}
	results := make([]Marked, len(q.Partitions))
	for i, p := range q.Partitions {
		switch {
		case w.bug == "a marker is taken for written" && w.rng.IntN(10) == 0:
		case !w.calm && w.rng.IntN(5) == 0:
			results[i].Code = 6 // nobody leads
		default:
			at := w.places[p.Index]
			results[i] = Marked{w.mark(at, &q, w.epoch), core.Offset(at.producers[q.Producer].markers)}
			if w.bug == "a refused marker tells nothing" && results[i].Code == errcode.InvalidProducerEpoch {
				results[i].Code = errcode.UnknownTopicOrPartition
			}
		}
	}
	w.b.answer(results)
}

// die ends the coordinator. What was under way may be there or not, from some on not. Some of its markers
// arrive later.
func (w *world) die() {
	unfinished := w.b.writes
	for range w.rng.IntN(len(w.b.writes) + 1) {
		w.b.log = append(w.b.log, w.b.writes[0].Records...)
		w.b.writes = w.b.writes[1:]
	}
	for _, a := range w.b.asks {
		if q, ok := a.What.(Markers); ok {
			epoch := w.epoch
			w.late = append(w.late, func() {
				for _, p := range q.Partitions {
					w.mark(w.places[p.Index], &q, epoch)
				}
			})
		}
	}
	clear(w.b.answers)
	pending := w.pending
	w.pending = map[uint64]func(Answer){}
	w.replaced = &bench{c: w.b.c, writes: slices.Clone(unfinished)}
	w.takeOver()
	for _, id := range slices.Sorted(maps.Keys(pending)) {
		pending[id](Answer{Code: 16})
	}
}

func (w *world) takeOver() {
	w.epoch++
	w.b.load(Config{})
	if w.bug == "markers are not sent again" {
		w.b.asks = nil
	}
}

// compact leaves the last record of each key of the log's first part, in any order.
func (w *world) compact() {
	end := w.rng.IntN(len(w.b.log) + 1)
	last := map[string]core.Record{}
	for _, r := range w.b.log[:end] {
		if _, ok := last[string(r.Key)]; !ok || w.bug != "compaction keeps the first" {
			last[string(r.Key)] = r
		}
	}
	var kept []core.Record
	for _, k := range slices.Sorted(maps.Keys(last)) {
		kept = append(kept, last[k])
	}
	w.rng.Shuffle(len(kept), func(i, j int) { kept[i], kept[j] = kept[j], kept[i] })
	w.b.log = append(kept, w.b.log[end:]...)
}

// judge compares what clients were told with what the partitions have.
func (w *world) judge() {
	for id, t := range w.b.c.ids {
		if t.state == Ongoing || t.state.prepared() || len(t.postponed) > 0 {
			w.fail("%s is still %s", id, t.state)
		}
	}
	for i, at := range w.places {
		for _, e := range at.log {
			if !e.ended {
				w.fail("partition %d: batch %d of %s is open for ever", i, e.n, e.of)
			}
			e.of.seen = append(e.of.seen, e)
		}
	}
	for _, t := range w.finished {
		counts := 0
		for _, e := range t.seen {
			if e.counts {
				counts++
			}
		}
		switch {
		case counts != 0 && counts != len(t.seen):
			w.fail("%s is torn: %d of %d batches count", t, counts, len(t.seen))
		case t.told == "committed" && counts != t.acked:
			w.fail("%s: %d of %d batches count", t, counts, t.acked)
		case t.told == "aborted" && counts > 0:
			w.fail("%s: %d batches count", t, counts)
		}
	}
	if len(w.finished) < 10 {
		w.fail("only %d transactions", len(w.finished))
	}
}

func TestTransactionsAreWholeWhateverDies(t *testing.T) {
	for seed := range uint64(300) {
		torment(func(f string, args ...any) { t.Fatalf("seed %d: "+f, append([]any{seed}, args...)...) }, seed, "")
	}
}

// TestPlantedBugsAreCaught runs the torment with a defect in it, which must not stay unseen for long: else what
// the torment shows is worth nothing.
func TestPlantedBugsAreCaught(t *testing.T) {
	type caught string
	catch := func(seed uint64, bug string) (why string) {
		defer func() {
			if r := recover(); r != nil {
				why = fmt.Sprint(r)
			}
		}()
		torment(func(f string, args ...any) { panic(caught(fmt.Sprintf(f, args...))) }, seed, bug)
		return ""
	}
	for _, bug := range []string{"markers of dead coordinators count", "a marker is taken for written",
		"markers are not sent again", "compaction keeps the first", "late requests of version 1",
		"the guard is forgotten", "it answers before it writes", "a refused marker tells nothing",
		"a permission's marker is ignored"} {
		t.Run(bug, func(t *testing.T) {
			for seed := range uint64(300) {
				if why := catch(seed, bug); why != "" {
					t.Logf("seed %d: %s", seed, why)
					return
				}
			}
			t.Error("not caught")
		})
	}
}
