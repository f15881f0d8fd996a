package statemachine

import (
	"cmp"
	"encoding/binary"

	"trine/internal/core"
	"trine/internal/core/record"
)

// batchBytesMax and batchWritesMax bound what is appended at once.
const (
	batchBytesMax  = 512 << 10
	batchWritesMax = 4096
)

// Runner runs a Machine during one leadership: it keeps the order of events, the timers, and the writes that
// are not committed yet. It is pure. After each call, the host carries out the Turn.
type Runner struct {
	m       Machine
	now     core.Now
	out     Effects
	turn    Turn
	open    *Batch             // of the present turn
	busy    map[string]int     // writes under way, by key
	waiting map[string][]Event // for them, in order
	freed   []string           // keys whose last write has ended
	asks    map[uint64]Ask
	lastAsk uint64
	timers  timers
}

// Turn is what the host has to do: append the batches in order, answer, ask.
type Turn struct {
	Batches []*Batch
	Replies []Reply
	Refused []Refusal
	Asks    []Question
	Notes   []Note
	WakeAt  core.Time // when Tick is due; 0: not before something happens
}

// Batch is writes that are appended as one.
type Batch struct {
	writes []Write
	bytes  int
	stamp  core.Stamp
}

// Refusal says that a question could not be answered, because its records were not appended.
type Refusal struct {
	ID  uint64
	Err error
}

// Question is an Ask under way.
type Question struct {
	Token uint64
	What  any
}

// answered is the event of an Ask that was answered.
type answered struct {
	ask    Ask
	answer any
}

// NewRunner runs a Machine that knows nothing yet: Load comes first, then Lead.
func NewRunner(m Machine) *Runner {
	return &Runner{m: m, busy: map[string]int{}, waiting: map[string][]Event{}, asks: map[uint64]Ask{},
		timers: timers{byKey: map[string]*timer{}}}
}

// Machine returns what it runs.
func (r *Runner) Machine() Machine { return r.m }

// Load takes in those records of a batch that lie from one offset up to another, excluded.
func (r *Runner) Load(coder *record.Coder, batch []byte, from, to core.Offset) error {
	h, err := record.Parse(batch)
	if err != nil || h.Base >= to {
		return err
	}
	return coder.Each(batch, record.UnpackedMax, func(o core.Offset, x *core.Record) bool {
		switch {
		case o < from || o >= to:
		case h.Control():
			r.end(&h, o, x)
		default:
			r.m.Apply(&h, o, x)
		}
		return true
	})
}

// end reads a marker; control records of other kinds mean nothing to a Machine.
func (r *Runner) end(h *record.Header, at core.Offset, x *core.Record) {
	if len(x.Key) < 4 || len(x.Value) < 6 {
		return
	}
	e := Ending{Producer: h.Producer, Epoch: h.ProducerEpoch, At: at,
		Coordinator: int32(binary.BigEndian.Uint32(x.Value[2:]))}
	switch kind := binary.BigEndian.Uint16(x.Key[2:]); kind {
	case 0, 1:
		e.Commit = kind == 1
		r.m.End(e)
	}
}

// Lead begins: everything is loaded.
func (r *Runner) Lead(now core.Now) {
	r.now = now
	r.m.Lead(now, &r.out)
	r.absorb()
}

// Take takes in an event, now or once the writes about its key have ended.
func (r *Runner) Take(now core.Now, e Event) {
	r.now = now
	if !e.Early && (r.busy[e.Key] > 0 || len(r.waiting[e.Key]) > 0) {
		r.waiting[e.Key] = append(r.waiting[e.Key], e)
		return
	}
	r.step(&e)
}

func (r *Runner) step(e *Event) {
	if a, ok := e.What.(answered); ok {
		a.ask.Then(r.now, a.answer, &r.out)
	} else {
		r.m.Step(r.now, e, &r.out)
	}
	r.absorb()
}

// Answered takes in the answer to a question; one that is not known is late.
func (r *Runner) Answered(now core.Now, token uint64, answer any) {
	if a, ok := r.asks[token]; ok {
		delete(r.asks, token)
		r.Take(now, Event{Key: a.Key, What: answered{a, answer}})
	}
}

// Tick has the timers go off that are due.
func (r *Runner) Tick(now core.Now) {
	for {
		key, ok := r.timers.due(now.Mono)
		if !ok {
			return
		}
		r.Take(now, Event{Key: key})
	}
}

// Appended takes in that a batch was committed, its first record at base; or err, that it was not appended
// and never will be.
func (r *Runner) Appended(now core.Now, b *Batch, base core.Offset, err error) {
	r.now = now
	at := base
	for i := range b.writes {
		w := &b.writes[i]
		if err == nil {
			at = r.apply(b, w, at)
			r.turn.Replies = append(r.turn.Replies, w.Replies...)
		} else {
			for _, reply := range w.Replies {
				r.turn.Refused = append(r.turn.Refused, Refusal{reply.ID, err})
			}
		}
		if w.Then != nil {
			w.Then(now, err, &r.out)
			r.absorb()
		}
		if w.Key != "" {
			if r.busy[w.Key]--; r.busy[w.Key] == 0 {
				delete(r.busy, w.Key)
				r.freed = append(r.freed, w.Key)
			}
		}
	}
	for i := 0; i < len(r.freed); i++ { // their events may free others, not these
		r.release(r.freed[i])
	}
	r.freed = r.freed[:0]
}

// release takes in the events that waited for a key, up to the next write about it.
func (r *Runner) release(key string) {
	for r.busy[key] == 0 {
		es := r.waiting[key]
		if len(es) == 0 {
			delete(r.waiting, key)
			return
		}
		e := es[0]
		r.waiting[key] = es[1:]
		r.step(&e)
	}
}

func (r *Runner) apply(b *Batch, w *Write, at core.Offset) (next core.Offset) {
	h := record.Header{Base: at, Producer: -1, ProducerEpoch: -1, Sequence: -1, First: b.stamp, Max: b.stamp}
	if s := w.Span; s != nil {
		if s.End != record.NoMarker {
			s.At = at
			r.m.End(Ending{s.Producer, s.Epoch, s.End == record.Commit, s.Coordinator, at})
			return at + 1
		}
		h.SetTransaction(s.Producer, s.Epoch)
	}
	for i := range w.Records {
		r.m.Apply(&h, at, &w.Records[i])
		at++
	}
	return at
}

// absorb takes over what a Machine said.
func (r *Runner) absorb() {
	t := &r.turn
	t.Replies = append(t.Replies, r.out.Replies...)
	t.Notes = append(t.Notes, r.out.Notes...)
	for i := range r.out.Writes {
		r.write(&r.out.Writes[i])
	}
	for _, a := range r.out.Asks {
		r.lastAsk++
		r.asks[r.lastAsk] = a
		t.Asks = append(t.Asks, Question{r.lastAsk, a.What})
	}
	for _, w := range r.out.Wakes {
		r.timers.set(w.Key, w.At)
	}
	r.out.Reset()
}

func (r *Runner) write(w *Write) {
	core.Assert(len(w.Records) > 0 || w.Span != nil && w.Span.End != record.NoMarker, "write for key %q has no records", w.Key)
	if w.Key != "" {
		r.busy[w.Key]++
	}
	if w.Span != nil || r.open == nil || r.open.bytes > batchBytesMax || len(r.open.writes) >= batchWritesMax {
		r.open = &Batch{stamp: r.now.Wall}
		r.turn.Batches = append(r.turn.Batches, r.open)
	}
	b := r.open
	b.writes = append(b.writes, *w)
	for i := range w.Records {
		b.bytes += len(w.Records[i].Key) + len(w.Records[i].Value)
	}
	if w.Span != nil { // a batch is one producer's
		r.open = nil
	}
}

// Turn returns what there is to do since the last time. It is valid until the next call of Turn.
func (r *Runner) Turn() *Turn {
	t := r.turn
	t.WakeAt = r.timers.next()
	r.turn, r.open = Turn{}, nil
	return &t
}

// Bytes builds the batch, each time anew: who appends it may change it.
func (b *Batch) Bytes() []byte {
	s := b.writes[0].Span
	if s != nil && s.End != record.NoMarker {
		return record.NewMarker(s.End, s.Producer, s.Epoch, s.Coordinator, cmp.Or(s.Decided, b.stamp))
	}
	var builder record.Builder
	builder.Reset(0, 0, b.stamp)
	for i := range b.writes {
		for j := range b.writes[i].Records {
			builder.Add(&b.writes[i].Records[j])
		}
	}
	out := builder.Finish()
	if s != nil {
		record.SetProducer(out, s.Producer, s.Epoch, -1, true)
	}
	return out
}

// Span returns whose transaction the batch belongs to; nil: nobody's.
func (b *Batch) Span() *Span { return b.writes[0].Span }
