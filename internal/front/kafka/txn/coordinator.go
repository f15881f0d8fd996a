package txn

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/machine"
)

const (
	// joinWait is how long partitions that join wait for the markers of the last transaction.
	joinWait = 2 * core.Second
	// againFirst is when markers are sent again that could not be written, and records likewise; then it takes twice
	// as long each time, up to againMost: a partition may be without a leader for hours.
	againFirst = 50 * core.Millisecond
	againMost  = 2 * core.Second
)

// The codes of WriteTxnMarkers after which a marker is not sent again.
const (
	errNoPartition       int16 = 3  // it was deleted
	errOldEpoch          int16 = 47 // the producer went on, so its transaction has ended there
	errCoordinatorFenced int16 = 52 // another coordinator has ended it
)

// What a Coordinator is asked, with the transactional id as the event's key. Answer answers.
type (
	// Init is InitProducerId. Without a producer id, -1, it is a new client's.
	Init struct {
		TimeoutMs int32
		Producer  int64
		Epoch     int16
	}
	// Add makes partitions part of the transaction.
	Add struct {
		Producer   int64
		Epoch      int16
		Version    int16 // of transactions
		Partitions []Partition
	}
	// Verify asks whether they are: Codes answers.
	Verify Add
	// End is EndTxn.
	End struct {
		Producer int64
		Epoch    int16
		Version  int16 // of transactions
		Commit   bool
	}
)

// Answer is the answer to these.
type Answer struct {
	Code     int16
	Codes    []int16 // of each partition, where a Verify has no other Code
	Producer int64
	Epoch    int16
}

// Of returns the code for one of the partitions that were asked about.
func (a *Answer) Of(partition int) int16 {
	if a.Code == errNone && a.Codes != nil {
		return a.Codes[partition]
	}
	return a.Code
}

// What a Coordinator asks others.
type (
	// Draw asks for a new producer id: an int64, negative if there is none now.
	Draw struct{}
	// Markers asks for a transaction's end to be written to its partitions: []int16, each one's code.
	Markers struct {
		Producer   int64
		Epoch      int16
		Commit     bool
		Version    int16 // of transactions
		Partitions []Partition
	}
)

// Coordinator is the transactional ids of one partition.
type Coordinator struct {
	cfg Config
	ids map[string]*transaction
}

var _ machine.Machine = (*Coordinator)(nil)

// transaction is an id's status, and what follows from it and is under way.
type transaction struct {
	status
	left    []Partition // in Prepare*: those whose markers are not known to be there
	marking bool        // they are being written
	again   core.Time   // not before then
	pause   core.Time   // the last time between two tries
	waiting []waiting   // for the markers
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
func About(id string, what any) machine.Event {
	e := machine.Event{Key: id, What: what}
	switch what.(type) {
	case *Verify, *Describe, *List:
		e.Early = true // they ask what is committed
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
	t.left, t.again, t.pause = nil, 0, 0
	if t.state.prepared() {
		t.left = t.partitions
	}
}

// End is not called: no producer's transaction has records here.
func (c *Coordinator) End(machine.Ending) {}

// Lead writes all markers again that may be missing, and begins the timers.
func (c *Coordinator) Lead(now core.Now, out *machine.Effects) {
	for _, id := range slices.Sorted(maps.Keys(c.ids)) {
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
func (c *Coordinator) Step(now core.Now, e *machine.Event, out *machine.Effects) {
	switch q := e.What.(type) {
	case nil:
		c.due(now, e.Key, out)
	case *Init, *Add, *End:
		c.decide(now, *e, noProducer, out)
	case *Verify:
		out.Reply(e.ID, c.status(e.Key).verify((*Add)(q)))
	case *Describe:
		out.Reply(e.ID, c.describe(e.Key))
	case *List:
		out.Reply(e.ID, c.list(now, q))
	}
}

func (c *Coordinator) status(id string) *status {
	if t := c.ids[id]; t != nil {
		return &t.status
	}
	return nil
}

// decide answers a request that may change an id's status. drawn is a new producer id, if there is one.
func (c *Coordinator) decide(now core.Now, e machine.Event, drawn int64, out *machine.Effects) {
	s := c.status(e.Key)
	var ch change
	switch q := e.What.(type) {
	case *Init:
		switch {
		case e.Key == "" || len(e.Key) > idMax:
			ch = refuse(errInvalidRequest)
		case q.TimeoutMs <= 0 || q.TimeoutMs > c.cfg.TimeoutMsMax:
			ch = refuse(errInvalidTimeout)
		default:
			ch = s.begin(q, now.Wall, drawn)
		}
	case *End:
		ch = s.finish(q, now.Wall, drawn)
	case *Add:
		if ch = s.join(q, now.Wall); ch.code == errConcurrent {
			t := c.ids[e.Key]
			t.waiting = append(t.waiting, waiting{e.ID, q, now.Mono + joinWait})
			c.settle(now, e.Key, out)
			return
		}
	}
	switch a := (Answer{Code: ch.code, Producer: ch.producer, Epoch: ch.epoch}); {
	case ch.draw:
		c.draw(e.Key, out, func(now core.Now, id int64, out *machine.Effects) {
			if id < 0 {
				out.Reply(e.ID, Answer{Code: errLoading, Producer: -1, Epoch: -1})
				return
			}
			c.decide(now, e, id, out)
		})
	case ch.write:
		c.write(now, e.Key, []status{ch.to}, []machine.Reply{{ID: e.ID, What: a}}, out)
	default:
		out.Reply(e.ID, a)
	}
}

func (c *Coordinator) draw(key string, out *machine.Effects,
	then func(now core.Now, id int64, out *machine.Effects)) {
	out.Ask(machine.Ask{Key: key, What: Draw{}, Then: func(now core.Now, answer any, out *machine.Effects) {
		id, ok := answer.(int64)
		if !ok {
			id = noProducer
		}
		then(now, id, out)
	}})
}

// write appends what an id comes to, step by step, and answers once that is committed.
func (c *Coordinator) write(now core.Now, id string, to []status, replies []machine.Reply,
	out *machine.Effects) {
	if last := &to[len(to)-1]; last.state.prepared() && len(last.partitions) == 0 {
		to = append(to, last.completed(now.Wall)) // nothing is to be marked
	}
	rs := make([]core.Record, len(to))
	for i := range to {
		rs[i] = core.Record{Stamp: now.Wall, Key: keyOf(id), Value: to[i].append(nil)}
	}
	c.put(id, rs, replies, out)
}

func (c *Coordinator) put(id string, rs []core.Record, replies []machine.Reply, out *machine.Effects) {
	out.Write(machine.Write{Key: id, Records: rs, Replies: replies,
		Then: func(now core.Now, err error, out *machine.Effects) {
			if t := c.ids[id]; t != nil && err != nil {
				t.later(now)
			}
			c.settle(now, id, out)
		}})
}

// settle does what an id's status asks for: markers, the end of a transaction that has them all, a timer.
func (c *Coordinator) settle(now core.Now, id string, out *machine.Effects) {
	t := c.ids[id]
	if t == nil {
		out.Wake(id, 0)
		return
	}
	switch {
	case t.state == Ongoing:
		out.Wake(id, max(t.again, after(now, t.started+core.Stamp(t.timeoutMs))))
		return
	case !t.state.prepared():
		out.Wake(id, max(t.again, after(now, t.updated+core.Stamp(c.cfg.ExpirationMs))))
		return
	}
	var wake core.Time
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

// after is when the clock shows a time that lies ahead.
func after(now core.Now, at core.Stamp) core.Time {
	return now.Mono + core.Time(max(at-now.Wall, 1))*core.Millisecond
}

// mark asks for the markers that are missing.
func (c *Coordinator) mark(id string, t *transaction, out *machine.Effects) {
	t.marking = true
	asked := t.left
	out.Ask(machine.Ask{Key: id, What: Markers{Producer: t.producer, Epoch: t.epoch,
		Commit: t.state == PrepareCommit, Version: t.version, Partitions: asked},
		Then: func(now core.Now, answer any, out *machine.Effects) {
			t := c.ids[id]
			if t == nil || !t.marking {
				return
			}
			t.marking, t.left = false, nil
			codes, _ := answer.([]int16)
			for i, p := range asked {
				if i < len(codes) && done(codes[i]) {
					if codes[i] != errNone {
						out.Note("a partition of a transaction needs no marker any more", "id", id, "topic", p.Topic,
							"partition", p.Index, "code", codes[i])
					}
					continue
				}
				t.left = append(t.left, p)
			}
			if t.pause == 0 && slices.Contains(codes, errConcurrent) {
				t.pause = againFirst // once without waiting: the refusal told where the last marker is
			} else if len(t.left) > 0 {
				t.later(now)
			}
			c.settle(now, id, out)
		}})
}

// later sets when it is tried again.
func (t *transaction) later(now core.Now) {
	t.pause = min(max(2*t.pause, againFirst), againMost)
	t.again = now.Mono + t.pause
}

func done(code int16) bool {
	return code == errNone || code == errNoPartition || code == errOldEpoch || code == errCoordinatorFenced
}

// complete ends a transaction whose markers are all there. Partitions that wait for that begin the next one in
// the same write.
func (c *Coordinator) complete(now core.Now, id string, t *transaction, out *machine.Effects) {
	to := []status{t.completed(now.Wall)}
	var replies []machine.Reply
	for _, w := range t.waiting {
		ch := to[len(to)-1].join(w.q, now.Wall)
		if ch.write && len(to) == 1 {
			to = append(to, ch.to)
		} else if ch.write {
			to[1] = ch.to
		}
		replies = append(replies, machine.Reply{ID: w.id, What: Answer{Code: ch.code, Producer: -1, Epoch: -1}})
	}
	t.waiting = nil
	c.write(now, id, to, replies, out)
}

// due does what time has brought.
func (c *Coordinator) due(now core.Now, id string, out *machine.Effects) {
	t := c.ids[id]
	if t == nil {
		return
	}
	for len(t.waiting) > 0 && t.waiting[0].until <= now.Mono {
		out.Reply(t.waiting[0].id, Answer{Code: errConcurrent, Producer: -1, Epoch: -1})
		t.waiting = t.waiting[1:]
	}
	switch {
	case t.state == Ongoing && t.started+core.Stamp(t.timeoutMs) <= now.Wall:
		c.abort(now, id, noProducer, out)
	case !t.state.prepared() && t.state != Ongoing && t.updated+core.Stamp(c.cfg.ExpirationMs) <= now.Wall:
		c.put(id, []core.Record{{Stamp: now.Wall, Key: keyOf(id)}}, nil, out)
	default:
		c.settle(now, id, out)
	}
}

// abort ends a transaction that took too long.
func (c *Coordinator) abort(now core.Now, id string, drawn int64, out *machine.Effects) {
	t := c.ids[id]
	if t == nil || t.state != Ongoing || t.started+core.Stamp(t.timeoutMs) > now.Wall {
		return // it has ended while a producer id was drawn
	}
	ch := t.fence(now.Wall, drawn)
	if !ch.draw {
		out.Note("a transaction took too long and is aborted", "id", id, "timeout_ms", t.timeoutMs)
		c.write(now, id, []status{ch.to}, nil, out)
		return
	}
	c.draw(id, out, func(now core.Now, drawn int64, out *machine.Effects) {
		if drawn < 0 {
			out.Wake(id, now.Mono+againFirst)
			return
		}
		c.abort(now, id, drawn, out)
	})
}
