package sim

import (
	"io"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

// coordinator decides about transactions in the plainest way. What it decided is never lost. What it only
// heard is, when it crashes: its successor ends again whatever may not have ended, while markers of the one
// before are still on their way. That includes streams where a transaction began directly behind the last one's
// markers: the successor finds these by sending those markers again.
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
	chains  bool // else it stores each stream that joins, as below cluster version 4
	found   func(c Class, format string, args ...any)
}

// txn is one transaction.
type txn struct {
	epoch  int16 // of its data
	marker int16 // of its markers
	ended  bool
	commit bool
	parts  []*txnPart
	stored bool // its parts survive a crash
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
	at    core.Offset // of its marker, if done
}

func (t *txn) complete() bool {
	return t.ended && !slices.ContainsFunc(t.parts, func(p *txnPart) bool { return !p.done })
}

// unasked is the place of a producer's last marker where its stream was not asked.
const unasked core.Offset = -2

// part returns a stream's part of the transaction, nil if it has none.
func (t *txn) part(s *subject) *txnPart {
	if i := slices.IndexFunc(t.parts, func(x *txnPart) bool { return x.s == s }); i >= 0 {
		return t.parts[i]
	}
	return nil
}

// join has a stream take part, if its producer's transaction is open and the last one has ended everywhere. It returns
// behind which marker the transaction may begin there.
func (c *coordinator) join(p *transactor, t *txn, s *subject, after core.Offset) (behind core.Offset, ok bool) {
	if t.ended || p.last != nil && !p.last.complete() {
		return 0, false
	}
	x := t.part(s)
	if x == nil {
		x = &txnPart{s: s, after: -1}
		t.parts = append(t.parts, x)
	}
	if after != unasked {
		x.known, x.after = true, max(x.after, after)
	}
	if p.chained(t) {
		if last := p.last.part(s); last != nil && after <= last.at {
			return last.at, true
		}
	}
	t.stored = true
	return after, true
}

// chained reports whether a crash forgets where a transaction has begun. Those streams refuse the last one's markers.
func (p *transactor) chained(t *txn) bool {
	return p.c.chains && p.strict && t != nil && !t.stored && p.last != nil && p.last.marker == t.epoch
}

// seeking reports whether a successor does not know yet where a producer's transaction has begun.
func (p *transactor) seeking() bool { return p.chained(p.now) && !p.last.complete() }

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
		if p.chained(p.now) {
			p.now.parts = nil
			for _, x := range p.last.parts {
				x.done = false
			}
		}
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
		case k == core.Fenced && p.chained(p.now):
			if x.done, x.at = true, unasked; !c.w.lies.overlooks() {
				c.w.fired(rediscovered)
				p.now.parts = append(p.now.parts, &txnPart{s: x.s, after: -1})
			}
		case k == core.Fenced || k == core.Conflict || k == core.Invalid:
			c.found(Refused, "%s: the marker of %d, epoch %d: %v", x.s.name, p.id, t.marker, err)
			again(core.Second)
		case k == core.NotBegun:
			x.known, x.after = true, a.Base
			again(0)
		case err != nil && k != core.Duplicate:
			again(20 * core.Millisecond)
		default:
			x.done, x.at = true, a.Base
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
		n.Ask(&request.Append{Appends: []core.Append{{Stream: s.id, Batch: slices.Clone(data), Here: true, Txn: &own,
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

// rediscovered counts, among the faults, when a successor found a transaction by a refused marker.
const rediscovered = "open transaction rediscovered"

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
	c := &coordinator{w: w, txns: map[string]*txn{}, found: r.fail, chains: w.Seed%4 != 3}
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
