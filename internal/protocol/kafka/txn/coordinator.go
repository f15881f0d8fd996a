package txn

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
)

const (
	// joinWait is how long partitions that join wait for the markers of the last transaction.
	joinWait = 2 * core.Second
	// againFirst is when markers are sent again that could not be written, and records likewise; then it takes twice
	// as long each time, up to againMost: a partition may be without a leader for hours.
	againFirst = 50 * core.Millisecond
	againMost  = 2 * core.Second
)

// Coordinator is the transactional ids of one partition.
type Coordinator struct {
	cfg Config
	ids map[string]*transaction
}

var _ statemachine.Machine = (*Coordinator)(nil)

// transaction is an id's status, and what follows from it and is under way.
type transaction struct {
	status              // as committed
	ending              // in Prepare*
	postponed []status  // what followed it
	writeAt   core.Time // when these are appended at the latest
	again     core.Time // nothing is tried again before then
	pause     core.Time // the last time between two tries
	waiting   []waiting // for the markers
}

// waiting is an Add that came before the last transaction was complete.
type waiting struct {
	id    uint64
	q     *Add
	until core.Time
}

// New is a Coordinator that knows of no id.
func New(cfg Config) *Coordinator {
	cfg.setDefaults()
	return &Coordinator{cfg: cfg, ids: map[string]*transaction{}}
}

// About is the event of a request about a transactional id.
func About(id string, what any) statemachine.Event {
	e := statemachine.Event{Key: id, What: what}
	switch what.(type) {
	case *Verify, *Describe, *List:
		e.Early = true // they need not see what is being written
	}
	return e
}

// Apply takes in the record of an id.
func (c *Coordinator) Apply(b *record.Header, _ core.Offset, r *core.Record) {
	id, ok := idOf(r.Key)
	if !ok || b.Control() {
		return
	}
	if r.Value == nil {
		delete(c.ids, id)
		return
	}
	t := c.ids[id]
	if t == nil {
		t = &transaction{}
	}
	if t.read(r.Value) != nil { // of a release that is newer than the cluster's version: there is none
		delete(c.ids, id)
		return
	}
	c.ids[id] = t
	t.ending, t.postponed, t.again, t.pause = ending{}, nil, 0, 0
	if t.state.prepared() {
		t.left = t.partitions
	}
}

// End is not called: no producer's transaction has records here.
func (c *Coordinator) End(statemachine.Ending) {}

// Lead writes all markers again that may be missing, and begins the timers.
func (c *Coordinator) Lead(now core.Now, out *statemachine.Effects) {
	for _, id := range slices.Sorted(maps.Keys(c.ids)) {
		c.ids[id].loaded = true
		c.settle(now, id, out)
	}
}

// Resign forgets what is under way.
func (c *Coordinator) Resign() {
	for _, t := range c.ids {
		t.marking, t.again, t.pause, t.waiting = false, 0, 0, nil
	}
}

// Step decides about a request, or what time has brought.
func (c *Coordinator) Step(now core.Now, e *statemachine.Event, out *statemachine.Effects) {
	switch q := e.What.(type) {
	case nil:
		c.due(now, e.Key, out)
	case *Init, *Add, *End, *Abort:
		c.decide(now, *e, noProducer, out)
	case *Verify:
		s := c.status(e.Key)
		if s != nil && s.state == Ongoing {
			s = &c.ids[e.Key].status // only a committed record permits without a condition
		}
		out.Reply(e.ID, s.verify((*Add)(q)))
	case *Describe:
		out.Reply(e.ID, c.describe(e.Key))
	case *List:
		out.Reply(e.ID, c.list(now, q))
	}
}

func (c *Coordinator) status(id string) *status {
	if t := c.ids[id]; t != nil {
		return t.current()
	}
	return nil
}

// decide answers a request that may change an id's status. drawn is a new producer id, if there is one.
func (c *Coordinator) decide(now core.Now, e statemachine.Event, drawn int64, out *statemachine.Effects) {
	s := c.status(e.Key)
	var ch change
	switch q := e.What.(type) {
	case *Init:
		switch {
		case e.Key == "" || len(e.Key) > idMax:
			ch = refuse(errcode.InvalidRequest)
		case q.TimeoutMs <= 0 || q.TimeoutMs > c.cfg.TimeoutMsMax:
			ch = refuse(errcode.InvalidTransactionTimeout)
		default:
			ch = s.begin(q, now.Wall, drawn)
		}
	case *End:
		ch = s.finish(q, now.Wall, drawn)
	case *Abort:
		ch = s.forceAbort(q, now.Wall, drawn)
	case *Add:
		t := c.ids[e.Key]
		switch ch = s.join(q, now.Wall); {
		case ch.code == errcode.ConcurrentTransactions:
			t.waiting = append(t.waiting, waiting{e.ID, q, now.Mono + joinWait})
			c.settle(now, e.Key, out)
			return
		case ch.code != errcode.None:
		case t.joinBehind(now, e.ID, q, out):
			c.settle(now, e.Key, out)
			return
		case !ch.write && len(t.postponed) > 0:
			c.write(now, e.Key, nil, []statemachine.Reply{{ID: e.ID, What: coded(errcode.None)}}, out)
			return
		}
	}
	switch a := (Answer{Code: ch.code, Producer: ch.producer, Epoch: ch.epoch}); {
	case ch.draw:
		c.draw(e.Key, out, func(now core.Now, id int64, out *statemachine.Effects) {
			if id < 0 {
				out.Reply(e.ID, coded(errcode.CoordinatorLoadInProgress))
				return
			}
			c.decide(now, e, id, out)
		})
	case ch.write:
		c.write(now, e.Key, []status{ch.to}, []statemachine.Reply{{ID: e.ID, What: a}}, out)
	default:
		out.Reply(e.ID, a)
	}
}

func (c *Coordinator) draw(key string, out *statemachine.Effects,
	then func(now core.Now, id int64, out *statemachine.Effects)) {
	out.Ask(statemachine.Ask{Key: key, What: Draw{}, Then: func(now core.Now, answer any, out *statemachine.Effects) {
		id, ok := answer.(int64)
		if !ok {
			id = noProducer
		}
		then(now, id, out)
	}})
}

// write appends an id's postponed records and what it comes to, step by step, and answers once that is committed.
func (c *Coordinator) write(now core.Now, id string, to []status, replies []statemachine.Reply,
	out *statemachine.Effects) {
	if t := c.ids[id]; t != nil {
		to = slices.Concat(t.postponed, to)
	}
	if last := &to[len(to)-1]; last.state.prepared() && len(last.partitions) == 0 {
		to = append(to, last.completed(now.Wall)) // nothing is to be marked
	}
	rs := make([]core.Record, len(to))
	for i := range to {
		rs[i] = core.Record{Stamp: now.Wall, Key: keyOf(id), Value: to[i].append(nil)}
	}
	c.put(id, rs, replies, out)
}

func (c *Coordinator) put(id string, rs []core.Record, replies []statemachine.Reply, out *statemachine.Effects) {
	out.Write(statemachine.Write{Key: id, Records: rs, Replies: replies,
		Then: func(now core.Now, err error, out *statemachine.Effects) {
			if t := c.ids[id]; t != nil && err != nil {
				t.later(now)
			}
			c.settle(now, id, out)
		}})
}

// settle does what an id's status asks for: markers, the end of a transaction that has them all, a timer.
func (c *Coordinator) settle(now core.Now, id string, out *statemachine.Effects) {
	t := c.ids[id]
	if t == nil {
		out.Wake(id, 0)
		return
	}
	var wake core.Time
	if s := t.current(); !s.state.prepared() {
		wake = now.After(max(c.remaining(now, s), 1))
		if len(t.postponed) > 0 {
			wake = min(wake, t.writeAt)
		}
		out.Wake(id, max(t.again, wake))
		return
	}
	switch {
	case t.marking:
	case t.again > now.Mono:
		wake = t.again
	case len(t.left) == 0:
		c.complete(now, id, t, out)
		return
	default:
		c.mark(id, t, out)
	}
	if len(t.waiting) > 0 && (wake == 0 || t.waiting[0].until < wake) {
		wake = t.waiting[0].until
	}
	out.Wake(id, wake)
}

// remaining returns the milliseconds until an open transaction is aborted, or an id without one is forgotten. If that
// period starts in the future, it moves the start to now.
func (c *Coordinator) remaining(now core.Now, s *status) int64 {
	s.started, s.updated = now.Clamp(s.started), now.Clamp(s.updated)
	if s.state == Ongoing {
		return now.Remaining(s.started, int64(s.timeoutMs))
	}
	return now.Remaining(s.updated, c.cfg.ExpirationMs)
}

// later sets when it is tried again.
func (t *transaction) later(now core.Now) {
	t.pause = min(max(2*t.pause, againFirst), againMost)
	t.again = now.Mono + t.pause
}

// due does what time has brought.
func (c *Coordinator) due(now core.Now, id string, out *statemachine.Effects) {
	t := c.ids[id]
	if t == nil {
		return
	}
	for len(t.waiting) > 0 && t.waiting[0].until <= now.Mono {
		out.Reply(t.waiting[0].id, coded(errcode.ConcurrentTransactions))
		t.waiting = t.waiting[1:]
	}
	s := t.current()
	late := !s.state.prepared() && c.remaining(now, s) == 0
	switch {
	case len(t.postponed) > 0 && (late || t.writeAt <= now.Mono):
		c.write(now, id, nil, nil, out)
	case !late:
		c.settle(now, id, out)
	case s.state == Ongoing:
		c.abort(now, id, noProducer, out)
	default:
		c.put(id, []core.Record{{Stamp: now.Wall, Key: keyOf(id)}}, nil, out)
	}
}

// abort ends a transaction that took too long.
func (c *Coordinator) abort(now core.Now, id string, drawn int64, out *statemachine.Effects) {
	t := c.ids[id]
	if t == nil || t.state != Ongoing || now.Remaining(t.started, int64(t.timeoutMs)) > 0 {
		return // it has ended while a producer id was drawn
	}
	ch := t.fence(now.Wall, drawn)
	if !ch.draw {
		out.Note("transaction timed out; aborting", "id", id, "timeout_ms", t.timeoutMs)
		c.write(now, id, []status{ch.to}, nil, out)
		return
	}
	c.draw(id, out, func(now core.Now, drawn int64, out *statemachine.Effects) {
		if drawn < 0 {
			out.Wake(id, now.Mono+againFirst)
			return
		}
		c.abort(now, id, drawn, out)
	})
}
