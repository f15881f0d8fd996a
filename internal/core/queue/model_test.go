package queue

import (
	"bytes"
	"cmp"
	"slices"

	"pgregory.net/rapid"

	"trine/internal/core"
	"trine/internal/core/record"
)

// A world plays a queue with three copies, its leaders one after another,
// two nodes with clients, lost proposals, broken links and dead nodes, beside a
// naive model that keeps every message in a struct of its own.

type place uint8

const (
	atReady place = iota
	atDelayed
	atRetrying
	atHands
	atDecided // on its way through the log
	atGiven
	atGone
)

type message struct {
	offset    core.Offset
	priority  uint8
	explicit  bool // it was appended with a priority, under strict priorities
	expires   core.Stamp
	notBefore core.Stamp
	stamp     core.Stamp
	size      int64

	fate        Fate // fact
	given       bool // fact
	count       int32
	trackedFact core.TrackedMessage

	tracked core.TrackedMessage // as this leader sees it

	place  place // as this leader sees it
	counts int32
	holder *client

	inherited bool // it was reserved when this leader began
	everLent  bool
	done      bool // a client accepted or rejected it, and its node lives
}

type client struct {
	id       core.Consumer
	attach   core.Attach
	credit   int64
	bytes    int64
	holds    map[core.Offset]bool // in the client's hands
	attached bool
}

type sent struct {
	seq     int64
	settles []core.Settle
}

type node struct {
	incarnation core.Incarnation
	clients     []*client
	seq         int64
	unconfirmed []sent
	delivered   int64     // to this leader
	broken      bool      // its link: nothing arrives, either way
	ghosts      []*client // detached, with settlements that are not known to hold
}

type world struct {
	set      core.QueueSettings
	copies   []*Queue
	leader   int
	log      []core.Entry // proposed, not committed
	index    core.Index
	next     core.Offset
	now      core.Now
	reserved map[core.Offset]bool // fact
	under    core.Offset          // after the last message that was reserved when the leader began
	holding  bool
	msgs     []*message
	nodes    []*node
	ids      core.ConsumerID
	routing  map[core.Offset]bool
	out      Effects
	lost     bool // a proposal waits to be made again
	active   *client
	returns  int64 // the last TrackedMessage.Order
	observe  func(*world)
}

func (w *world) q() *Queue { return w.copies[w.leader] }

func (w *world) ready() []*message {
	var out []*message
	for _, m := range w.msgs {
		if m.place == atReady {
			out = append(out, m)
		}
	}
	slices.SortFunc(out, func(a, b *message) int {
		return cmp.Or(cmp.Compare(w.rank(a), w.rank(b)), cmp.Compare(a.offset, b.offset))
	})
	return out
}

// rank is lower for a message that is delivered earlier.
func (w *world) rank(m *message) int64 {
	switch {
	case w.set.TrackReturns && m.tracked.Order != 0:
		return m.tracked.Order - 1<<40
	case !w.set.StrictPriorities:
		return -int64(min(m.priority, w.set.Priorities))
	case !m.explicit:
		return -4
	}
	return -int64(min(m.priority, 31))
}

func (w *world) clients(attached bool) []*client {
	var out []*client
	for _, n := range w.nodes {
		for _, c := range n.clients {
			if c.attached == attached {
				out = append(out, c)
			}
		}
	}
	return out
}

func (w *world) append(t *rapid.T) {
	var b record.Builder
	n := rapid.IntRange(1, 6).Draw(t, "records")
	b.Reset(0, 0, w.now.Wall)
	b.For(&w.set)
	for i := range n {
		m := &message{offset: w.next + core.Offset(i), stamp: w.now.Wall}
		hasPriority := rapid.IntRange(0, 2).Draw(t, "prioritized") == 0
		if hasPriority {
			m.priority = rapid.SampledFrom([]uint8{0, 1, 2, 4, 5, 31, 200}).Draw(t, "priority")
			m.explicit = w.set.StrictPriorities
		}
		if rapid.IntRange(0, 3).Draw(t, "plain") == 0 {
			if rapid.Bool().Draw(t, "expires") {
				m.expires = w.now.Wall + core.Stamp(rapid.IntRange(1, 80).Draw(t, "in"))
			}
			if rapid.Bool().Draw(t, "delayed") {
				m.notBefore = w.now.Wall + core.Stamp(rapid.IntRange(1, 80).Draw(t, "after"))
			}
		}
		m.size = int64(rapid.IntRange(0, 20).Draw(t, "size"))
		if m.notBefore > 0 {
			m.place = atDelayed
		}
		w.msgs = append(w.msgs, m)
		b.Add(&core.Record{Stamp: -1, Value: make([]byte, m.size), Priority: m.priority, HasPriority: hasPriority,
			Expires: m.expires, NotBefore: m.notBefore})
	}
	batch := b.Finish()
	record.SetBase(batch, w.next, 1)
	w.commitAll(t) // a log is in order: what was proposed before comes before
	w.index++
	w.apply(t, &core.Entry{Index: w.index, Kind: core.EntryBatch, Base: w.next, Count: int32(n), Data: batch})
	w.next += core.Offset(n)
}

func (w *world) apply(t *rapid.T, e *core.Entry) {
	for i := range w.copies {
		if err := w.copies[i].Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	if e.Kind == core.EntryQueue {
		w.facts(t, e.Data)
	}
}

// facts takes an entry into the model.
func (w *world) facts(t *rapid.T, data []byte) {
	var f facts
	if err := f.parse(data); err != nil {
		t.Fatal(err)
	}
	w.applyReservations(t, &f)
	for _, r := range f.returned {
		for o := r.From; o <= r.To; o++ {
			if r.count <= w.msgs[o].count {
				t.Fatalf("message %d was returned %d times, then %d", o, w.msgs[o].count, r.count)
			}
			w.msgs[o].count = r.count
		}
	}
	for _, x := range f.tracked {
		m := w.msgs[x.Offset]
		if len(x.Annotations) == 0 {
			x.Annotations = m.trackedFact.Annotations
		}
		m.trackedFact = x
	}
	for _, g := range f.given {
		for o := g.From; o <= g.To; o++ {
			w.msgs[o].given = true
			w.msgs[o].place = atGiven
		}
	}
	for fate, rs := range f.settled {
		for _, r := range rs {
			for o := r.From; o <= r.To; o++ {
				m := w.msgs[o]
				if m.fate != 0 {
					t.Fatalf("message %d is settled twice: %d, then %d", o, m.fate, fate)
				}
				m.fate, m.place = Fate(fate), atGone
			}
		}
	}
}

func (w *world) commit(t *rapid.T, n int) {
	for i := range n {
		w.apply(t, &w.log[i])
	}
	w.log = w.log[n:]
	for _, nd := range w.nodes {
		through := w.q().SettledThrough(core.SessionOf(nd.incarnation))
		nd.unconfirmed = slices.DeleteFunc(nd.unconfirmed, func(s sent) bool { return s.seq <= through })
	}
}

func (w *world) commitAll(t *rapid.T) { w.commit(t, len(w.log)) }

func (c *client) window() int64 {
	if c.attach.Bytes == 0 {
		return bytesCredit
	}
	return c.attach.Bytes
}

// settled takes a settlement into the model.
func (w *world) settled(c *client, st core.Settle) {
	for _, v := range st.Verdicts {
		m := w.msgs[v.From]
		if m.place != atHands || m.holder != c {
			continue
		}
		m.holder = nil
		if !v.Outcome.Final() {
			w.giveBack(m, v.Outcome, v.Modify)
		} else if m.place = atDecided; v.Outcome != core.Accept && w.set.TrackReturns {
			if v.Outcome == core.RejectFailed {
				m.counts++
			}
			if v.Modify != nil && len(v.Modify.Annotations) > 0 {
				m.tracked.Annotations = v.Modify.Annotations
			}
		}
		if c.attach.Renew && c.credit != noLimit {
			c.credit++
		}
	}
}

func (w *world) giveBack(m *message, outcome core.Outcome, modify *core.Modification) {
	m.holder, m.place = nil, atReady
	failed := outcome == core.Return
	if failed {
		m.counts++
	}
	if w.set.TrackReturns && outcome != core.Release {
		w.track(m, failed, cmp.Or(modify, &core.Modification{}))
	}
	if failed && w.set.DeliveryLimit >= 0 && m.counts > w.set.DeliveryLimit {
		m.place = atDecided
	}
}

func (w *world) track(m *message, failed bool, modify *core.Modification) {
	w.returns++
	m.tracked.Order, m.tracked.NotBefore = w.returns, modify.NotBefore
	if !failed {
		m.tracked.Requeued++
	}
	if len(modify.Annotations) > 0 {
		m.tracked.Annotations = modify.Annotations
	}
	if r := w.set.Retry; modify.NotBefore == 0 && (failed && r.Failed || !failed && r.Requeued) {
		m.tracked.NotBefore = w.now.Wall + core.Stamp(min(r.MinMs*int64(max(1, m.counts)), r.MaxMs))
	}
	if m.tracked.NotBefore != 0 {
		m.place = atRetrying
	}
}

// turn takes a turn and judges it.
func (w *world) turn(t *rapid.T) {
	w.q().Turn(w.now, &w.out)
	if w.lost && w.out.Propose != nil {
		w.lost = false
	}
	w.ripen()
	if !w.holding {
		w.expire()
	}
	for _, l := range w.out.Lends {
		w.lent(t, l)
	}
	if !w.blocked(t) && !w.holding {
		w.limit()
		for _, c := range w.clients(true) {
			if c.credit > 0 && c.bytes > 0 && len(w.ready()) > 0 && !w.set.SingleActive {
				t.Fatalf("client %d has credit %d, %d bytes, and is lent nothing of %d ready",
					c.id.ID, c.credit, c.bytes, len(w.ready()))
			}
		}
	}
	for _, f := range w.out.Forwards {
		if m := w.msgs[f.Offset]; m.fate != 0 || !m.given || w.routing[f.Offset] {
			t.Fatalf("message %d is forwarded, and was not given up, or twice", f.Offset)
		}
		if m := w.msgs[f.Offset]; f.Count != m.counts || !bytes.Equal(f.Annotations, m.tracked.Annotations) {
			t.Fatalf("forwarded %+v, want %d failures and the annotations %q", f, m.counts, m.tracked.Annotations)
		}
		w.routing[f.Offset] = true
	}
	if w.out.Propose != nil {
		w.index++
		w.log = append(w.log, core.Entry{Index: w.index, Kind: core.EntryQueue, Base: w.next, Data: w.out.Propose})
	}
	w.observe(w)
	audit(t, w.q())
	w.compare(t)
}

// ripen and expire do in the model what time does.
func (w *world) ripen() {
	for _, m := range w.msgs {
		if m.place == atDelayed && m.notBefore <= w.now.Wall ||
			m.place == atRetrying && m.tracked.NotBefore <= w.now.Wall {
			m.place = atReady
		}
	}
}

func (w *world) expire() {
	for _, m := range w.msgs {
		own := m.expires != 0 && m.expires <= w.now.Wall
		queues := w.set.TTLMs > 0 && m.stamp+core.Stamp(w.set.TTLMs) <= w.now.Wall
		if m.place == atReady && (own || queues) {
			m.place = atDecided
		}
	}
}

func (w *world) lent(t *rapid.T, l Lending) {
	m := w.msgs[l.Offset]
	first := w.ready()
	if m.place != atReady || !w.set.ReturnToBack && first[0] != m {
		t.Fatalf("message %d is lent, and it is not its turn", l.Offset)
	}
	var c *client
	for _, x := range w.clients(true) {
		if x.id == l.Consumer {
			c = x
		}
	}
	if c == nil || c.credit <= 0 || c.bytes <= 0 {
		t.Fatalf("message %d is lent to %d, who has no credit", l.Offset, l.Consumer.ID)
	}
	for _, x := range w.clients(true) {
		if !w.set.SingleActive && x.credit > 0 && x.bytes > 0 && x.attach.Priority > c.attach.Priority {
			t.Fatalf("message %d is lent to %d, before %d", l.Offset, c.id.ID, x.id.ID)
		}
	}
	if w.set.SingleActive {
		if w.active != nil && w.active != c && w.active.attached && len(w.active.holds) > 0 {
			t.Fatalf("message %d is lent to %d, beside %d", l.Offset, c.id.ID, w.active.id.ID)
		}
		w.active = c
	}
	if !w.reserved[l.Offset] || w.holding && l.Offset < w.under {
		t.Fatalf("message %d is delivered, reserved %v, held back below %d", l.Offset, w.reserved[l.Offset], w.under)
	}
	if l.Returned != m.counts || m.everLent && !l.Again || !l.Again && m.inherited {
		t.Fatalf("message %d was returned %d times, lent %v: %+v", l.Offset, m.counts, m.everLent, l)
	}
	if l.Requeued != m.tracked.Requeued || !bytes.Equal(l.Annotations, m.tracked.Annotations) {
		t.Fatalf("delivered %+v, want %+v", l, m.tracked)
	}
	if m.done {
		t.Fatalf("message %d is lent, and a living client was done with it", l.Offset)
	}
	for _, x := range w.clients(true) {
		if x.holds[l.Offset] {
			t.Fatalf("message %d is lent to %d, while %d holds it", l.Offset, c.id.ID, x.id.ID)
		}
	}
	m.everLent = true
	if c.credit != noLimit {
		c.credit--
	}
	c.bytes -= m.size
	if c.attach.Settled {
		m.place = atDecided
		return
	}
	m.place, m.holder = atHands, c
	if !w.node(c).broken {
		c.holds[l.Offset] = true
	}
}

func (w *world) limit() {
	room := w.set.LengthMax
	for _, m := range w.msgs {
		if m.place == atRetrying && room > 0 {
			room--
		}
	}
	for ready := w.ready(); w.set.LengthMax > 0 && int64(len(ready)) > room; ready = ready[1:] {
		ready[0].place = atDecided
	}
}

func (w *world) compare(t *rapid.T) {
	info := w.q().Inspect()
	var ready, lent, size, delayed int64
	for _, m := range w.msgs {
		switch m.place {
		case atReady:
			ready++
			size += m.size
		case atHands:
			lent++
		case atRetrying:
			delayed++
			size += m.size
		}
	}
	if info.Ready != ready || info.Lent != lent || info.Bytes != size || info.Delayed != delayed {
		t.Fatalf("%d ready, %d lent, %d bytes, %d delayed; the queue says %+v", ready, lent, size, delayed, info)
	}
}

// check compares the copies, after all that is committed.
func (w *world) check(t *rapid.T) {
	want := w.copies[0].Fingerprint()
	for i := range w.copies {
		if !bytes.Equal(want, w.copies[i].Fingerprint()) {
			t.Fatalf("copy %d is not equal to copy 0", i)
		}
	}
	lists := w.q().encodeLists()
	if old, err := Decode(lists, w.set); err != nil || !bytes.Equal(lists, old.encodeLists()) {
		t.Fatalf("a copy from a legacy checkpoint differs, error %v", err)
	}
	again, err := Decode(w.q().Snapshot().Encode(), w.set)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(want, again.Fingerprint()) {
		t.Fatal("a decoded copy differs")
	}
	other := rapid.IntRange(0, len(w.copies)-1).Draw(t, "restarts")
	if other != w.leader {
		w.copies[other] = again
	}
	live := int64(0)
	for _, m := range w.msgs {
		if m.fate == 0 {
			live++
		}
	}
	if n, _ := w.q().Live(); n != live {
		t.Fatalf("%d messages live, the queue says %d", live, n)
	}
}
