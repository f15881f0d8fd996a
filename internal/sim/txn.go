package sim

import (
	"fmt"
	"io"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard"
)

// coordinator decides about transactions in the plainest way. What it decided is never lost. What it only
// heard is, when it crashes: its successor ends again whatever may not have ended, while markers of the one
// before are still on their way.
//
//	producer: batch ──▶ stream: not begun ──▶ coordinator: yes, unless the last one has not ended
//	          batch ──▶ stream: begun, behind the marker that was there when it asked
//	          end   ──▶ coordinator ──▶ markers to all streams that joined
type coordinator struct {
	w       *World
	epoch   int32
	streams []*subject
	all     []*transactor
	txns    map[string]*txn // by value
	stop    bool
	found   func(c Class, format string, args ...any)
}

// txn is one transaction.
type txn struct {
	epoch  int16 // of its data
	marker int16 // of its markers
	ended  bool
	commit bool
	parts  []*txnPart
	values []txnValue
}

type txnValue struct {
	in    *subject
	value string
}

// txnPart is a stream that joined a transaction.
type txnPart struct {
	s     *subject
	known bool        // since the coordinator's last crash
	after core.Offset // the producer's last marker before the transaction
	done  bool
}

func (t *txn) complete() bool {
	return t.ended && !slices.ContainsFunc(t.parts, func(p *txnPart) bool { return !p.done })
}

// unasked is the place of a producer's last marker where its stream was not asked.
const unasked core.Offset = -2

// join has a stream take part, if its producer's transaction is open and the last one has ended everywhere.
func (c *coordinator) join(p *transactor, t *txn, s *subject, after core.Offset) bool {
	if t.ended || p.last != nil && !p.last.complete() {
		return false
	}
	i := slices.IndexFunc(t.parts, func(x *txnPart) bool { return x.s == s })
	if i < 0 {
		i, t.parts = len(t.parts), append(t.parts, &txnPart{s: s, after: -1})
	}
	if x := t.parts[i]; after != unasked {
		x.known, x.after = true, max(x.after, after)
	}
	return true
}

// end decides, and tells all streams.
func (c *coordinator) end(p *transactor, t *txn, commit bool) {
	if t.ended, t.commit = true, commit; len(t.parts) == 0 {
		return // the one before may not have ended everywhere
	}
	p.last = t
	for _, x := range t.parts {
		c.mark(p, t, x)
	}
}

// crash has a successor go on.
func (c *coordinator) crash() {
	c.epoch++
	c.w.trace("coordinator %d", c.epoch)
	c.w.fired("coordinator crashed")
	for _, p := range c.all {
		for _, t := range []*txn{p.last, p.now} {
			if t == nil {
				continue
			}
			for _, x := range t.parts {
				if x.known = false; t.ended && !x.done {
					c.mark(p, t, x)
				}
			}
		}
	}
}

// mark ends a transaction in one stream, however often that takes. Where all transactions of a producer have
// one epoch, a marker says behind which one its transaction began. Who does not know that any more learns it
// where it was wrong.
func (c *coordinator) mark(p *transactor, t *txn, x *txnPart) {
	epoch := c.epoch
	kind := record.Abort
	if t.commit && !c.w.lies.flips(x) {
		kind = record.Commit
	}
	as := core.TxnAppend{Strict: p.strict, Begin: !p.strict, Marker: -1}
	if x.known {
		as.Marker = x.after
	}
	again := func(after core.Time) {
		c.w.After(after, func() {
			if epoch == c.epoch && !x.done {
				c.mark(p, t, x)
			}
		})
	}
	n := c.w.leaderOf(x.s)
	if n == nil {
		again(20 * core.Millisecond)
		return
	}
	data := record.NewMarker(kind, p.id, t.marker, epoch, n.now().Wall)
	c.append(x.s, data, &as, func(a core.Appended, err error) {
		if epoch != c.epoch || x.done {
			return
		}
		switch k := core.KindOf(err); {
		case err != nil && k == core.Fenced || k == core.Conflict || k == core.Invalid:
			c.found(Refused, "%s: the marker of %d, epoch %d: %v", x.s.name, p.id, t.marker, err)
			again(core.Second)
		case k == core.NotBegun:
			x.known, x.after = true, a.Base
			again(0)
		case err != nil && k != core.Duplicate:
			again(20 * core.Millisecond)
		default:
			x.done = true
		}
	})
}

// late is how many in a hundred batches and markers arrive again, and how much later.
const (
	late    = 15
	lateMax = 3 * core.Second
)

// append hands a finished batch to the leader, and some a second time: late, when nobody waits for it.
func (c *coordinator) append(s *subject, data []byte, as *core.TxnAppend, done func(core.Appended, error)) {
	send := func(done func(core.Appended, error)) {
		n, own := c.w.leaderOf(s), *as
		if n == nil {
			done(core.Appended{}, &core.Error{Kind: core.NoLeader})
			return
		}
		answered := false
		once := func(a core.Appended, err error) {
			h, _ := record.Parse(data)
			c.w.trace("%s: producer %d epoch %d sequence %d, marker %v, %+v: at %d: %v", s.name, h.Producer, h.ProducerEpoch,
				h.Sequence, h.Control(), own, a.Base, err)
			if !answered {
				answered = true
				done(a, err)
			}
		}
		n.Ask(&shard.Ask{Appends: []core.Append{{Stream: s.id, Batch: slices.Clone(data), Here: true, Txn: &own,
			WaitMax: core.Second, To: told(once)}}})
		c.w.After(2*core.Second, func() { once(core.Appended{}, &core.Error{Kind: core.Unknown}) })
	}
	if c.w.chance(late) {
		c.w.After(c.w.between(0, lateMax), func() {
			data, as = c.w.lies.late(c, data, as)
			send(func(core.Appended, error) {})
		})
	}
	send(done)
}

// told is who is told one outcome.
type told func(core.Appended, error)

// Appended takes it.
func (f told) Appended(_ uint64, a core.Appended, err error) { f(a, err) }

// leaderOf gives the node that believes to lead a stream, nil where none does.
func (w *World) leaderOf(s *subject) *Node {
	for _, n := range w.Nodes {
		if v := n.Streams[s.name]; n.runs() && v != nil && v.Leader == n.ID {
			return n
		}
	}
	return nil
}

// transactor is a producer with one transaction after the other.
type transactor struct {
	c      *coordinator
	id     int64
	epoch  int16
	strict bool // each transaction has its own epoch
	seq    map[*subject]int32
	count  int
	now    *txn // nil: between two
	last   *txn
	since  core.Time // its present batch is on the way
}

func (c *coordinator) produce(id int64, strict bool) {
	p := &transactor{c: c, id: id, strict: strict, seq: map[*subject]int32{}}
	c.all = append(c.all, p)
	c.w.After(c.w.between(0, 100*core.Millisecond), p.begin)
}

// patience is how long a producer tries to write a batch before it gives its transaction up.
const patience = 3 * core.Second

func (p *transactor) begin() {
	if p.c.stop {
		return
	}
	p.now = &txn{epoch: p.epoch, marker: p.epoch}
	if p.strict {
		p.now.marker++
	}
	p.write(p.now, 1+p.c.w.rng.IntN(6))
}

func valueOf(producer int64, i int) string { return fmt.Sprintf("t%d.%08d", producer, i) }

// write appends so many more batches, and ends the transaction.
func (p *transactor) write(t *txn, left int) {
	w := p.c.w
	if left == 0 {
		p.end(t, w.chance(75), false)
		return
	}
	s := p.c.streams[w.rng.IntN(len(p.c.streams))]
	var m record.Builder
	m.Reset(0, 0, core.Stamp(1_700_000_000_000+int64(w.now/core.Millisecond)))
	for range 1 + w.rng.IntN(3) {
		p.count++
		v := valueOf(p.id, p.count)
		t.values = append(t.values, txnValue{s, v})
		p.c.txns[v], s.sent[v] = t, true
		m.Add(&core.Record{Stamp: -1, Value: []byte(v)})
	}
	count := int32(m.Len())
	data := m.Finish()
	record.SetProducer(data, p.id, p.epoch, p.seq[s], true)
	p.since = w.now
	p.send(t, s, data, core.TxnAppend{Marker: -1, Strict: p.strict}, func() {
		p.seq[s] += count
		w.After(w.between(0, 30*core.Millisecond), func() { p.write(t, left-1) })
	})
}

// send tries until a batch is written, or nobody waits for it any more.
func (p *transactor) send(t *txn, s *subject, data []byte, as core.TxnAppend, done func()) {
	c, w := p.c, p.c.w
	if t.ended {
		return
	}
	if w.now-p.since > patience {
		p.end(t, false, true)
		return
	}
	if !p.strict && !c.join(p, t, s, unasked) { // else its batch could join the last transaction, of the same epoch
		w.After(20*core.Millisecond, func() { p.send(t, s, data, as, done) })
		return
	}
	c.append(s, data, &as, func(a core.Appended, err error) {
		switch k := core.KindOf(err); {
		case t.ended:
		case err == nil || k == core.Duplicate:
			done()
		case k == core.NotBegun:
			p.ask(t, s, data, a.Base, done)
		case k == core.Fenced || k == core.Invalid:
			c.found(Refused, "%s: a batch of %d, epoch %d: %v", s.name, p.id, t.epoch, err)
			p.end(t, false, true)
		default:
			w.After(20*core.Millisecond, func() { p.send(t, s, data, as, done) })
		}
	})
}

// ask is what a front end does where a transaction would begin. Some answers come late: it writes all the same.
func (p *transactor) ask(t *txn, s *subject, data []byte, after core.Offset, done func()) {
	w := p.c.w
	d := w.between(0, 5*core.Millisecond)
	if w.chance(10) {
		d = w.between(0, lateMax)
	}
	if !p.c.join(p, t, s, after) {
		w.After(20*core.Millisecond, func() { p.send(t, s, data, core.TxnAppend{Marker: -1, Strict: p.strict}, done) })
		return
	}
	as := core.TxnAppend{Begin: true, Marker: after, Strict: p.strict}
	w.After(d, func() {
		if t.ended {
			p.c.append(s, data, &as, func(core.Appended, error) {})
			return
		}
		p.send(t, s, data, as, done)
	})
}

// end ends a transaction. Who does not know what became of a batch goes on in another epoch.
func (p *transactor) end(t *txn, commit, anew bool) {
	if t.ended {
		return
	}
	if anew {
		t.marker = t.epoch + 1
	}
	if t.marker != p.epoch {
		p.epoch, p.seq = t.marker, map[*subject]int32{}
	}
	p.now = nil
	p.c.w.trace("producer %d, epoch %d: commit %v, %d values", p.id, t.epoch, commit, len(t.values))
	p.c.end(p, t, commit)
	p.c.w.After(p.c.w.between(0, 50*core.Millisecond), p.begin)
}

// forgotten counts, among the faults, when copies were told to forget aborted transactions.
const forgotten = "aborted transactions forgotten"

// RunTransactions plays one seed with transactional producers on logs that may lose nothing, some of them
// compacted, under all faults.
func RunTransactions(seed uint64, trace io.Writer, plant string) *Report {
	return runWith(3, seed, trace, plant, func(r *runner) { r.transact(faultTime) })
}

func (r *runner) transact(faults core.Time) {
	w := r.w
	if w.tiny = w.Seed%2 == 0; w.tiny {
		w.opt.TailBytes = 4 << 10 // checkpoints and compactions all the time
	}
	if !r.begin() {
		return
	}
	c := &coordinator{w: w, txns: map[string]*txn{}, found: r.fail}
	for i, p := range []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushEach)} {
		s := r.subject("log-"+p.Mode(), p, false)
		if s.changes = w.chance(30); w.tiny && i != int(w.Seed%3) {
			s.keep = core.Keep{Compact: true, SegmentBytes: 2 << 10, TombstoneMs: 500}
		}
		if !r.load(s) {
			return
		}
		c.streams = append(c.streams, s)
	}
	for id := range int64(6) {
		c.produce(1+id, id%2 == 0)
	}
	for _, s := range c.streams {
		c.follow(w.Nodes[w.rng.IntN(3)], s)
	}
	var crash func()
	crash = func() {
		if !r.calm {
			c.crash()
			w.After(w.between(500*core.Millisecond, 4*core.Second), crash)
		}
	}
	w.After(core.Second, crash)
	if w.lies.is(EarlyAck) { // it does harm only when all nodes lose power, which many seeds never draw
		w.Run(500 * core.Millisecond)
		for _, n := range w.Nodes {
			r.powerCut(n, core.Second)
		}
	}
	w.After(w.between(100*core.Millisecond, core.Second), r.fault)
	w.Run(faults)
	r.heal()
	if !w.Until(20*core.Second, r.allMembers) {
		r.fail(Stuck, "the survivors are no cluster")
		return
	}
	w.Run(2 * core.Second)
	c.finish()
	for _, s := range c.streams {
		s.stop = true
	}
	w.Run(2 * core.Second)
	for _, s := range c.streams {
		s.check()
	}
	for _, n := range w.Nodes {
		w.check(n)
	}
}
